"""Tells people of faults, without Prometheus. docs/monitoring.md says what they get.

findings   what is wrong now, from the readings of the cluster     pure
ledger     what people have been told, and whose turn it is        pure
messages   the text of one message                                 pure
disks      this node's full disks
stored     the URLs and the ledger, in sec objects
sending    runs ``child``, which alone imports Apprise
tasks      the work of the node process
"""
