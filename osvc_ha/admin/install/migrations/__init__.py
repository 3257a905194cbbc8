"""What earlier releases have left, brought to today's form. migrating.py runs each module of this folder once on each node.

A migration is a module ``mNNN_what.py`` with the next free number. It never changes its number, and has:

    NEEDS: Needs
    def list_changes(host: Host) -> Iterator[Change]

``list_changes`` only reads, and yields what is still left to do: nothing on a new node, and nothing after its changes are made. So
an install may be interrupted anywhere, and repeated. It has to know what every earlier release has left, because a node may skip
releases. Until it has run, today's code meets the earlier form, and must do no harm.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import NamedTuple


class Needs(Enum):
    """What a migration waits for. Later ones that need less do not wait with it."""

    # It changes this node's files or processes.
    NOTHING = "nothing"
    # It reads the cluster. What it changes in services and objects, the previous release understands too.
    AGENT = "agent"
    # The previous release would not understand the change. The install of the last node makes it.
    ALL_NODES = "all nodes"


class Change(NamedTuple):
    """One change. on: the file, process or object. why: the rest of its line in the dry run. make: does it, or raises HaError."""

    on: str
    why: str
    make: Callable[[], object]
