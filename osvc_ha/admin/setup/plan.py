"""Decides from the servers' surveys what is refused, and what is to do. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations

from osvc_ha.admin.install.settings import LEAST_VOTES
from osvc_ha.admin.setup.software import SYSTEMS, Needs, describe_needs, find_needs
from osvc_ha.admin.setup.survey import Survey
from osvc_ha.cluster.mesh import PORT, Mesh, Stage
from osvc_ha.cluster.mesh_rules import AGENT_PORTS
from osvc_ha.planner.errors import ConfigError, UnsafePlan

NODE_NAME = re.compile(r"(?!localhost\b)[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
RENAME = "hostnamectl set-hostname NAME"
NEW_MACHINE_ID = "rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup"
NEW_HOST_KEYS = "rm /etc/ssh/ssh_host_* && ssh-keygen -A && systemctl restart ssh"


@dataclass(frozen=True)
class Wish:
    """Holds what a person has asked for. version: ours. leaving: the nodes to take out. adds: new servers may join a cluster.

    successor: the destination that takes a leaving node's place. port, vpn: None keeps what the cluster has.
    """

    version: str
    leaving: tuple[str, ...] = ()
    adds: bool = False
    successor: str = ""
    port: int | None = None
    vpn: str | None = None


@dataclass(frozen=True)
class Plan:
    """Holds what is to do. staying: the nodes of the cluster afterwards; the first is the one through which the others join.

    leaving: each node to take out, and its survey if it answers. mesh: the newest one that a node has stored.
    """

    wish: Wish
    staying: Mapping[str, Survey]
    leaving: Mapping[str, Survey | None]
    mesh: Mesh | None
    port: int
    vpn: str

    @property
    def first(self) -> Survey:
        """The node that is asked about the whole cluster."""
        return next(iter(self.staying.values()))

    @property
    def joining(self) -> list[str]:
        """The nodes that are in no cluster yet, without the first."""
        return [name for name, server in self.staying.items() if not server.is_joined and name != self.first.name]

    def find_needs(self, name: str) -> Needs:
        """Return what a node has to install."""
        return find_needs(self.leaving.get(name) or self.staying[name], self.wish.version)


def list_unnamed(named: Sequence[Survey], wish: Wish) -> list[str]:
    """Return the nodes of the servers' cluster that have to be reached through one of them. Raises as ``make_plan`` does."""
    first = _find_first(named)
    unnamed = [name for name in first.members if first.is_joined and name not in (one.name for one in named if one.is_joined)]
    strangers = [name for name in unnamed if name not in (one.name for one in named)]
    if strangers and not wish.adds and not all(one.is_joined for one in named):
        remedy = "name all of its nodes, or use `osvc-ha add-node`"
        raise UnsafePlan(f"{first.destination}: belongs to another cluster, with {' '.join(strangers)}. To enlarge that one, {remedy}")
    return unnamed


def make_plan(servers: Sequence[Survey], silent: Mapping[str, str], wish: Wish) -> Plan:
    """Return what is to do. silent: why each other node of the cluster was not reached. ConfigError or UnsafePlan if it must not be."""
    first = _find_first(servers)
    if (wish.adds or wish.leaving) and not first.is_joined:
        raise ConfigError(f"{first.destination}: is in no cluster; name a node by --host, or make a cluster with `osvc-ha init`")
    _refuse_twins(servers)
    stored = [one.mesh for one in servers if one.mesh and (one.is_joined or not first.is_joined)]
    mesh = max(stored, key=lambda one: one.serial, default=None)
    answering = {one.name: one for one in (first, *servers)}
    leaving = _find_leaving(first, answering, mesh, wish)
    staying = {name: one for name, one in answering.items() if name not in leaving}
    # A node of the cluster goes first, also if the first one that was named leaves.
    staying = dict(sorted(staying.items(), key=lambda pair: not pair[1].is_joined))
    for name, why in silent.items():
        if name not in answering and name not in leaving:
            remedy = f"start it, or take it out by `osvc-ha replace-node {name} SERVER` or `osvc-ha remove-node {name}`"
            raise UnsafePlan(f"{name}: is a node of this cluster, and does not answer ({why}); {remedy}")
    if len(staying) < LEAST_VOTES and (any(leaving.values()) or not first.is_joined):
        remedy = "add a server first, or use `osvc-ha replace-node`" if leaving else "name more servers"
        raise UnsafePlan(f"a cluster of {len(staying)} would stop with the loss of one node, so it needs {LEAST_VOTES}; {remedy}")
    plan = Plan(wish, staying, leaving, mesh, *_choose_way(mesh, wish))
    for server in staying.values():
        for obstacle in _find_obstacles(server, plan):
            raise ConfigError(f"{server.destination}: {obstacle}")
    return plan


