"""What a system offers as ``RECOVERY`` in its ``recover.py``: how its survivors go on when the majority is lost for good."""

from __future__ import annotations

import os
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from osvc_ha import PROGRAM
from osvc_ha.cluster.agent_words import Words, list_words, spell_words
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.registry import load_part

PART = "recover"


class Holding(NamedTuple):
    """What a survivor has. words: for a person. rank: higher for newer data; () without data."""

    words: str
    rank: tuple[int | float, ...] = ()


class Order(NamedTuple):
    """A command on a node. may_fail: what matters is checked later, as after a start without a majority.

    patience: for so many seconds a command that fails is repeated. om: its words if it is the agent's; otherwise a shell runs it.
    """

    node: str
    command: str
    may_fail: bool = False
    patience: float = 0.0
    om: Words | None = None


class Recovery(NamedTuple):
    """Holds the functions by which survivors go on. Each function gets the system's Config and the Cluster first.

    loss: what is lost, as a sentence. refusal: why nothing may be forced now, or "". holding: of this node.
    orders: for these survivors, the one with the newest data first. The lost nodes have left the cluster by then.
    """

    loss: str
    refusal: Callable[[Any, Cluster, Host], str]
    holding: Callable[[Any, Cluster, Host], Holding]
    orders: Callable[[Any, Cluster, Sequence[str]], Iterator[Order]]


def recovery_of(system: str) -> Recovery:
    """Return the record of a system that has one."""
    found: Recovery = load_part(system, PART).RECOVERY
    return found


def by_om(what: str, path: str, cluster: Cluster, nodes: Sequence[str], may_fail: bool = False) -> Iterator[Order]:
    """Yield a command of cluster/agent_words.py for the instance on each of these nodes."""
    return (order_om(node, list_words(cluster.agent, what, path=path), may_fail) for node in nodes)


def order_om(node: str, words: Words, may_fail: bool = False) -> Order:
    """Return a command of the agent."""
    return Order(node, spell_words(words), may_fail, om=words)


def by_us(node: str, *words: str, patience: float = 0.0) -> Order:
    """Return a command of osvc-ha."""
    return Order(node, shlex.join((PROGRAM, *words)), patience=patience)


def set_aside(node: str, folder: Path) -> Order:
    """Rename a directory, if it is there. An earlier one of the new name is kept too."""
    old = shlex.quote(str(folder))
    new = shlex.quote(f"{folder}.before-recovery")
    return Order(node, f"test ! -e {old} || mv --backup=numbered -T {old} {new}")


def in_files(folder: Path, is_data: Callable[[str], bool], host: Host) -> Holding:
    """Rank the survivors by the size and the time of the data files, which are there whether or not a server runs."""
    found = []
    for where, _, names in os.walk(folder):
        for name in filter(is_data, names):
            with suppress(OSError):
                found.append(os.stat(os.path.join(where, name)))
    written = max((stat.st_mtime for stat in found if stat.st_size), default=0.0)
    if not written:
        return Holding("no data")
    ago = max(0, round(host.now() - written))
    return Holding(f"{sum(stat.st_size for stat in found)} bytes in {folder}, last written {ago} s ago", (written,))
