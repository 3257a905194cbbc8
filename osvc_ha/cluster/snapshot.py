"""A Cluster as a file, and back. docs/snapshot.md describes the format. Pure.

A list says which fields go in, because people attach snapshots to bug reports.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping
from typing import Any

import osvc_ha
from osvc_ha.cluster.containers import arguments
from osvc_ha.cluster.label_sources import FAMILY, is_ours, label_args
from osvc_ha.cluster.needed_ports import publish_args
from osvc_ha.cluster.our_resources import shown_of
from osvc_ha.cluster.public import container_out, is_public, public_env, public_labels
from osvc_ha.cluster.reading import Known, instance_of, kind_of, names_at, section, some, strings, text_at
from osvc_ha.cluster.references import referable, referred
from osvc_ha.cluster.types import Cluster, Instance, Node, Object, Sections
from osvc_ha.planner.errors import ObserveError

FORMAT = "osvc-ha-snapshot"
VERSION = 1
WHAT = "snapshot: "
DEFAULT_KEYS = frozenset({"nodes", "topology", "orchestrate", "placement", "flex_min", "flex_max", "flex_target"})


def snapshot_of(cluster: Cluster, containers: Iterable[Mapping[str, Any]] = (), taken: str = "") -> dict[str, Any]:
    """Return the document: plain JSON values, without secrets.

    containers: those of ``cluster.local``; by default those in ``cluster``. taken: the time, as in RFC 3339.
    """
    return {
        "format": FORMAT,
        "version": VERSION,
        "written_by": f"osvc-ha {osvc_ha.__version__}",
        "agent": cluster.agent,
        "taken": taken,
        "local": cluster.local,
        "cluster": {"id": cluster.id, "name": cluster.name, "quorum": cluster.quorum_enabled},
        "nodes": {name: _node_out(node) for name, node in cluster.nodes.items()},
        "objects": {path: _object_out(found) for path, found in cluster.objects.items()},
        "resolved": dict(cluster.resolved),
        "containers": [container_out(entry) for entry in tuple(containers) or cluster.containers],
    }


def cluster_from_snapshot(document: Mapping[str, Any], local: str = "") -> Cluster:
    """Return the Cluster that a document describes, seen from ``local`` (default: where it was taken).

    Unknown fields are ignored. ObserveError for another format, a newer version, or a field that is missing or wrong.
    """
    _refuse_others(document)
    about = section(document, WHAT, "cluster")
    nodes = section(document, WHAT, "nodes")
    taken_on = text_at(document, WHAT, "local")
    here = local or taken_on
    if here not in nodes:
        raise ObserveError(f"{WHAT}it has no node {here}, only {', '.join(sorted(nodes))}")
    known: Known = {}
    objects = section(document, WHAT, "objects")
    return Cluster(
        id=text_at(about, f"{WHAT}cluster", "id"),
        name=text_at(about, f"{WHAT}cluster", "name"),
        local=here,
        nodes={name: _node(name, section(nodes, f"{WHAT}nodes", name)) for name in nodes},
        objects={path: _object(path, section(objects, f"{WHAT}objects", path), known) for path in objects},
        agent=text_at(document, WHAT, "agent") if "agent" in document else "snapshot",
        quorum_enabled=about.get("quorum") is True,
        # The snapshot has only the containers of the node where it was taken.
        containers=containers_from_snapshot(document) if here == taken_on else (),
        resolved=strings(some(document, WHAT, "resolved")),
    )


def containers_from_snapshot(document: Mapping[str, Any]) -> tuple[Mapping[str, Any], ...]:
    """Return the containers seen on the node where it was taken, for ``labels.discover``."""
    found = document.get("containers") or []
    if not isinstance(found, list):
        raise ObserveError(f"{WHAT}containers should be a list, not {kind_of(found)}")
    return tuple(entry for entry in found if isinstance(entry, Mapping))


def _refuse_others(document: Mapping[str, Any]) -> None:
    if document.get("format") != FORMAT:
        raise ObserveError(f"{WHAT}format is {document.get('format')!r}, not {FORMAT}; `osvc-ha snapshot` writes one")
    version = document.get("version")
    # Some tools write a 1 back as 1.0.
    if not isinstance(version, (int, float)) or isinstance(version, bool) or version < 1 or version % 1:
        raise ObserveError(f"{WHAT}version should be a number from 1 to {VERSION}, not {version!r}")
    if version > VERSION:
        writer = document.get("written_by", "a newer osvc-ha")
        raise ObserveError(
            f"{WHAT}version {version} is too new for osvc-ha {osvc_ha.__version__}, which reads up to {VERSION}; "
            f"use {writer}, which wrote it"
        )


def _node_out(node: Node) -> dict[str, Any]:
    found: dict[str, Any] = {"alive": node.alive, "frozen": node.frozen, "labels": dict(node.labels)}
    if node.last_heard:
        found["last_heard"] = dict(node.last_heard)
    return found


def _node(name: str, report: Mapping[str, Any]) -> Node:
    where = f"{WHAT}nodes.{name}"
    if type(report.get("alive")) is not bool:
        raise ObserveError(f"{where}.alive should be true or false")
    last_heard = some(report, where, "last_heard")
    if not all(isinstance(time, (int, float)) for time in last_heard.values()):
        raise ObserveError(f"{where}.last_heard should have a number of seconds for each node")
    labels = strings(some(report, where, "labels"))
    return Node(name, report["alive"], report.get("frozen") is True, labels, last_heard=last_heard)


def _object(path: str, report: Mapping[str, Any], known: Known) -> Object:
    where = f"{WHAT}objects.{path}"
    if path.count("/") != 2:
        raise ObserveError(f"{where}: a path is namespace/kind/name")
    config = some(report, where, "config")
    instances = some(report, where, "instances")
    return Object(
        path,
        names_at(report, where, "scope"),
        {node: _instance(node, instances, f"{where}.instances", known) for node in instances},
        text_at(report, where, "topology") if "topology" in report else "failover",
        text_at(report, where, "orchestrate") if "orchestrate" in report else "",
        {name: strings(section(config, f"{where}.config", name)) for name in config},
    )


def _instance(node: str, instances: Mapping[str, Any], where: str, known: Known) -> Instance:
    report = section(instances, where, node)
    where = f"{where}.{node}"
    # null is an instance of which only some resources are provisioned.
    provisioned = "mixed" if report.get("provisioned", True) is None else report.get("provisioned", True)
    avail = text_at(report, where, "avail")
    frozen = report.get("frozen") is True
    state = report.get("state", "idle")
    order = "purged" if report.get("removing") is True else ""
    return instance_of(known, where, node, avail, report.get("overall"), frozen, provisioned, state, order, report.get("stopped") is True)


def _object_out(found: Object) -> dict[str, Any]:
    return {
        "scope": list(found.scope),
        "topology": found.topology,
        "orchestrate": found.orchestrate,
        "config": public_config(found.config),
        "instances": {
            node: {
                "avail": instance.avail,
                "overall": instance.overall,
                "frozen": instance.frozen,
                "provisioned": instance.provisioned,
                "state": instance.state,
                **({"removing": True} if instance.removing else {}),
                **({"stopped": True} if instance.stopped else {}),
            }
            for node, instance in found.instances.items()
        },
    }


def public_config(config: Sections) -> dict[str, dict[str, str]]:
    """Return the part of an object's config that anyone may see, without empty sections."""
    env = referable(config)
    kept = {name: _public_section(name, keys, env) for name, keys in config.items() if name != "env"}
    kept["env"] = public_env(config.get("env", {}), [value for keys in kept.values() for value in keys.values()])
    return {name: keys for name, keys in kept.items() if keys}


def _public_section(name: str, keys: Mapping[str, str], env: Mapping[str, str]) -> dict[str, str]:
    misplaced = {key: value for key, value in keys.items() if key.lower().startswith(FAMILY) and is_public(key, value)}
    if name == "DEFAULT":
        return {**misplaced, **{key: value for key, value in keys.items() if key in DEFAULT_KEYS}}
    kept = {**misplaced, **{key: value for key, value in keys.items() if key in ("type", "name")}}
    kept.update(shown_of(keys))
    args = _public_args(referred(keys.get("run_args", ""), env))
    return {**kept, "run_args": args} if args else kept


def _public_args(run_args: str) -> str:
    """Only the labels, and the ports of the node that the container takes."""
    if "-p" not in run_args and "traefik." not in run_args.lower() and not is_ours(run_args):
        return ""
    try:
        words = arguments(run_args)
    except ValueError:
        return ""
    labels = [f"--label={key}={value}" for key, value in public_labels(label_args(words))]
    return shlex.join([*labels, *(f"--publish={value}" for value in publish_args(words))])
