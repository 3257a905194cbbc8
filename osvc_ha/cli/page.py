"""The page of `status`: nodes, services, listeners, Redis groups, replica sets, systems, and problems."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from osvc_ha.agents.moments import moment
from osvc_ha.agents.monitors import at
from osvc_ha.agents.siblings import Evaluated
from osvc_ha.cli import serving
from osvc_ha.cluster.links import Link
from osvc_ha.cluster.reading import actor_path
from osvc_ha.cluster.reasons import SERVING
from osvc_ha.cluster.seedlist import SEEDLISTS, parse_seedlist, seedlist_file
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.measures import spoken
from osvc_ha.planner.registry import find_systems, load_part
from osvc_ha.plugins.sentinel.authority import View, find_named_master
from osvc_ha.plugins.terminal import listing

# The age of the agent's statuses: when each node last evaluated its instances.

# Service -> node -> seconds.
Ages = dict[str, dict[str, int]]


def ages_in(agent: str, document: Mapping[str, Any], now: float) -> Ages:
    """Read the ages from either agent's status document. If a node's clock is ahead, its age is 0."""
    found: Ages = {}
    for path, node, reported in _stamps(agent, document):
        looked = reported if isinstance(reported, float) else moment(str(reported))
        if looked is not None:
            found.setdefault(path, {})[node] = max(0, round(now - looked))
    return found


def written(seconds: float) -> str:
    """Return a time for people, to the minute."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M UTC")


def _stamps(agent: str, document: Mapping[str, Any]) -> Iterator[tuple[str, str, Any]]:
    nodes = at(document, "monitor", "nodes") if agent == "2.1" else at(document, "cluster", "node")
    for node in nodes:
        reported = at(nodes, node, "services", "status") if agent == "2.1" else at(nodes, node, "instance")
        for short in filter(actor_path, reported):
            yield (
                actor_path(short),
                node,
                at(reported, short).get("updated") if agent == "2.1" else at(reported, short, "status").get("updated_at"),
            )


LOOK_SECONDS = 0.3
# Twice the templates' interval of one status per minute.
OLD = 120


def cluster_rows(cluster: Cluster, ages: Ages | None = None, said: Sequence[str] = ()) -> dict[str, Any]:
    """Return the nodes and services, as in `--format json`.

    ages: seconds since each node evaluated its instances. said: warnings that contain their service's path.
    """
    words = [(line, set(line.replace(":", " ").split())) for line in said]
    nodes = {name: {"alive": node.alive, "frozen": node.frozen, "address": node.address} for name, node in cluster.nodes.items()}
    services = {
        path: {
            "topology": service.topology,
            "scope": list(service.scope),
            "instances": {where: it.avail for where, it in service.instances.items()},
            "warnings": [line for line, names in words if path in names],
            "ages": {where: age for where, age in (ages or {}).get(path, {}).items() if where in service.instances},
        }
        for path, service in cluster.objects.items()
    }
    return {"node": cluster.local, "majority": cluster.has_majority(), "nodes": nodes, "services": services}


def group_rows(cluster: Cluster, evaluated: Evaluated, credentials: Path, host: Host) -> list[dict[str, Any]]:
    """Return the Redis groups behind listeners, as their servers and Sentinels report them. master: "" if no majority names one.

    The login comes from the group's resource on this node, else from the labels.
    """
    from osvc_ha.plugins.sentinel.connections import links
    from osvc_ha.plugins.sentinel.groups import read_answers, view_of

    groups = (
        group for name in find_systems("groups") for group in load_part(name, "groups").list_groups(cluster, evaluated, credentials, host)
    )
    return [_group_row(group.id, view_of(group, read_answers(links(), group, LOOK_SECONDS))) for group in groups]


def _group_row(name: str, view: View) -> dict[str, Any]:
    return {
        "group": name,
        "master": find_named_master(view),
        "servers": {claim.node: claim.role or "silent" for claim in view.claims},
        "sentinels": {vote.sentinel: (vote.master or "nobody") if vote.answered else "silent" for vote in view.votes},
    }


