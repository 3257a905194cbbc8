"""Provides the Cluster: from an agent or a snapshot file, completed with this node's containers and addresses.

The meaning of labels and answers is decided in cluster/, which does no I/O.
"""
