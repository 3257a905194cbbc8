"""Keeps the host names of a service that was imported without them."""

from __future__ import annotations

import logging
import shlex
from collections.abc import Mapping
from typing import Any

from osvc_ha.agents.config_files import superseding
from osvc_ha.agents.om import reason_of
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.containers import name_container
from osvc_ha.cluster.host_names import KEYWORD, is_from_docker, list_unnamed
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

LOG = logging.getLogger("osvc_ha.application")
OM_SECONDS = 60.0


def keep_host_names(path: str, described: Mapping[str, Any], cluster: Cluster, host: Host) -> bool:
    """Write the names of the containers that are here into their config, which restarts nothing. False: ask again later.

    described: a container's name -> what the engine knows of it.
    """
    service = cluster.object(path)
    if DIGEST not in service.env or service.topology == "flex":
        return True
    values = []
    for rid in list_unnamed(service.config):
        found = described.get(name_container(service, rid))
        if found and is_from_docker(found["Config"]["Hostname"]):
            values.append(f"{rid}.{KEYWORD}={found['Config']['Hostname']}")
    if not values:
        return True
    instance = service.instances.get(cluster.local)
    # An update has frozen the instance, and waits for its own config.
    if instance is None or instance.state != "idle" or instance.frozen:
        return False
    with superseding(path):
        done = host.run(shlex.split(spelled(cluster.agent, "service_set", *values, path=path)), OM_SECONDS)
    if done.code:
        raise ApplyError(reason_of(done))
    LOG.info("its containers keep their host names from now on")
    return True
