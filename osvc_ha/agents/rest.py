"""Agent 3's REST API on its unix socket (``<var>/lsnr/http.sock``): the cluster's status, and objects' configs.

The agent treats everybody who can open the socket as root. A status takes 3 ms; ``om`` uses the same socket, but starts a process.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from osvc_ha.agents import peer_configs
from osvc_ha.agents.sockets import READ_SECONDS
from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.reading import actor_path, choose_name, parse_json, some
from osvc_ha.cluster.types import Sections, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError

SECONDS = 5.0
# Sections with keys of the user's choice, which may contain dots.
FREE_FORM = ("env", "data")


def status(host: Host, socket: Path) -> Mapping[str, Any]:
    """Return the cluster's status document. ObserveError when the agent does not answer."""
    return get(host, socket, "/api/cluster/status", seconds=READ_SECONDS)


def config(host: Host, socket: Path, path: str) -> Sections:
    """Return the config of an object, unevaluated. The path may be short or full. ObserveError when the agent does not answer."""
    return sections(_config(host, socket, path, ""))


def peer_config(host: Host, socket: Path, path: str) -> Sections:
    """Return the same for an object that this node does not have: the agent asks a peer by itself."""
    return sections(_config(host, socket, path, "", peer_configs.SECONDS))


def evaluated(host: Host, socket: Path, path: str, section: str, keywords: Iterable[str], local: str) -> Mapping[str, Any]:
    """Return the keywords of a section, with references and scopes resolved for this node; lists stay lists.

    One question covers only one section, because the agent refuses it if any keyword cannot be evaluated.
    """
    bare = dict.fromkeys(name.partition("@")[0] for name in keywords)
    names = [("kw", name if section == "DEFAULT" else f"{section}.{name}") for name in bare]
    if not names:
        return {}
    query = urlencode([("evaluate", "true"), ("impersonate", local), *names])
    return sections(_config(host, socket, path, f"?{query}"), "evaluated").get(section, {})


def _config(host: Host, socket: Path, path: str, query: str, seconds: float = 0.0) -> Iterable[Mapping[str, Any]]:
    found = get(host, socket, f"/api/object/path/{full_path(path)}/config{query}", seconds=seconds or READ_SECONDS)
    return keywords_in(found, f"agent 3 config of {path}")


def keywords_in(found: Mapping[str, Any], what: str) -> Iterable[Mapping[str, Any]]:
    """Return the items of a config for ``sections``. ObserveError, starting with ``what``, when they have another form."""
    items = found.get("items")
    if not isinstance(items, list) or not all(isinstance(item, Mapping) and "keyword" in item for item in items):
        raise ObserveError(f"{what}: items is not a list of keywords")
    return items


def refresh(host: Host, socket: Path, path: str) -> None:
    """Make the agent evaluate this node's instance, without waiting: it runs ``om <path> instance status -r``."""
    get(host, socket, f"/api/node/name/localhost/instance/path/{quote(full_path(path))}/action/status", "POST")


def instance_status(host: Host, socket: Path, path: str, node: str) -> Mapping[str, Any]:
    """Return the agent's status of an instance; empty if the instance or its status does not exist yet."""
    found = get(host, socket, "/api/instance?" + urlencode({"path": full_path(path), "node": node})).get("items")
    entries = [item for item in found if isinstance(item, Mapping)] if isinstance(found, list) else []
    where = f"agent 3 status of {path}: data"
    return some(some(entries[0], where, "data"), where, "status") if entries else {}


def instance_resources(host: Host, socket: Path, path: str, node: str) -> Mapping[str, Mapping[str, Any]]:
    """Map rid to resource status, from the agent's status of an instance."""
    reported = instance_status(host, socket, path, node)
    resources = some(reported, f"agent 3 status of {path}: data.status", choose_name(reported, "resources"))
    return {rid: resource for rid, resource in resources.items() if isinstance(resource, Mapping)}


def sections(items: Iterable[Mapping[str, Any]], what: str = "value") -> dict[str, dict[str, Any]]:
    """Return the keywords by section. ``nodes`` belongs to DEFAULT, and ``env.osvc.l4.port`` is ``osvc.l4.port`` in ``env``.

    The agent's rule (om3, util/key): a resource's index may contain dots, its keywords may not, and a scope
    (``start@n1.example.com``) may.
    """
    found: dict[str, dict[str, Any]] = {}
    for item in items:
        keyword = str(item["keyword"])
        section, _, key = keyword.partition(".")
        if section not in FREE_FORM:
            bare, at, scope = keyword.partition("@")
            section, _, key = bare.rpartition(".")
            key += at + scope
        value = item.get(what)
        plain = what == "value" or not isinstance(value, (list, bool))
        found.setdefault(section or "DEFAULT", {})[key] = "" if value is None else str(value) if plain else value
    return found


def marks(document: Mapping[str, Any], local: str) -> dict[str, str]:
    """Map each path to a mark that changes with the config (as in raw.py), for services and volumes."""
    where = "agent 3 status: cluster"
    nodes = some(some(document, "agent 3 status: ", "cluster"), where, "node")
    entry = some(nodes, f"{where}.node", local)
    reported = some(entry, f"{where}.node.{local}", "instance")
    own = {
        path: f"{config['csum']} {config.get('updated_at')}" if config.get("csum") else ""
        for path, about in sorted(reported.items())
        if actor_path(path) and isinstance(about, Mapping) and about.get("config") is not None
        for config in (some(about, f"{where}.node.{local}.instance.{path}", "config"),)
    }
    reports = (some(some(nodes, f"{where}.node", name), f"{where}.node.{name}", "instance") for name in nodes)
    others = (
        (path, about.get("config"))
        for report in reports
        for path, about in report.items()
        if path not in own and isinstance(about, Mapping)
    )
    return {**own, **peer_configs.peer_marks(others, local)}


def get(host: Host, socket: Path, route: str, method: str = "GET", seconds: float = 0.0) -> Mapping[str, Any]:
    """Ask for a JSON object. ObserveError when the agent does not answer, or refuses."""
    what = f"agent 3 {method} {route}"
    status, body = host.request(str(socket), method, route, seconds or SECONDS)
    if status != 200:
        raise ObserveError(f"{what}: HTTP {status}: {shown(body.strip())}")
    return parse_json(body, what)
