"""A node for the hooks, and a follower's socket on that node."""

from tests.support.calls.hooked_node import ear, node

__all__ = ["ear", "node"]