def describe_plan(plan: Plan) -> list[str]:
    """Return one line for each change. There is none for what is only checked."""
    new = (server for server in plan.staying.values() if not server.is_joined)
    lines = [f"{server.destination} ({SYSTEMS[server.system].title}) becomes the node {server.name}" for server in new]
    receivers: dict[str, list[str]] = {}
    for name, server in plan.staying.items():
        if software := describe_needs(server, plan.find_needs(name), plan.wish.version):
            receivers.setdefault(", ".join(software), []).append(name)
    lines += [f"to install on {', '.join(names)}: {software}" for software, names in receivers.items()]
    if not plan.first.is_joined:
        lines.append(f"{', '.join(plan.staying)} become a cluster")
    else:
        lines += [f"{name} joins the cluster, and gets its services and data" for name in plan.joining]
    for name, answer in plan.leaving.items():
        how = "hands its services over, and leaves the cluster" if answer else "is taken out of the cluster. What only it has is lost"
        lines.append(f"{name} {how}. Its keys no longer open anything")
    if plan.mesh is None or plan.mesh.stage is not Stage.CLOSED:
        way = (
            f"the VPN of {plan.vpn}" if plan.vpn else f"a WireGuard mesh, which needs UDP port {plan.port} open in the providers' firewalls"
        )
        lines.append(f"all traffic between the nodes takes {way}")
    return lines


def _find_first(servers: Sequence[Survey]) -> Survey:
    joined = [one for one in servers if one.is_joined]
    for server in joined:
        if server.cluster_id != joined[0].cluster_id:
            theirs = f"belongs to another cluster than {joined[0].destination}, with the nodes {' '.join(server.members)}"
            raise UnsafePlan(f"{server.destination}: {theirs}; name another server, or reinstall this one")
    # A node that was taken out while it was down still has the config from before.
    for server in joined:
        if 2 * sum(server.name in other.members for other in joined) <= len(joined):
            why = f"has this cluster's data, and {server.name} is none of its nodes. Its data may be stale"
            raise UnsafePlan(f"{server.destination}: {why}; reinstall the server, or give it its former host name")
    return (*joined, *servers)[0]


def _refuse_twins(servers: Sequence[Survey]) -> None:
    """Servers from one image or snapshot may share any of these."""
    for one, other in combinations(servers, 2):
        shared = {
            f"host name {one.name}": (one.name == other.name, RENAME),
            "machine id": (bool(one.machine_id) and one.machine_id == other.machine_id, NEW_MACHINE_ID),
            "ssh host key": (bool({*one.host_keys} & {*other.host_keys}), NEW_HOST_KEYS),
        }
        remedies = {what: remedy for what, (is_shared, remedy) in shared.items() if is_shared}
        newer = one if other.is_joined else other
        if remedies:
            said = f"{one.destination} and {other.destination} have the same {' and '.join(remedies)}"
            raise ConfigError(f"{said}; unless they are one server, run on {newer.destination}: {'; '.join(remedies.values())}")


