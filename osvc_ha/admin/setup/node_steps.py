"""What a node does to become a member of the cluster, and to stop being one."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from osvc_ha.admin.doctor.checks.cluster import QUICK
from osvc_ha.admin.install.places import find_places
from osvc_ha.admin.operations.folders import DELAY_LABEL, DELAYED, SENT, accepts_delay, way_of
from osvc_ha.admin.setup import mesh_steps, trust
from osvc_ha.agents import membership
from osvc_ha.agents.config_files import ETC
from osvc_ha.agents.om_commands import act_on_instance, set_node_label
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.addresses import LABEL
from osvc_ha.cluster.mesh import Member
from osvc_ha.cluster.our_resources import is_of
from osvc_ha.cluster.projects import list_members, list_projects
from osvc_ha.cluster.types import PUBLIC_LABEL, Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.units import control_units
from osvc_ha.planner.errors import HaError, NotConverged, UnsafePlan
from osvc_ha.plugins.copies import load_copies

# Exists from before a node's join until it has its services, so that a repeated command knows to go on.
NEWCOMER = Path("/var/lib/osvc_ha/newcomer")
BEAT = QUICK[membership.AGENT]
SETTINGS = ("hb#1.type=unicast", f"hb#1.interval={BEAT.interval:g}s", f"hb#1.timeout={BEAT.timeout:g}s")


@answerable
def found_cluster(host: Host, nodes: Sequence[str], seconds: float) -> None:
    """Make this server the first node of a cluster."""
    host.replace(NEWCOMER, "")
    membership.found_cluster(nodes, SETTINGS, host, seconds)


@answerable
def start_services(host: Host, seconds: float) -> None:
    """Have Docker and the agent run."""
    # Docker from a snap has another unit, which starts by itself.
    with suppress(HaError):
        control_units(host, "start", "docker")
    membership.start_agent(host, seconds)


@answerable
def renew_certificate(host: Host, nodes: Sequence[str]) -> None:
    """Put new nodes into the cluster's certificate before they fetch it, which spares them a restart."""
    membership.renew_certificate(nodes, host)


@answerable
def make_join_token(host: Host) -> str:
    """Return what lets one node join through this one."""
    return membership.make_join_token(host)


@answerable
def join_cluster(host: Host, through: str, token: str, seconds: float) -> None:
    """Make this server a node of another one's cluster."""
    host.replace(NEWCOMER, "")
    membership.join_cluster(through, token, host, seconds)
    os.sync()


@answerable
def await_nodes(host: Host, nodes: Sequence[str], seconds: float) -> None:
    """Wait until this node hears these nodes."""
    unheard = set(nodes)

    def hears_all(cluster: Cluster) -> bool:
        unheard.difference_update(cluster.alive())
        return set(nodes) <= set(cluster.alive())

    if not _await_cluster(hears_all, host, seconds):
        raise NotConverged(f"its agent does not hear {' '.join(sorted(unheard or nodes))} after {seconds:g} s; see `osvc-ha doctor` there")


@answerable
def label_node(host: Host, member: Member, former_endpoint: str, public_address: str) -> bool:
    """Tell the cluster this node's addresses, and return whether it has just joined. A public address that a person has set stays."""
    cluster = Source(None, "", host).read()
    labels = cluster.node(cluster.local).labels
    publics = labels.get(PUBLIC_LABEL, "").replace(",", " ").split() or [public_address]
    wanted = {LABEL: member.address, PUBLIC_LABEL: ",".join(public_address if one == former_endpoint else one for one in publics)}
    # So that the choice outlasts the node on which a person has made it.
    wanted[DELAY_LABEL] = DELAYED if accepts_delay(cluster) else ""
    for name, value in wanted.items():
        if value and labels.get(name, "").replace(" ", ",") != value:
            set_node_label(name, value, membership.AGENT, host)
    return NEWCOMER.exists()


@answerable
def welcome_node(host: Host, seconds: float) -> None:
    """Give a node that has just joined the services that belong to no project. Projects give it theirs by themselves."""
    orders = Orders(seconds, lambda line: None, host)
    # The guard ends its own freeze.
    _await_cluster(lambda cluster: not cluster.node(cluster.local).held, host, seconds)
    if orders.read().node(orders.local).frozen:
        membership.thaw_node(host)
    for path in _list_plain_services(orders.read()):
        _await_cluster(lambda cluster: cluster.local in cluster.object(path).instances, host, seconds)  # noqa: B023
        release_new_instances(host, seconds)
        orders.start(path)


