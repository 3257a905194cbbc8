"""``osvc-ha drill`` and ``osvc-ha timeline``: faults in a running service, and what its clients and logs show.

No server is started here. What differs between systems is in the file drill.py of each.
"""
