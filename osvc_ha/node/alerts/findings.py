"""What is wrong in the cluster, as people should hear it. Pure: the caller gives the time.

Every node keeps this view, so any of them can send. A finding has the same key on all nodes, and keeps it while its text changes.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from osvc_ha.cluster.folder_warnings import ONE_COPY, URGENT
from osvc_ha.cluster.freezes import Report, Reports
from osvc_ha.cluster.reasons import DOWN, of_instances, state_of, waits_for_import
from osvc_ha.cluster.types import Cluster, Instance, Object

# The kinds of findings. A key is its kind, a space, and what it is about.
LOST = "node"
SERVICE = "service"
MOVED = "moved"
COPY = "copy"
FOLDER = "folder"
BACKUP = "backup"
CERTIFICATE = "certificate"
DISK = "disk"
# The seconds for which something has to last before it is told. The heartbeat's time-out has passed before a node counts as lost.
LOST_SECONDS = 2.0
BACK_SECONDS = 10.0
MOVED_SECONDS = 10.0
DOWN_SECONDS = 60.0
WARNING_SECONDS = 30.0
COPY_SECONDS = 300.0
# For a node that has announced its end, and a service on which the agents still work.
PATIENT_SECONDS = 600.0
# An application's watcher moves it by an order, as a person does. Only the failures within this time before tell the two apart.
FAILURE_SECONDS = 600.0
# A move is a finding for this long, so that another node can still tell it.
MOVE_KEPT_SECONDS = 600.0
# The states of a node's monitor, on both agents, with which a person's drain, shutdown or restart begins.
ANNOUNCING = ("maintenance", "upgrade", "shutting", "shutdown", "draining")
MOST_NAMED = 10
LAGGING = re.compile(r"the copy on (\S+) is not current")
BACKUP_TROUBLE = re.compile(r"the (?:backup|verification) (?:failed|has run for)|no backup has run")
EXPIRING = re.compile(r"the certificate (.+?) of .+ (expire[sd] on [^;]+);")


# Service -> why its clients are not served, or None if they are. One that this node cannot judge is left out.
Clients = Mapping[str, str | None]


class Finding(NamedTuple):
    """One thing that is wrong. hold: the seconds for which it has to last. node: the only one that can tell whether it still is."""

    text: str
    hold: float
    node: str = ""


class Ending(NamedTuple):
    """How a finding has ended. text: "" if that is not worth a message."""

    text: str = ""
    hold: float = COPY_SECONDS


@dataclass
class _Past:
    """What is remembered of a service. nodes: where it last ran. planned: a person has ended that. failed_at: when it last failed there.

    failing: the nodes whose instance has failed, and has not been up since.
    """

    nodes: tuple[str, ...] = ()
    planned: bool = False
    failed_at: float | None = None
    failing: tuple[str, ...] = ()


def read_kind(key: str) -> str:
    """Return the kind of a finding."""
    return key.partition(" ")[0]


class Observer:
    """Follows the readings of one node. Only the way to a state tells a fault from a person's work."""

    def __init__(self) -> None:
        self._pasts: dict[str, _Past] = {}
        self._announced: set[str] = set()
        self._moves: dict[str, tuple[float, Finding]] = {}

    def list_findings(
        self, cluster: Cluster, reports: Reports, projects: Mapping[str, Sequence[str]], clients: Clients, told: Collection[str], now: float
    ) -> dict[str, Finding]:
        """Take the next reading, and return what is wrong, by key. projects: the warnings about their backups. told: the ledger's keys."""
        self._note_announcements(cluster, reports)
        self._pasts = {path: self._pasts.get(path) or _Past() for path in cluster.objects}
        for service in cluster.objects.values():
            if f"{SERVICE} {service.path}" in told:
                # The end of its outage says where it runs, so a move needs no message.
                self._pasts[service.path].failed_at = None
                self._pasts[service.path].nodes = ()
            self._follow_service(service, cluster, now)
        self._moves = {key: move for key, move in self._moves.items() if now - move[0] < MOVE_KEPT_SECONDS}
        found = {f"{LOST} {name}": self._describe_loss(name, cluster) for name, node in cluster.nodes.items() if not node.alive}
        for path, service in sorted(cluster.objects.items()):
            finding = self._find_outage(service, cluster, reports) or _find_refusal(service, cluster, clients)
            if finding:
                found[f"{SERVICE} {path}"] = finding
        found.update((key, finding) for key, (_, finding) in self._moves.items())
        found.update(_find_warnings(cluster, reports))
        for name, warnings in sorted(projects.items()):
            if warnings:
                found[f"{BACKUP} {name}"] = Finding(f"{name}: {'; '.join(warnings)}", WARNING_SECONDS)
        return found

    def _note_announcements(self, cluster: Cluster, reports: Reports) -> None:
        """Note which nodes have announced their end. The agents drop the report of a silent node, so its last word is kept."""
        for name, node in cluster.nodes.items():
            state = reports.get(name, Report()).state
            is_drained = node.frozen and not node.held and not _list_placed(cluster, name)
            if state in ANNOUNCING or (node.alive and is_drained):
                self._announced.add(name)
            elif state and node.alive:
                self._announced.discard(name)

    def _follow_service(self, service: Object, cluster: Cluster, now: float) -> None:
        past = self._pasts[service.path]
        alive = cluster.alive()
        serving = {node for node, one in service.instances.items() if one.avail == "up" and not one.leaving}
        nodes = tuple(node for node in alive if node in serving)
        left = [node for node in past.nodes if node not in nodes]
        # What has run on a lost node is named in the message about that node.
        instances = [service.instances[node] for node in left if node in alive and node in service.instances]
        if (left and service.is_ordered) or self._announced.intersection(left) or any(one.leaving or one.barred for one in instances):
            past.planned = True
        elif instances and not past.planned:
            past.failed_at = now
        if not nodes:
            return
        if left and service.topology != "flex":
            if left[0] in alive and past.failed_at is not None and now - past.failed_at < FAILURE_SECONDS:
                text = f"{service.path} has failed on {left[0]}, and now runs on {nodes[0]}; see `osvc-ha status {service.path}`"
                self._moves[f"{MOVED} {service.path} {left[0]} {nodes[0]}"] = now, Finding(text, MOVED_SECONDS)
            past.failed_at = None
        past.nodes = nodes
        past.planned = False

    def _describe_loss(self, name: str, cluster: Cluster) -> Finding:
        if name in self._announced:
            text = f"{name} was shut down or drained, and is not back after {PATIENT_SECONDS / 60:g} minutes"
            return Finding(f"{text}; start it, and see `osvc-ha status`", PATIENT_SECONDS)
        alive = cluster.alive()
        parts = [f"{name} is lost: it is down, or cut off from {cluster.local}. {len(alive)} of {len(cluster.nodes)} nodes are up."]
        ran = [service for path, service in sorted(cluster.objects.items()) if self._pasts[path].nodes == (name,)]
        moving = [service.path for service in ran if service.orchestrate == "ha" and set(service.scope) & set(alive)]
        if moving:
            parts.append(f"These fail over: {_join_names(moving)}.")
        if staying := [service.path for service in ran if service.path not in moving]:
            parts.append(f"These stay down: {_join_names(staying)}.")
        return Finding(" ".join((*parts, "Start it again, and see `osvc-ha status`")), LOST_SECONDS)

    def _find_outage(self, service: Object, cluster: Cluster, reports: Reports) -> Finding | None:
        past = self._pasts[service.path]
        alive = cluster.alive()
        instances = [instance for node, instance in service.instances.items() if node in alive]
        past.failing = _list_failing(service, instances, past.failing)
        has_failed = bool(past.failing)
        is_down = state_of(service, cluster, reports) == DOWN
        if not is_down and not (has_failed and service.topology == "flex"):
            return None
        is_stranded = not set(service.scope) & set(alive) or (service.orchestrate != "ha" and not set(past.nodes) <= set(alive))
        if not has_failed and (past.planned or is_stranded or waits_for_import(service)):
            return None
        is_busy = not has_failed and (service.is_ordered or any(instance.state != "idle" for instance in instances))
        reasons = [reason for reason in of_instances(service, cluster, reports) if reason.node in alive]
        reason = min(reasons, key=lambda reason: not reason.command.startswith("osvc-ha retry"), default=None)
        why = f" ({reason.node}: {reason.why})" if reason else ""
        text = f"{service.path} {'is down' if is_down else 'has a failed instance'}{why}; see `osvc-ha status {service.path}`"
        return Finding(text, PATIENT_SECONDS if is_busy else DOWN_SECONDS)