def _find_leaving(first: Survey, answering: Mapping[str, Survey], mesh: Mesh | None, wish: Wish) -> dict[str, Survey | None]:
    known = {*first.members, *(mesh.members if mesh else ())}
    leaving = {}
    for name in wish.leaving:
        server = answering.get(name)
        if name not in known and name not in (mesh.former if mesh else ()):
            raise ConfigError(f"{name}: is no node of this cluster, which has {' '.join(first.members)}")
        # A new server with the name of the lost one takes its place as it is.
        is_reborn = server is not None and server.destination == wish.successor
        if name in known and not is_reborn:
            leaving[name] = server
    return leaving


def _choose_way(mesh: Mesh | None, wish: Wish) -> tuple[int, str]:
    """Return the port and the VPN. Until a mesh carries anything, a person may still choose another way."""
    port = wish.port or (mesh.port if mesh else PORT)
    vpn = wish.vpn or (mesh.vpn if mesh and not wish.port else "")
    if mesh and mesh.stage is not Stage.TRYING and (port, vpn) != (mesh.port, mesh.vpn):
        present = f"the VPN of {mesh.vpn}" if mesh.vpn else f"a mesh on port {mesh.port}"
        raise ConfigError(f"--port and --vpn: this cluster has {present}, which cannot change while it serves; leave the option out")
    return port, vpn


def _find_obstacles(server: Survey, plan: Plan) -> Iterator[str]:
    first = plan.first
    if server.system not in SYSTEMS or not server.has_systemd:
        systems = ", ".join(system.title for system in SYSTEMS.values())
        yield f"has {server.system or 'an unknown system'}{'' if server.has_systemd else ' without systemd'}; install one of {systems}"
    if server.agent == "2.1":
        yield "has agent 2.1, and this command is for agent 3; see docs/upgrade.md, or the way by hand in docs/start.md"
    if server.architecture != first.architecture:
        why = "so they cannot run the same images"
        yield f"is {server.architecture}, and {first.destination} is {first.architecture}, {why}; name servers of one kind"
    if not server.is_joined and (newer := _find_newer_etcd(server, plan)):
        why = "whose etcd admits no older member, and PostgreSQL needs etcd"
        yield f"has {SYSTEMS[server.system].title}, and {newer.destination} has {SYSTEMS[newer.system].title}, {why}; install that one"
    if not NODE_NAME.fullmatch(server.name):
        yield f"has the host name {server.name!r}, which cannot be a node's; run there: {RENAME}"
    if _rank_version(server.version) > _rank_version(plan.wish.version):
        yield f"has osvc_ha {server.version}, which is newer than this machine's {plan.wish.version}; upgrade it here"
    for port in AGENT_PORTS:
        if (program := server.listeners.get(f"tcp/{port}")) not in (None, "om"):
            yield f"has {program or 'a program'} on TCP port {port}, which the agent needs; give that program another port"
    is_ours = server.mesh is not None and server.mesh.port == plan.port
    if not plan.vpn and not is_ours and f"udp/{plan.port}" in server.listeners:
        yield f"has {server.listeners[f'udp/{plan.port}'] or 'a program'} on UDP port {plan.port}; give the mesh another one by --port"


def _find_newer_etcd(server: Survey, plan: Plan) -> Survey | None:
    """An etcd has the version of its oldest member, and may begin on any node of a new cluster."""
    known = [one for one in plan.staying.values() if one.system in SYSTEMS and (one.is_joined or not plan.first.is_joined)]
    choose = min if plan.first.is_joined else max
    other = choose(known, key=lambda one: SYSTEMS[one.system].etcd, default=server)
    return other if SYSTEMS[other.system].etcd > SYSTEMS[server.system].etcd else None


def _rank_version(version: str) -> list[int]:
    return [int(part) for part in version.partition("+")[0].split(".") if part.isdecimal()]


def merge_warnings(warnings: Iterable[tuple[str, str]]) -> list[str]:
    """Return one line for each text, with all nodes that have it. warnings: pairs of a node and a text."""
    nodes: dict[str, list[str]] = {}
    for node, text in warnings:
        nodes.setdefault(text, []).append(node)
    return [f"! {', '.join(sorted(names))}: {text}" for text, names in nodes.items()]
