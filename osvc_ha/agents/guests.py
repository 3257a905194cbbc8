"""Finds the containers of plain Docker in the projects' networks on this node, and tells the other nodes of them."""

from __future__ import annotations

import re
from collections.abc import Iterable

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.om_commands import set_node_label
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.neighbours import LABEL, NO_PROJECT, Guest, write_guests
from osvc_ha.cluster.networks import NAME, list_tables
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.planner.errors import ObserveError

COMPOSE_PROJECT = "com.docker.compose.project"
# On a container that gives a guest the names of an imported one: what it was made for.
STAND_IN = "osvc_ha.stand_in"
# Every Docker has this network.
ALWAYS = "none"


def list_projects(cluster: Cluster) -> dict[str, set[str]]:
    """Map each network to the imported projects that are in it, by their names in Compose."""
    found: dict[str, set[str]] = {}
    for path, table in list_tables(cluster).items():
        for network in table.networks:
            found.setdefault(network, set()).add(cluster.objects[path].env.get(PROJECT, ""))
    return found


def find_attached(networks: Iterable[str], host: Host) -> dict[str, list[ContainerDetails]]:
    """Map each of these networks that is a bridge of this node to its running containers. ObserveError unless Docker answers."""
    engine = open_engine(DOCKER, host)
    if engine.find_network(ALWAYS) is None:
        raise ObserveError("Docker does not answer; see `systemctl status docker`")
    found = {}
    for name in networks:
        network = engine.find_network(name)
        if network and network.is_routed:
            containers = filter(None, map(engine.find_container, network.containers))
            found[name] = [container for container in containers if name in container.addresses]
    return found


def describe_guest(container: ContainerDetails, network: str) -> Guest:
    """Return a container as its neighbours know it."""
    own = container.addresses[network]
    project = container.labels.get(COMPOSE_PROJECT, "")
    names = (name.lower() for name in (container.name, *own.aliases) if re.fullmatch(NAME, name, re.ASCII))
    return Guest(network, project if re.fullmatch(NAME, project, re.ASCII) else NO_PROJECT, own.ip, tuple(dict.fromkeys(names)))


def choose_guests(attached: dict[str, list[ContainerDetails]], projects: dict[str, set[str]]) -> list[Guest]:
    """Return the containers that share a network with an imported project other than their own."""
    guests = (describe_guest(one, network) for network, several in attached.items() for one in several if STAND_IN not in one.labels)
    return [guest for guest in guests if guest.names and projects[guest.network] - {guest.project}]


def is_announced(guests: Iterable[Guest], cluster: Cluster) -> bool:
    """Does the agent report this node's label as it should be?"""
    return cluster.node(cluster.local).labels.get(LABEL, "") == write_guests(guests)


def announce_guests(guests: Iterable[Guest], cluster: Cluster, host: Host) -> None:
    """Set this node's label."""
    set_node_label(LABEL, write_guests(guests), cluster.agent, host)