@answerable
def release_new_instances(host: Host, seconds: float) -> None:
    """Let this new node run what needs no provision. The agent freezes or stops each instance that it gets, until a provision."""
    cluster = Source(None, "", host).read()
    for path in _sort_services(cluster.objects_here()):
        service = cluster.objects[path]
        own = service.instances.get(cluster.local)
        is_free_elsewhere = any(not service.instances[node].frozen for node in service.placed())
        if not (own and own.provisioned and own.state == "idle" and is_free_elsewhere):
            continue
        # A project may be starting it too. What has failed shows in the status, which the caller waits for.
        with suppress(HaError):
            if own.stopped and service.topology == "flex":
                act_on_instance(path, "provision_leader", membership.AGENT, host, seconds)
            elif own.frozen:
                act_on_instance(path, "thaw_instance", membership.AGENT, host)


@answerable
def end_welcome(host: Host) -> None:
    """From now on, what is frozen here is a person's."""
    host.remove(NEWCOMER)


@answerable
def check_departure(host: Host, name: str, answers: bool) -> list[str]:
    """Return the services whose data a node takes with it. UnsafePlan if it must not leave. answers: we reach it."""
    cluster = Source(None, "", host).read()
    if name not in cluster.nodes:
        return []
    if not cluster.has_majority():
        raise UnsafePlan(f"hears only {' '.join(cluster.alive())}, which is no majority; see docs/runbooks.md, `A lost majority`")
    if cluster.node(name).alive and not answers:
        raise UnsafePlan(f"hears the agent of {name}, whose ssh does not answer; repair that, or switch {name} off")
    bound = sorted(path for path, service in cluster.objects.items() if _is_bound_to(name, service))
    if bound and answers:
        raise UnsafePlan(f"{', '.join(bound)} cannot move from {name}; remove them, or let them move (docs/compose.md), and repeat this")
    return bound


@answerable
def drain_node(host: Host, seconds: float) -> None:
    """Hand this node's services over, and the mirrors of which it has the only copy."""
    membership.drain_node(host, seconds)
    local = Source(None, "", host).read().local
    list_only_copies = partial(load_copies().list_only_copies, local, host)
    if not host.wait(lambda: not list_only_copies(), seconds, 1.0):
        raise NotConverged(f"it still has the only copy of {', '.join(list_only_copies())}; see `osvc-ha status`, and repeat this command")


@answerable
def drop_node(host: Host, name: str, seconds: float) -> None:
    """Take a node out of the cluster's config."""
    nodes = list(Source(None, "", host).read().nodes)
    if name in nodes:
        membership.set_cluster_keywords([f"cluster.nodes={' '.join(node for node in nodes if node != name)}"], host)
    await_departure(host, name, seconds)


@answerable
def await_departure(host: Host, name: str, seconds: float) -> None:
    """Wait until this node has the config without another one."""
    if not _await_cluster(lambda cluster: name not in cluster.nodes, host, seconds):
        raise NotConverged(f"its agent still has the node {name} after {seconds:g} s; see `osvc-ha doctor` there")


@answerable
def retire_node(host: Host) -> None:
    """End a drained node's agent, so that nothing of the cluster starts here again. Its data stays."""
    membership.stop_agent(host)
    host.run([str(find_places().program), "install", "--uninstall"], membership.OM_SECONDS)


@answerable
def forget_cluster(host: Host) -> None:
    """Set the cluster's config aside, and remove its keys and its mesh. The last may end the connection that asks."""
    if ETC.exists():
        host.move(ETC, ETC.with_name(f"{ETC.name}.removed-{time.strftime('%Y%m%dT%H%M%S')}"))
    trust.trust_nodes(host, {}, [])
    for file in (trust.KEY, trust.KEY.with_suffix(".pub")):
        host.remove(file)
    mesh_steps.end_mesh(host)


def _await_cluster(is_reached: Callable[[Cluster], bool], host: Host, seconds: float) -> bool:
    source = Source(None, "", host)

    def has_reached() -> bool:
        with suppress(HaError):
            return is_reached(source.read())
        return False

    return host.wait(has_reached, seconds, 0.3)


def _list_plain_services(cluster: Cluster) -> list[str]:
    """Return the running services that this node has to join."""
    of_projects = {path for project in list_projects(cluster) for path in list_members(project, cluster)}
    services = {
        path: one for path, one in cluster.objects.items() if cluster.local in one.scope and one.placed() and path not in of_projects
    }
    return _sort_services(services)


def _sort_services(services: Mapping[str, Object]) -> list[str]:
    """PostgreSQL needs its etcd first."""
    return sorted(services, key=lambda path: (not any(is_of("etcd", keys) for keys in services[path].config.values()), path))


def _is_bound_to(name: str, service: Object) -> bool:
    """Does a service run only on this node, or on DRBD with one other?"""
    way = way_of(service.config)
    return name in service.scope and (len(service.scope) == 1 or (bool(way) and way not in SENT))
