"""A folder by snapshots. It is a subvolume of a btrfs in an ``image``.

One ``sender`` serves all folders of a node. It pauses a folder's containers for a snapshot, and makes a ``stream`` of the difference to
each standby's ``receiver``. The ``chain`` says which snapshots a node keeps, and the ``disk`` has them.
"""