def _list_failing(service: Object, instances: Sequence[Instance], before: Collection[str]) -> tuple[str, ...]:
    """Return the nodes whose instance fails. The agents forget a failure at each new try, and a finding has to outlast those."""
    lacks_instance = sum(instance.avail == "up" for instance in instances) < service.count_wanted()
    trying = {one.node for one in instances if lacks_instance and one.node in before and one.avail != "up" and not one.barred}
    return tuple(one.node for one in instances if one.state.endswith("failed") or one.node in trying)


def _find_refusal(service: Object, cluster: Cluster, clients: Clients) -> Finding | None:
    """Return a finding for a service that is up and does not serve.

    The agents call an instance up whose store has no leader, or whose container answers only with errors.
    """
    why = clients.get(service.path)
    if not why or not set(service.placed()) & set(cluster.alive()):
        return None
    is_busy = service.is_ordered or any(instance.state != "idle" for instance in service.instances.values())
    text = f"{service.path} does not serve ({why}); see `osvc-ha status {service.path}`"
    return Finding(text, PATIENT_SECONDS if is_busy else DOWN_SECONDS)


def find_ending(key: str, node: str, cluster: Cluster, reports: Reports, clients: Clients) -> Ending | None:
    """Return how something has ended that was told, and is no finding now; None if nobody can tell. node: that of the finding."""
    kind, _, name = key.partition(" ")
    if kind == LOST and name in cluster.nodes:
        # A node always hears itself, so the others decide whether it is back.
        text = f"{name} is back. {len(cluster.alive())} of {len(cluster.nodes)} nodes are up; see `osvc-ha status`"
        return None if name == cluster.local else Ending(text, BACK_SECONDS)
    if kind == SERVICE and name in cluster.objects:
        service = cluster.objects[name]
        state = state_of(service, cluster, reports)
        nodes = [node for node in service.placed() if node in cluster.alive()]
        if state == DOWN or (nodes and name not in clients):
            return None
        return Ending(f"{name} serves again, on {', '.join(nodes)}", WARNING_SECONDS) if nodes else Ending()
    if kind == MOVED:
        # A node process that has just begun has not seen the move, while the others still hold it.
        return Ending(hold=MOVE_KEPT_SECONDS)
    return None if node in cluster.nodes and node not in cluster.alive() else Ending()


