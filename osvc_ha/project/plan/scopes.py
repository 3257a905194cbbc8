"""On which nodes a service of a revision belongs, also after nodes have joined or left."""

from __future__ import annotations

from osvc_ha.admin.operations.folders import SENT, way_of
from osvc_ha.cluster.networks import read_table
from osvc_ha.cluster.spreading import ALL_NODES
from osvc_ha.cluster.types import Cluster, Sections
from osvc_ha.project.translate.network import NODE_PREFIX

from .revision import Service, Store


def list_scope(part: Service | Store, cluster: Cluster) -> list[str]:
    """Return the nodes of a service, in their order."""
    if isinstance(part, Store):
        return list(cluster.nodes)
    written = [node for node in part.config["env"]["nodes"].split() if node in cluster.nodes]
    return written if is_bound(part.config) else list(dict.fromkeys((*written, *cluster.nodes)))


def is_bound(config: Sections) -> bool:
    """Has a service its data on certain nodes: on one, or on a pair with DRBD?"""
    nodes = config["env"]["nodes"].split()
    if way_of(config):
        return way_of(config) not in SENT
    return len(nodes) == 1 and nodes != [ALL_NODES] and config["DEFAULT"].get("topology") != "flex"


def fit_values(service: Service, network: str, cluster: Cluster) -> dict[str, str]:
    """Return the values of [env] with which a service includes the nodes that have joined since its revision was made."""
    env = service.config["env"]
    scope = list_scope(service, cluster)
    values = {}
    if ALL_NODES not in env["nodes"] and not is_bound(service.config) and scope != env["nodes"].split():
        values["nodes"] = " ".join(scope)
    if NODE_PREFIX in env and network in cluster.objects:
        table = read_table(cluster.objects[network]).with_nodes(cluster)
        values.update({f"{NODE_PREFIX}@{node}": table.find_prefix(node) for node in scope if f"{NODE_PREFIX}@{node}" not in env})
    return values


def fit_config(service: Service, network: str, cluster: Cluster) -> Sections:
    """Return a service's config with those values."""
    return {**service.config, "env": {**service.config["env"], **fit_values(service, network, cluster)}}
