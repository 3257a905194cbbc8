"""Keeps the host names of a service that was imported without them."""

from __future__ import annotations

import logging
from collections.abc import Mapping

from osvc_ha.agents.om_commands import set_keywords
from osvc_ha.cluster.containers import name_container
from osvc_ha.cluster.host_names import KEYWORD, is_from_docker, list_unnamed
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import ContainerDetails

LOG = logging.getLogger("osvc_ha.application")


def keep_host_names(path: str, described: Mapping[str, ContainerDetails | None], cluster: Cluster, host: Host) -> bool:
    """Write the names of the containers that are here into their config, which restarts nothing. False: ask again later.

    described: a container's name -> what the engine knows of it.
    """
    service = cluster.object(path)
    if DIGEST not in service.env or service.topology == "flex":
        return True
    values = []
    for rid in list_unnamed(service.config):
        found = described.get(name_container(service, rid))
        if found and is_from_docker(found.host_name):
            values.append(f"{rid}.{KEYWORD}={found.host_name}")
    if not values:
        return True
    instance = service.instances.get(cluster.local)
    # An update has frozen the instance, and waits for its own config.
    if instance is None or instance.state != "idle" or instance.frozen:
        return False
    set_keywords(path, values, cluster.agent, host)
    LOG.info("its containers keep their host names from now on")
    return True