def warnings(cluster: Cluster, evaluated: Evaluated, host: Host) -> list[str]:
    """Return this node's open data services, failed backups and expiring certificates, unused values in [env], and delayed folders."""
    from osvc_ha.admin.doctor.backups import judge_backups
    from osvc_ha.admin.doctor.certificates import gather_certificates
    from osvc_ha.admin.doctor.exposed import SYSTEMS, find_open_servers
    from osvc_ha.admin.doctor.unused import find_unused_values
    from osvc_ha.admin.doctor.used import read_used_keywords
    from osvc_ha.admin.operations.folders import list_delayed_folders
    from osvc_ha.planner.expiry import warn_of_expiry

    services = read_used_keywords(cluster, evaluated, {}, {*SYSTEMS, *find_systems("backup"), *find_systems("certificates")}).services
    backups = (f"{verdict.path}: {line}" for verdict in judge_backups(cluster, services, host) for line in verdict.warnings())
    expiring = warn_of_expiry(gather_certificates(cluster, services, host), host.now())
    return [*find_open_servers(cluster, services, host), *backups, *expiring, *find_unused_values(cluster), *list_delayed_folders(cluster)]


def set_rows(cluster: Cluster, host: Host, directory: Path = SEEDLISTS) -> list[dict[str, Any]]:
    """Return each MongoDB replica set that a follower on this node has reported, with its connection string."""
    try:
        there = set(host.names(directory))
    except ObserveError:
        # The reports are readable by root only, but a snapshot may be shown by anybody.
        return []
    files = ((path, seedlist_file(directory, path)) for path in sorted(cluster.objects))
    reported = ((path, parse_seedlist(host.read(file))) for path, file in files if file.name in there)
    return [{"service": path, "replica_set": found.replica_set, "uri": found.uri} for path, found in reported if found is not None]


def only(document: dict[str, Any], paths: Sequence[str]) -> dict[str, Any]:
    """Return the part that is about these services."""
    groups = tuple(f"{path.replace('/', ':')}:" for path in paths)
    return {
        **document,
        "services": {path: document["services"][path] for path in paths},
        "listeners": [row for row in document["listeners"] if row["listener"].rpartition(":")[0] in paths],
        "groups": [row for row in document["groups"] if row["group"].startswith(groups)],
        "sets": [row for row in document["sets"] if row["service"] in paths],
        "problems": [row for row in document["problems"] if row["path"] in paths],
        "mistaken": [path for path in document["mistaken"] if path in paths],
    }


def fill_page(console: Any, document: dict[str, Any], taken: str = "") -> None:
    """Print the document for people. taken: the time of the snapshot, "" for the present state."""
    names = sorted(document["nodes"])
    console.print(f"seen from {document['node']}{_when(document, taken)}")
    for line in (*_links(document), *_losses(document)):
        console.print(line)
    table = listing.make_table(("service", *names, ""))
    table.add_row("", *(_node(document["nodes"][name]) for name in names))
    for path, service in sorted(document["services"].items()):
        table.add_row(path, *(_instance(service, name) for name in names), document["states"][path])
    console.print(table)
    if document.get("containers"):
        console.print(_make_container_table(document["containers"]))
    for project, progress in document.get("revisions", {}).items():
        if progress["revision"]:
            console.print(f"{project}: revision {progress['revision']}, by {progress['verb']} at {written(progress['time'])}")
        if progress["failure"]:
            console.print(f"{project}: its last change was taken back: {progress['failure']}")
    for project, facts in document.get("backups", {}).items():
        for name, text in facts.items():
            console.print(f"{project}: {name}: {text}")
    if document["stores"]:
        console.print(serving.store_table(document["stores"]))
    if document["listeners"]:
        console.print(listing.make_listener_table(document["listeners"]))
    # The table of the data services says enough about those that serve.
    shown = [row["service"] for row in document["stores"] if document["states"][row["service"]] == SERVING]
    groups = [row for row in document["groups"] if "/".join(row["group"].split(":")[:3]) not in shown]
    if groups:
        _print_groups(console, groups, names)
    for row in (replica_set for replica_set in document["sets"] if replica_set["service"] not in shown):
        console.print(f"{row['service']}: replica set {row['replica_set']}: {row['uri']}")
    for line in serving.reason_lines(document["reasons"]):
        console.print(line)
    _print_systems(console, document)
    for sentence in (line for _, service in sorted(document["services"].items()) for line in service.get("warnings", ())):
        console.print(f"! {sentence}")


