"""Stores the last known labels, containers and addresses on disk, for nodes, engines and resolvers that do not answer.

Both agents forget a dead peer's labels, and a node's address may be one of them. A restarted follower, or a start, needs it to name the
dead node in a group's configuration. An engine that restarts or refuses lists no containers, and a new process would close the
listeners of all of them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

from osvc_ha.cluster.addresses import is_loopback, remembering
from osvc_ha.cluster.label_sources import is_ours
from osvc_ha.cluster.public import container_out
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.lazy_log import LazyLog
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import DamagedRecord, Format

LOG = LazyLog("osvc_ha.sources.last_labels")
DIRECTORY = Path("/var/lib/osvc_ha/clusters")

Containers = tuple[Mapping[str, Any], ...]


class Recalled(NamedTuple):
    """Holds what a file has, by name. Each kind has a file of its own."""

    labels: Mapping[str, Mapping[str, str]] = {}
    containers: Mapping[str, Mapping[str, Any]] = {}
    nodes: Mapping[str, Mapping[str, str]] = {}


RECALLED_FORMAT = Format(Recalled, 1, in_status=True)


def recall_labels(cluster: Cluster, host: Host, directory: Path = DIRECTORY) -> Cluster:
    """Return the cluster, with the last known labels of silent nodes. Each cluster has a file of its own, because a host may run two.

    A file that is broken or cannot be written is no error: the labels of living nodes are still correct.
    """
    file = _locate_file(cluster, directory, "")
    before = _read(file, host).labels
    found = remembering(cluster, before)
    now = {name: dict(node.labels) for name, node in found.nodes.items() if node.labels}
    if now != before:
        _write(file, Recalled(labels=now), host)
    return found


def recall_containers(cluster: Cluster, containers: Containers, sure: bool, host: Host, directory: Path = DIRECTORY) -> Containers:
    """Return this node's containers, with the last known ones of an engine that does not answer. sure: all engines have answered.

    Only containers with osvc_ha labels are stored, with the fields that a snapshot may contain.
    """
    file = _locate_file(cluster, directory, ".containers")
    before = _read(file, host).containers
    if not sure:
        listed = {str(entry.get("Id")) for entry in containers}
        return (*containers, *(entry for key, entry in sorted(before.items()) if key not in listed))
    now = {str(entry.get("Id")): container_out(entry) for entry in containers if any(map(is_ours, entry.get("Labels") or ()))}
    if now != before:
        _write(file, Recalled(containers=now), host)
    return containers


def recall_addresses(
    cluster: Cluster, found: Mapping[str, str], names: Sequence[str], host: Host, directory: Path = DIRECTORY
) -> Mapping[str, str]:
    """Map each node to address: as resolved now, else as resolved earlier.

    A resolver that is down or does not know a name removes no address. A loopback address replaces no earlier one either: /etc/hosts gives
    one until Tailscale is up.
    """
    file = _locate_file(cluster, directory, ".addresses")
    before = {name: str(reported.get("address")) for name, reported in _read(file, host).nodes.items()}
    known = {name: address for name, address in before.items() if name in names}
    known.update({name: address for name, address in found.items() if is_loopback(known.get(name, address)) or not is_loopback(address)})
    if known != before:
        _write(file, Recalled(nodes={name: {"address": address} for name, address in known.items()}), host)
    return known


def _locate_file(cluster: Cluster, directory: Path, what: str) -> Path:
    return directory / f"{quote(cluster.id or cluster.name, safe='')}{what}.json"


def _write(file: Path, record: Recalled, host: Host) -> None:
    try:
        host.replace(file, RECALLED_FORMAT.dump(record))
    except ApplyError as error:
        LOG.debug("%s", error)


def _read(file: Path, host: Host) -> Recalled:
    try:
        found = RECALLED_FORMAT.load(host.read(file) or "{}", file)
        if not all(isinstance(entry, dict) for entries in found for entry in entries.values()):
            raise DamagedRecord(file, "an entry is no JSON object")
    except ObserveError as error:
        LOG.warning("ignored: %s", error)
        return Recalled()
    return found
