"""``osvc-ha drill``, ``timeline`` and ``restart``, on a cluster that somebody else runs.

No server is started here. What differs between systems is in the file drill.py of each.
"""
