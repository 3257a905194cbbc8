"""Reads a system's keywords from a service's resource, so that `plan`, `apply` and `status` use the same ones as OpenSVC."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import click

from osvc_ha.agents.last_keywords import Memory
from osvc_ha.agents.siblings import find_resources, read_keywords
from osvc_ha.cluster.references import MOST_ADDED, MOST_ADDED_IN_ALL, expanded
from osvc_ha.cluster.types import Cluster, Object, full_path
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import System
from osvc_ha.planner.values import truth

Keywords = Mapping[str, str]
# (service, resource) -> its section, evaluated for this node.
Evaluated = Callable[[str, str], Keywords]
DEEPEST = 5


def read_service_keywords(system: System[Any, Any, Any], path: str, rid: str, evaluated: Evaluated, host: Host | None) -> Keywords:
    """Return the keywords in use. host: for reading the last valid keywords; None for a snapshot.

    HaError when the keywords are wrong or cannot be read. A mistake in newer keywords is printed on standard error.
    """
    given, unknown = read_keywords(system, evaluated(path, rid))
    if any(keyword.name == "path" for keyword in system.keywords):
        given.setdefault("path", path)
    in_force: Keywords = given
    mistake = ""
    if host is not None:
        in_force, mistake = Memory(system, path, rid, host).in_force(given)
    for sentence in (*unknown, *filter(None, (mistake,))):
        click.echo(f"! {rid} of {path}: {sentence}", err=True)
    return in_force


def find_named_resource(system: str, service: str, cluster: Cluster) -> tuple[str, str]:
    """Return the system's resource in the service of --service. ConfigError lists the services that have one."""
    path = full_path(service)
    found = find_resources(system, cluster, path)
    if len(found) == 1:
        return found[0]
    if found:
        raise ConfigError(f"--service {path}: has {len(found)} resources of {system}: {', '.join(rid for _, rid in found)}")
    others = [where for where, _ in find_resources(system, cluster)]
    there = f"; {' and '.join(others)} {'has' if len(others) == 1 else 'have'} one" if others else ""
    if path not in cluster.objects:
        raise ConfigError(f"--service {path}: no such service on {cluster.local}{there}")
    raise ConfigError(f"--service {path}: has no resource of {system}{there}")


def evaluate_snapshot(cluster: Cluster) -> Evaluated:
    """Evaluate a snapshot's configs without an agent."""

    def evaluated(path: str, rid: str) -> Keywords:
        owner = cluster.object(path)
        if not has_keywords(cluster, path, rid):
            raise ConfigError(f"{rid} of {path}: the snapshot does not contain its keywords; omit --service and use --set")
        section = owner.config.get(rid, {})
        found = {}
        left = MOST_ADDED_IN_ALL
        for key in (name for name in section if "@" not in name):
            found[key], added = _fill_references(section, key, owner, cluster.local)
            if added > min(MOST_ADDED, left):
                raise ConfigError(f"{rid} of {path}: {key}: its references add more than {min(MOST_ADDED, left)} characters; shorten them")
            left -= added
        return found

    return evaluated


def evaluate_quickly(cluster: Cluster, ask_agent: Evaluated) -> Evaluated:
    """Evaluate configs without the agent, except for what only it can. Agent 3 takes a tenth of a second or more for each resource."""
    evaluate_here = evaluate_snapshot(cluster)

    def evaluated(path: str, rid: str) -> Keywords:
        service = cluster.objects.get(path)
        if service is None or not has_keywords(cluster, path, rid):
            return ask_agent(path, rid)
        if any("@" in key for section in (rid, "env", "DEFAULT") for key in service.config.get(section, ())):
            return ask_agent(path, rid)
        found = evaluate_here(path, rid)
        if any("{" in value or "$(" in value for value in found.values()):
            return ask_agent(path, rid)
        return found

    return evaluated


def has_keywords(cluster: Cluster, path: str, rid: str) -> bool:
    """Does the snapshot contain more of this resource than its type?"""
    return bool(set(cluster.object(path).config.get(rid, {})) - {"type", "name"})


def is_disabled(section: Keywords) -> bool:
    """Is the resource disabled?"""
    try:
        return truth(section.get("disable") or "false")
    except ConfigError:
        return False


def _fill_references(section: Keywords, key: str, owner: Object, local: str) -> tuple[str, int]:
    """Return a value with its references resolved, and the characters that they add. References that only an agent can resolve stay."""
    namespace, kind, name = owner.path.split("/")
    words = {"name": name, "svcname": name, "namespace": namespace, "kind": kind, "nodename": local, "path": owner.path}
    default = owner.config.get("DEFAULT", {})

    def look_up(word: str) -> str | None:
        where, dot, keyword = word.rpartition(".")
        places = (owner.config.get(where, {}),) if dot else (section, words, default)
        names = (f"{keyword}@{local}", keyword)
        return next((values[name] for name in names for values in places if name in values), None)

    return expanded(_choose_value(section, key, local) or "", look_up, DEEPEST)


def _choose_value(values: Keywords, key: str, local: str) -> str | None:
    return values.get(f"{key}@{local}", values.get(key))