def _find_warnings(cluster: Cluster, reports: Reports) -> Iterator[tuple[str, Finding]]:
    """Yield the warnings about folders, backups and certificates.

    Most others follow from a lost node or a failed service, and would repeat that message.
    """
    alive = cluster.alive()
    for node in reversed(alive):
        for path, lines in sorted(reports.get(node, Report()).lines.items()):
            for text in (text for level, text in lines if level != "info"):
                told = f"{path} on {node}: {text}"
                if (found := LAGGING.match(text)) and found[1] in alive:
                    yield f"{COPY} {path} {found[1]}", Finding(f"{told}; see `osvc-ha status {path}`", COPY_SECONDS, found[1])
                elif text.startswith(ONE_COPY):
                    yield f"{COPY} {path}", Finding(f"{told}; see `osvc-ha status {path}`", COPY_SECONDS, node)
                elif any(words in text for words in URGENT):
                    yield f"{FOLDER} {path}", Finding(told, WARNING_SECONDS, node)
                elif BACKUP_TROUBLE.match(text):
                    yield f"{BACKUP} {path}", Finding(told, WARNING_SECONDS, node)
                elif found := EXPIRING.search(text):
                    yield f"{CERTIFICATE} {found[1]} {found[2]}", Finding(told, WARNING_SECONDS, node)


def _list_placed(cluster: Cluster, node: str) -> list[str]:
    return [path for path, service in cluster.objects.items() if node in service.placed()]


def _join_names(names: Sequence[str]) -> str:
    named = ", ".join(names[:MOST_NAMED])
    return f"{named} and {len(names) - MOST_NAMED} more" if len(names) > MOST_NAMED else named
