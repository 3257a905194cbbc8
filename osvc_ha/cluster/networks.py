"""The networks of a project, which span the nodes: from ``osvc.net.`` in the [env] of its network service. Pure.

A project has one /20. Its first /24 has the containers that run on one node, wherever that is. Each further /24 belongs to one node.
docs/systems/network.md has the labels.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.containers import RESOURCE_PREFIX, arguments, mounts_in, options_in
from osvc_ha.cluster.conventions import locate_hosts
from osvc_ha.cluster.types import Cluster, Object, filled, settings_of
from osvc_ha.planner.errors import ConfigError

PREFIX = "osvc.net."
MEMBER = "member."
# In an application's [env]: its network service, and the services without which it does not work.
JOINS = "osvc.network"
NEEDS = "osvc.needs"
# The kinds of member. ONE: a container that runs on one node. NODE: a program in the network of each node.
ONE = "one"
EVERYWHERE = "everywhere"
STORE = "store"
NODE = "node"
# Kind -> the last numbers of its addresses.
NUMBERS = {ONE: range(2, 255), EVERYWHERE: range(2, 128), STORE: range(128, 192), NODE: range(1, 2)}
# The last numbers of each node's addresses for one-off containers. The engine's own range ends before them.
ONE_OFFS = range(224, 254)
PREFIX_LENGTH = 20
MOST_NODES = 15
# The UDP port of the tunnels. A node passes on what it gets at one of the next MOST_NODES ports.
PORT = 1240
# What a tunnel carries in a VPN with an MTU of 1280. The tunnel reports a smaller one by itself, but a datagram is lost for that.
PEER_MTU = 1230
TCP = "tcp"
UDP = "udp"
NAME = r"\w[\w.-]{0,252}"
BYTE = r"(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)"
NUMBER = r"(?:6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4})"
# The words of a member's label -> their values. The values go into the files of nft, dnsmasq and HAProxy.
WORDS = {
    "kind": "|".join(NUMBERS),
    "number": BYTE,
    "service": NAME,
    "names": rf"{NAME}(,{NAME})*",
    "in": rf"{NAME}(,{NAME})*",
    "fixed": rf"{NAME},{BYTE}(\.{BYTE}){{3}}",
    "port": rf"({TCP}|{UDP}),{NUMBER},{NUMBER}(,[46])?",
    "udp": rf"{NUMBER},{NUMBER}",
    "mac": r"[0-9a-f]{2}(:[0-9a-f]{2}){5}",
    "dns": "own",
    "host": NAME,
}


class Port(NamedTuple):
    """Describes a port that every node forwards. outer: the nodes' port. inner: the container's.

    only: the one version of IP that it is published for, or 0.
    hides_clients: the container sees the node as each caller, so its own node need not know the way back.
    """

    protocol: str
    outer: int
    inner: int
    only: int = 0
    hides_clients: bool = False

    def has_version(self, version: int) -> bool:
        """Is it published for this version of IP?"""
        return self.only in (0, version)


class Member(NamedTuple):
    """Describes what has an address in a project's networks. service: the name of its service.

    names: in all of its networks. networks: each network -> its aliases there. fixed: network -> one more address that leads to it.
    own_dns: it has resolvers of its own for all other names. host: the node whose programs it calls by `host-gateway`.
    """

    kind: str
    number: int
    service: str
    names: tuple[str, ...] = ()
    networks: Mapping[str, tuple[str, ...]] = {}
    fixed: Mapping[str, str] = {}
    ports: tuple[Port, ...] = ()
    mac: str = ""
    own_dns: bool = False
    host: str = ""

    @property
    def reach(self) -> tuple[tuple[str, ...], bool]:
        """All that decides whom it reaches, and which names it knows."""
        return tuple(sorted(self.networks)), self.own_dns

    def list_names(self, network: str) -> tuple[str, ...]:
        """Return its names in one of its networks."""
        return *self.names, *self.networks[network]


class Table(NamedTuple):
    """Describes the networks of a project. nodes: in the order of their /24.

    internal: the networks without a route to the outside. external: those that it shares with each project that names them.
    """

    subnet: IPv4Network
    nodes: tuple[str, ...] = ()
    members: Mapping[str, Member] = {}
    internal: tuple[str, ...] = ()
    external: tuple[str, ...] = ()

    @property
    def networks(self) -> set[str]:
        """The names of all networks that have a member."""
        return {network for member in self.members.values() for network in member.networks}

    @property
    def resolver(self) -> str:
        """The address at which each node answers its own containers' questions for names."""
        return str(self.subnet[1])

    def with_nodes(self, cluster: Cluster) -> Table:
        """Return the table with the nodes that have joined since it was written. No other node's addresses change."""
        return self._replace(nodes=tuple(dict.fromkeys((*self.nodes, *cluster.nodes)))[:MOST_NODES])

    def find_prefix(self, node: str) -> str:
        """Return the first three numbers of a node's addresses."""
        return str(self.subnet[256 * (self.nodes.index(node) + 1)]).rpartition(".")[0]

    def find_gateway(self, node: str) -> str:
        """Return a node's own address."""
        return f"{self.find_prefix(node)}.1"

    def find_gateway_mac(self, node: str) -> str:
        """Return the hardware address of a node's bridge."""
        return f"0a{derive_mac(self.find_gateway(node))[2:]}"

    def is_shut_in(self, member: Member) -> bool:
        """Is a member only in networks without a route to the outside?"""
        return bool(member.networks) and member.networks.keys() <= {*self.internal} and member.kind != NODE

    def find_address(self, member: Member, node: str) -> str:
        """Return the address at which a node's containers reach a member."""
        return str(self.subnet[member.number]) if member.kind == ONE else f"{self.find_prefix(node)}.{member.number}"

    def list_one_off_addresses(self, member: Member, node: str) -> list[str]:
        """Return a node's addresses for one-off containers like a member. The members with the same reach have the same share of them."""
        if member.kind not in (ONE, EVERYWHERE):
            return []
        reaches = sorted({other.reach for other in self.members.values() if other.kind in (ONE, EVERYWHERE)})
        prefix = self.find_prefix(node)
        return [f"{prefix}.{number}" for number in ONE_OFFS[reaches.index(member.reach) :: len(reaches)]]

    def find_member(self, container: Joined, node: str) -> Member | None:
        """Return the member that has a container's address."""
        return next((member for member in self.members.values() if self.find_address(member, node) in container.options["--ip"]), None)

    def list_names(self, networks: Collection[str], node: str) -> Iterator[tuple[str, list[str]]]:
        """Yield each address with its names, for a caller in these networks on this node. As in Docker, NAME.NETWORK is a name too."""
        for member in self.members.values():
            shared = {network: member.list_names(network) for network in networks if network in member.networks}
            if names := list(dict.fromkeys(name for several in shared.values() for name in several)):
                qualified = [f"{name}.{network}" for network, several in shared.items() for name in several]
                yield self.find_address(member, node), names + qualified
                for other in self.nodes if member.kind in (EVERYWHERE, NODE) else ():
                    yield self.find_address(member, other), [f"{name}.{other}" for name in names]

    def find_mac(self, member: Member) -> str:
        """Return the hardware address of a container that runs on one node. It moves along, so no caller has to ask for it again."""
        return member.mac or derive_mac(str(self.subnet[member.number]))


