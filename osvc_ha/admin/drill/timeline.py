"""The events of a failover, from the logs of all nodes."""

from __future__ import annotations

import glob
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from osvc_ha.cluster.types import short_name
from osvc_ha.host import Host
from osvc_ha.machine.logs import last_lines
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.node.follower.log_lines import parse_line
from osvc_ha.planner.errors import HaError
from osvc_ha.plugins.drills import STARTED, Drill, load_drill
from osvc_ha.plugins.target import Target, Whereabouts
from osvc_ha.plugins.terminal.targets import open_target

from .application import list_entries

FOLLOWERS = "/run/osvc_ha/*/watch.log"
# A failover's events lie within so many seconds of its promotion, and none is older than this many after the promotion before it.
AROUND = 60.0
AFTERMATH = 2.0
# A smaller difference between two clocks cannot be told from the time that an answer takes.
SKEW = 2.0
MOST = 2000
NODE_SECONDS = 30.0
PLACED = re.compile("haproxy: set |traefik: write ")
TOOK = re.compile(r"(.*?); (.*) \((\d+\.\d+) s\)\Z")


class Event(NamedTuple):
    """Holds one line of a timeline. at: seconds since the epoch. stage: noticed, asked, promoted, proxy moved, DNS moved, or "".

    An application has the stages started and healthy in place of promoted.
    """

    at: float
    node: str
    stage: str
    text: str


class Told(NamedTuple):
    """Holds a node's events, and what its clock has shown after reading them."""

    events: list[Event]
    now: float


@answerable
def tell_events(host: Host, where: Whereabouts) -> Told:
    """Read the events of a service from this node's logs. A lab's nodes name their followers' logs in a variable."""
    followers = host.environ.get("OSVC_HA_FOLLOWER_LOGS", FOLLOWERS)
    return Told(own_events(open_target(where), where.node, followers), host.now())


def own_events(target: Target, node: str, followers: str) -> list[Event]:
    """Read the events from this node's logs. followers: a pattern for theirs."""
    found = list(_read_server_events(load_drill(target.system.name), target.config, node)) if target.system else []
    service = target.read().object(target.path)
    logs = list(map(Path, glob.glob(followers)))
    if not target.system and service.topology != "flex":
        found += (Event(at, node, stage, text) for at, stage, text in list_entries(service, logs, target.host))
    # HAProxy's names have colons for slashes. Those of Traefik have an underscore before the router.
    routers = re.escape(target.path.replace("/svc/", "_"))
    named = re.compile(re.escape(target.path).replace("/", "[/:]") + rf"(?![\w.-])|[( ]{routers}_")
    for log in logs:
        lines = last_lines(log)
        own = log.parent.name == short_name(target.path)
        for line in lines:
            if not own and not named.search(line):
                continue
            with suppress(ValueError):
                found.extend(event for event in _parse_follower_events(node, *parse_line(line), not target.system) if own or event.stage)
    return sorted(found)[-MOST:]


def _read_server_events(drill: Drill, config: object, node: str) -> Iterator[Event]:
    for line in filter(re.compile("|".join(drill.stages)).search, last_lines(drill.log(config))):
        with suppress(ValueError, LookupError, TypeError):
            at, text = drill.parse(line)
            yield Event(at, node, next(stage for pattern, stage in drill.stages.items() if re.search(pattern, line)), text)


def _parse_follower_events(node: str, at: float, logger: str, text: str, placed: bool = False) -> Iterator[Event]:
    """Yield the events in a line of a follower's log. placed: the proxies follow the service's placement, and not a leader."""
    took = TOOK.match(text) if logger.endswith(".takeover") else None
    if took:
        # The line is written when all is done.
        began = at - float(took[3])
        stage = "" if took[2].startswith("nothing is asked") else "asked"
        yield Event(began, node, "noticed", took[1])
        yield Event(began + 0.001, node, stage, took[2])
    elif logger.endswith(".fast_path") and "failed" not in text and "refuses" not in text:
        yield Event(at, node, "proxy moved", text.partition(": ")[2])
    elif placed and PLACED.match(text):
        yield Event(at, node, "proxy moved", text)
    elif re.match("dns: (create|update|delete) ", text):
        yield Event(at, node, "DNS moved", text)
    else:
        yield Event(at, node, "", text)


def gather_events(target: Target) -> tuple[list[Event], list[str]]:
    """Return those of the service's nodes, in order; and a sentence for each node that is missing or has another time."""
    notes = []

    def ask(node: str) -> list[Event]:
        try:
            told = target.reach(node, NODE_SECONDS).ask(tell_events, target.locate(node))
        except HaError as error:
            notes.append(f"the logs of {node} are missing: {' '.join(str(error).removeprefix(f'{node}: ').split())}")
            return []
        ahead = told.now - target.host.now()
        if abs(ahead) <= SKEW:
            return told.events
        notes.append(f"the clock of {node} differs by {ahead:+.0f} s; its times are corrected, roughly")
        return [event._replace(at=event.at - ahead) for event in told.events]

    return sorted(event for events in of_each(ask, target.read().object(target.path).scope).values() for event in events), sorted(notes)


def select_last_failover(events: Sequence[Event]) -> list[Event]:
    """Return the events around the last promotion, or the last start of an application."""
    times = [event.at for event in events if event.stage in ("promoted", STARTED)]
    if not times:
        return []
    since = max([times[-1] - AROUND, *(at + AFTERMATH for at in times if at + AFTERMATH < times[-1])])
    return [event for event in events if since <= event.at <= times[-1] + AROUND]
