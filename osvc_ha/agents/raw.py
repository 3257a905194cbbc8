"""Agent 2.1's protocol on its unix socket (``<var>/lsnr/lsnr.sock``): JSON with a NUL byte at the end, in both directions.

The daemon answers one question at a time, and copies its whole status for each. That takes 0.9 ms with 3 services on 3 nodes, and 16 ms
with 200 services; 7 ms more if the answer includes the services' statuses.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from osvc_ha.agents import peer_configs
from osvc_ha.agents.sockets import READ_SECONDS
from osvc_ha.cluster.reading import actor_path, parse_json, some
from osvc_ha.cluster.types import Sections, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

SECONDS = 5.0
WAKE_SECONDS = 0.5
# The daemon may keep the connection open after the answer.
END = "\0"
# A namespace that does not exist. The daemon then leaves out all objects, and the rest still shows whether anything changed.
NO_OBJECTS = {"namespace": "-"}


def status(host: Host, raw: Path) -> Mapping[str, Any]:
    """Return the cluster's status document. ObserveError when the agent does not answer."""
    return ask(host, raw, "daemon_status", {}, seconds=READ_SECONDS)


def mark(host: Host, raw: Path) -> tuple[object, ...]:
    """Return a value that stays the same as long as nothing has changed, apart from heartbeats and resource usage.

    The cheapest such question.
    Each node stamps its dataset with ``updated`` and a generation when it publishes a change (monitor.py, update_hb_data), and its peers
    store both with the change. Which nodes are heard is not part of the dataset, so it is added here. A node without peers stamps nothing
    (shared.py, journal_condition): its value never changes, and ``tells_nothing`` recognises it.
    """
    document = ask(host, raw, "daemon_status", NO_OBJECTS, seconds=READ_SECONDS)
    nodes = some(some(document, "agent 2.1 status: ", "monitor"), "agent 2.1 status: monitor", "nodes")
    stamps = tuple((name, entry.get("updated"), str(entry.get("gen"))) for name, entry in nodes.items() if isinstance(entry, dict))
    return stamps, tuple(_heard(document))


def tells_nothing(found: tuple[object, ...]) -> bool:
    """Does this value come from a node without peers, so that it never changes?"""
    stamps = found[0]
    return isinstance(stamps, tuple) and len(stamps) < 2


def _heard(document: Mapping[str, Any]) -> list[tuple[object, ...]]:
    """Return the heartbeat receivers, their states, and the nodes they hear."""
    return [
        (key, thread.get("state"), *((peer, seen.get("beating")) for peer, seen in peers.items() if isinstance(seen, dict)))
        for key, thread in document.items()
        if key.endswith(".rx") and isinstance(thread, dict) and isinstance(peers := thread.get("peers") or {}, dict)
    ]


def marks(document: Mapping[str, Any], local: str) -> dict[str, str]:
    """Map each path to a mark that changes with the config, for services and volumes."""
    return marks_of(reported_configs(document), local)


def reported_configs(document: Mapping[str, Any]) -> Mapping[str, Mapping[str, Any]]:
    """Map each node to the part of the status about its configs. ObserveError when it has an unexpected form."""
    where = "agent 2.1 status: monitor.nodes"
    nodes = some(some(document, "agent 2.1 status: ", "monitor"), "agent 2.1 status: monitor", "nodes")
    return {
        name: some(some(some(nodes, where, name), f"{where}.{name}", "services"), f"{where}.{name}.services", "config") for name in nodes
    }


def marks_of(reported: Mapping[str, Mapping[str, Any]], local: str) -> dict[str, str]:
    """Return the marks from ``reported_configs``: checksum and file time. The time also changes when a config is edited and restored."""
    own = {
        path: f"{about['csum']} {about.get('updated')}" if about.get("csum") else ""
        for path, about in sorted(reported.get(local, {}).items())
        if actor_path(path) and isinstance(about, Mapping)
    }
    return {
        **own,
        **peer_configs.peer_marks((pair for configs in reported.values() for pair in configs.items() if pair[0] not in own), local),
    }


def peer_config(host: Host, raw: Path, path: str) -> Sections:
    """Return the config of an object from a node that has it, unevaluated. ObserveError when none answers."""
    found = ask(host, raw, "object_config", {"path": short(path), "format": "json"}, nodes="ANY", seconds=peer_configs.SECONDS)
    for answer in some(found, "agent 2.1 object_config: ", "nodes").values():
        if isinstance(answer, Mapping) and "DEFAULT" in answer:
            return sections(answer)
    raise ObserveError(f"agent 2.1 object_config {path}: no node has answered with a config")


def config(host: Host, raw: Path, path: str) -> Sections:
    """Return the config of an object, unevaluated. ObserveError when the agent does not answer."""
    return sections(ask(host, raw, "object_config", {"path": short(path), "format": "json"}, seconds=READ_SECONDS))


def evaluated(host: Host, raw: Path, path: str, local: str) -> Sections:
    """Return the config with references and scopes resolved for this node."""
    return sections(ask(host, raw, "object_config", {"path": short(path), "format": "json", "evaluate": True, "impersonate": local}))


def sections(found: Mapping[str, Any]) -> Sections:
    """Return the sections in an answer. "metadata" describes the object and is not a section."""
    return {str(name): keys for name, keys in found.items() if isinstance(keys, Mapping) and name != "metadata"}


def wake(host: Host, raw: Path, nodes: Sequence[str]) -> None:
    """Make the monitors of these nodes process received heartbeats now. ObserveError when one does not answer in time."""
    ask(host, raw, "wake_monitor", {"immediate": True, "reason": "osvc_ha: an instance changed"}, "POST", ",".join(nodes), WAKE_SECONDS)


def short(path: str) -> str:
    """Return a path in 2.1's notation: without the root namespace, and there without ``svc``."""
    parts = full_path(path).split("/")
    if parts[0] != "root":
        return path
    return parts[2] if parts[1] == "svc" else "/".join(parts[1:])


def ask(
    host: Host,
    raw: Path,
    action: str,
    options: Mapping[str, Any],
    method: str = "GET",
    nodes: str = "",
    seconds: float = 0.0,
) -> Mapping[str, Any]:
    """Ask one question, on other nodes if they are named. ObserveError for no answer, an incomplete one, and a refusal."""
    what = " ".join(("agent 2.1", action, *(str(value) for value in options.values() if isinstance(value, str))))
    request = {"action": action, "method": method, "options": options, **({"node": nodes} if nodes else {})}
    reply = host.exchange(str(raw), json.dumps(request) + END, seconds or SECONDS, END)
    if not reply.endswith(END):
        raise ObserveError(f"{what}: incomplete answer, {len(reply)} characters received")
    found = parse_json(reply.rstrip(END), what)
    if "error" in found and not isinstance(found["error"], Mapping):
        raise ObserveError(f"{what}: {found['error']}")
    return found
