"""The events of an application's failover on this node: the lost node, the steps of the start, the containers and their health."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.steps import read_steps
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.logs import last_lines
from osvc_ha.node.follower.log_lines import parse_line
from osvc_ha.node.follower.loop import LOST
from osvc_ha.planner.registry import find_systems, load_part
from osvc_ha.plugins.drills import Entry

PART = "timeline"
# A step after a longer pause begins another start. So does the first step after the loss of a node.
PAUSE = 60.0


def list_entries(service: Object, logs: Sequence[Path], host: Host) -> Iterator[Entry]:
    """Yield the events. logs: those of this node's followers."""
    losses = list(_list_losses(logs))
    yield from losses
    last = 0.0
    for at, text in read_steps(service.path, host):
        begins = at - last > PAUSE or any(last < lost_at <= at for lost_at, _, _ in losses)
        yield at, "asked" if begins else "", text
        last = at
    for name in find_systems(PART):
        yield from load_part(name, PART).list_entries(service, host)


def _list_losses(logs: Sequence[Path]) -> Iterator[Entry]:
    """Yield each loss of a node once.

    Each follower logs a loss once, and the first of them counts. A second line in one log is another loss, however soon it comes.
    """
    began: dict[str, float] = {}
    witnesses: dict[str, set[Path]] = {}
    for at, text, log in sorted(_read_losses(logs)):
        if text not in began or at - began[text] > PAUSE or log in witnesses[text]:
            began[text] = at
            witnesses[text] = set()
            yield at, "noticed", text
        witnesses[text].add(log)


def _read_losses(logs: Sequence[Path]) -> Iterator[tuple[float, str, Path]]:
    for log in logs:
        for line in filter(re.compile(LOST.format(r"\S+")).search, last_lines(log)):
            with suppress(ValueError):
                at, _, text = parse_line(line)
                yield at, text, log