def _make_container_table(rows: list[dict[str, str]]) -> Any:
    table = listing.make_table(("container", "node", "image", "health"))
    for row in rows:
        table.add_row(row["container"], row["node"] or "-", row["image"], row["health"])
    return table


def _when(document: dict[str, Any], taken: str) -> str:
    """Return the age of the data."""
    if taken:
        return f", from a snapshot of {taken}"
    known = [age for service in document["services"].values() for age in service.get("ages", {}).values()]
    if not known:
        return ""
    return f"; instances evaluated {spoken(min(known))} to {spoken(max(known))} ago"


def _links(document: dict[str, Any]) -> Iterator[str]:
    if document["links"]:
        yield "round trips: " + "; ".join(str(Link(**link)) for link in document["links"])
    for near, other in document["broken_links"]:
        yield f"! the link between {near} and {other} is broken, although both nodes are up; check the VPN and the firewalls of both"


def _losses(document: dict[str, Any]) -> list[str]:
    """Return what the loss of nodes means for the others."""
    gone = sorted(name for name, node in document["nodes"].items() if not node["alive"])
    state = "not heard here" if any(node in pair for pair in document["broken_links"] for node in gone) else "down"
    who = f"{' '.join(gone)} {'is' if len(gone) == 1 else 'are'} {state}: " if gone else ""
    every = len(document["nodes"])
    left = every - len(gone)
    needed = every // 2 + 1
    if not document["majority"]:
        return [
            f"! NO MAJORITY: {who}{left} of {every} nodes are up, {needed} are needed",
            "  Redis, MongoDB and DNS accept no changes until a majority is back",
        ]
    if not gone:
        return []
    more = left - needed + 1
    return [f"! {who}{left} of {every} nodes are up; {'one more loss stops' if more == 1 else f'{more} more losses stop'} writes"]


def _instance(service: dict[str, Any], node: str) -> str:
    """Return an instance's state, with its age if it was not evaluated for long."""
    state = service["instances"].get(node, "?" if node in service["scope"] else "")
    age = service.get("ages", {}).get(node, 0)
    return f"{state} ({spoken(age)} ago)" if state and age >= OLD else str(state)


def _print_groups(console: Any, groups: list[dict[str, Any]], names: list[str]) -> None:
    table = listing.make_table(("redis group", "master", *names))
    for row in groups:
        cells = (_member(row["servers"].get(name, ""), row["sentinels"].get(name, "")) for name in names)
        table.add_row(row["group"], row["master"] or "no majority", *cells)
    console.print(table)


def _member(role: str, vote: str) -> str:
    return f"{role}, Sentinel: {vote}" if role else ""


def _print_systems(console: Any, document: dict[str, Any]) -> None:
    said = set()
    for name, found in document["systems"].items():
        console.print(f"{name}: {found['status']}")
        for fact, value in found["facts"]:
            console.print(f"  {fact}: {value}")
        for line in found["messages"]:
            console.print(f"  {line}")
            said.add(line)
    for problem in document["problems"]:
        if problem["message"] not in said:
            console.print(f"! {problem['message']}")


def _node(node: dict[str, Any]) -> str:
    return ("alive" if node["alive"] else "gone") + (", frozen" if node["frozen"] else "")