def derive_mac(address: str) -> str:
    """Return the hardware address that each holder of an address has, so that no peer remembers a wrong one."""
    return f"02:42:{IPv4Address(address).packed.hex(':')}"


def name_device(path: str, suffix: str = "") -> str:
    """Return the name of a network service's bridge, or of another one of its interfaces."""
    return f"osvcn{hashlib.sha256(path.encode()).hexdigest()[:8]}{suffix}"


def name_tunnel(path: str, table: Table, node: str) -> str:
    """Return the name of the interface that leads to another node."""
    return name_device(path, f"t{table.nodes.index(node) + 1:x}")


def find_network(service: Object) -> str:
    """Return the path of an application's network service; "" if the application has a network of its own."""
    return beside(service.path, name) if (name := service.env.get(JOINS, "")) else ""


def list_needs(service: Object) -> tuple[str, ...]:
    """Return the paths of the services without which an application does not work."""
    return tuple(beside(service.path, name) for name in service.env.get(NEEDS, "").split())


class Joined(NamedTuple):
    """Describes a container on its project's network. hosts: the file that it has as /etc/hosts. options: of its run_args."""

    name: str
    hosts: str
    options: Mapping[str, list[str]]


def list_joined(service: Object, node: str) -> Iterator[Joined]:
    """Yield the containers of an application that mount a hosts file of ours."""
    for keys in (keys for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and JOINS in service.env):
        with suppress(ValueError):
            options = options_in(arguments(filled(keys.get("run_args", ""), service, node)))
            file = locate_hosts(service.path, keys.get("name", ""))
            if "--ip" in options and any(mount.get("source") == file for mount in mounts_in(options)):
                yield Joined(keys["name"], file, options)


def has_table(service: Object) -> bool:
    """Is this a network service with a subnet?"""
    return bool(service.env.get(f"{PREFIX}subnet"))


def parse_subnet(text: str) -> IPv4Network:
    """Return a project's subnet. ConfigError for any other text."""
    try:
        subnet = IPv4Network(text)
        if subnet.prefixlen == PREFIX_LENGTH and not (subnet.is_loopback or subnet.is_multicast or subnet.is_link_local):
            return subnet
    except ValueError:
        pass
    raise ConfigError(f"{shown(text)} is no IPv4 subnet of {PREFIX_LENGTH} bits; write one such as 172.16.32.0/{PREFIX_LENGTH}")


def read_table(service: Object) -> Table:
    """Return what the labels of a network service say. ConfigError for a wrong label."""
    return _parse_table(tuple(settings_of(service, PREFIX).items()))


# The node process asks for each table at each change of the cluster.
@lru_cache(maxsize=32)
def _parse_table(pairs: tuple[tuple[str, str], ...]) -> Table:
    labels = dict(pairs)
    try:
        subnet = parse_subnet(labels.pop("subnet", ""))
    except ConfigError as error:
        raise ConfigError(f"{PREFIX}subnet: {error}") from None
    nodes, internal, external = (tuple(labels.pop(key, "").split()) for key in ("nodes", "internal", "external"))
    members = {}
    owners = dict[tuple[bool, int], str]()
    for key, text in labels.items():
        if not key.startswith(MEMBER):
            raise ConfigError(f"{PREFIX}{shown(key)}: no such label; there are subnet, nodes, internal, external and {MEMBER}NAME")
        members[key.removeprefix(MEMBER)] = member = _parse_member(PREFIX + shown(key), text)
        if (owner := owners.setdefault((member.kind == ONE, member.number), key)) != key:
            raise ConfigError(f"{PREFIX}{shown(key)} has the number of {PREFIX}{shown(owner)}; give it another one")
    return Table(subnet, nodes, members, internal, external)


def list_tables(cluster: Cluster) -> dict[str, Table]:
    """Return the table of each network service that can be read."""
    found = {}
    for path, service in cluster.objects.items():
        with suppress(ConfigError):
            if has_table(service):
                found[path] = read_table(service)
    return found


def _parse_member(label: str, text: str) -> Member:
    words: dict[str, list[list[str]]] = {}
    for word in text.split():
        name, _, value = word.partition("=")
        if name not in WORDS or not re.fullmatch(WORDS[name], value, re.ASCII):
            raise ConfigError(f"{label}: {shown(word)} cannot be read; docs/systems/network.md has the words")
        words.setdefault(name, []).append(value.split(","))

    def read_one(name: str) -> str:
        return words.get(name, [[""]])[-1][0]

    kind = read_one("kind") or ONE
    number = int(read_one("number") or 0)
    if number not in NUMBERS[kind]:
        raise ConfigError(f"{label}: write number={NUMBERS[kind][0]} to number={NUMBERS[kind][-1]}")
    ports = [Port(protocol, int(outer), int(inner), int("".join(only) or 0)) for protocol, outer, inner, *only in words.get("port", ())]
    ports += (Port(UDP, int(outer), int(inner), hides_clients=True) for outer, inner in words.get("udp", ()))
    return Member(
        kind,
        number,
        read_one("service"),
        tuple(name for names in words.get("names", ()) for name in names),
        {network: tuple(aliases) for network, *aliases in words.get("in", ())},
        {network: "".join(address) for network, *address in words.get("fixed", ())},
        tuple(ports),
        read_one("mac"),
        "dns" in words,
        read_one("host"),
    )


def write_table(table: Table) -> dict[str, str]:
    """Return the labels of a table."""
    labels = {"subnet": str(table.subnet), "nodes": " ".join(table.nodes), "internal": " ".join(table.internal)}
    labels["external"] = " ".join(table.external)
    labels.update({MEMBER + name: " ".join(_list_words(member)) for name, member in table.members.items()})
    return {PREFIX + key: value for key, value in labels.items() if value}


def _list_words(member: Member) -> Iterator[str]:
    if member.kind != ONE:
        yield f"kind={member.kind}"
    yield f"number={member.number} service={member.service}"
    if member.names:
        yield f"names={','.join(member.names)}"
    yield from (f"in={','.join((network, *aliases))}" for network, aliases in member.networks.items())
    yield from (f"fixed={network},{address}" for network, address in member.fixed.items())
    for port in member.ports:
        numbers = f"{port.outer},{port.inner},{port.only}" if port.only else f"{port.outer},{port.inner}"
        yield f"udp={numbers}" if port.hides_clients else f"port={port.protocol},{numbers}"
    if member.mac:
        yield f"mac={member.mac}"
    if member.own_dns:
        yield "dns=own"
    if member.host:
        yield f"host={member.host}"
