"""The rules of a project's network, for nftables and iptables. Pure.

All members are on one bridge, because the agents give a container one interface. These rules part them into Compose's networks.
No rule depends on where a container runs, so a move changes none.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import ip_network

from osvc_ha.cluster.neighbours import ALIASES
from osvc_ha.cluster.networks import EVERYWHERE, MOST_NODES, NODE, ONE, PORT, Member, Table

from . import Actual, Closing, Desired, neighbours, visitors
from .servers import assign_resolvers
from .visitors import BRIDGES, PROXY_PORT

FAMILIES = ("bridge", "inet")
# An empty chain in each table has this name, and then the checksum of the rules.
VERSION = "version_"


def find_relay_port(node: str, desired: Desired) -> int:
    """Return the port at which each other node passes packets on to this one. It is the same for all projects."""
    return PORT + 1 + desired.nodes.index(node)


def list_accepted(desired: Desired) -> tuple[str, ...]:
    """Return what has to pass the table `filter` of Docker and ufw, as iptables lists it. No other table can overrule that one."""
    bridge = desired.config.bridge
    mark = f"-m comment --comment {bridge} -j ACCEPT"
    translated = "-m conntrack --ctstate DNAT"
    members = sorted({port for store in desired.hosts for port in store.ports})
    return (
        f"INPUT -i {bridge} {translated} --ctorigdstport 53 {mark}",
        # A driver reaches the members on other nodes through FORWARD, and the one on its own node here.
        *(f"INPUT -i {bridge} -p tcp -m tcp --dport {port} {mark}" for port in members),
        f"INPUT -p tcp -m tcp --dport {PROXY_PORT} {translated} {mark}",
        # Docker accepts its own published ports here, so the user's rules in DOCKER-USER come first, as under Compose.
        f"DOCKER -o {bridge} {translated} {mark}",
        # Docker parts its bridges, and our proxy takes no UDP.
        *(f"DOCKER-USER -i {name}+ -o {bridge} -p udp {translated} {mark}" for name in BRIDGES),
        f"DOCKER-USER {translated} --ctorigdst {ALIASES} {mark}",
        f"DOCKER-USER -p udp -m udp --dport {PORT} {translated} {mark}",
    )


def render_closing(table: Table, addresses: Mapping[str, str], desired: Desired, versions: Iterable[int]) -> Closing:
    """Return the rules that keep other machines from the tunnels and the subnet. They outlast a flush of nftables: machine/chains.py."""
    bridge = desired.config.bridge
    tunnels = f"-p udp -m udp --dport {PORT}:{PORT + MOST_NODES}"
    to_node = f"{tunnels} -m addrtype --dst-type LOCAL"
    networks = [ip_network(address) for _, address in sorted(addresses.items())]
    found = {}
    for version in versions:
        nodes = [network for network in networks if network.version == version]
        found[version, "PREROUTING"] = [
            "-i lo -j RETURN",
            *([f"-d {table.resolver}/32 ! -i {bridge} -j DROP"] if version == 4 else []),
            # A sender outside of the VPN may write a node's address into its packets.
            f"{to_node} -m rpfilter --invert -j DROP",
            *(f"-s {node} -j RETURN" for node in nodes),
            f"{to_node} -j DROP",
            # A container's packet would arrive with the address of its node.
            *(f"-d {node} {tunnels} -j DROP" for node in nodes),
        ]
        # A neighbour on the provider's network may have a route to a container, or to the address of a store.
        found[version, "FORWARD"] = [f"! -i {bridge} -o {bridge} -m conntrack ! --ctstate DNAT -j DROP"]
    return found


def render_removal(bridge: str) -> str:
    """Return the commands that remove the tables, if they exist."""
    return "".join(f"table {family} {bridge}\ndelete table {family} {bridge}\n" for family in FAMILIES)


def render_rules(table: Table, actual: Actual, desired: Desired) -> tuple[str, str]:
    """Return the checksum of the rules, and the commands that replace them in one transaction."""
    rules = _Rules(table, actual, desired)
    bridge = desired.config.bridge
    tables = {"bridge": rules.list_bridged(), "inet": rules.list_routed()}
    checksum = hashlib.sha256(repr(tables).encode()).hexdigest()[:16]
    lines = []
    for family, chains in tables.items():
        lines.append(f"table {family} {bridge} {{")
        for name, chain in {**chains, VERSION + checksum: []}.items():
            lines += (f"  chain {name} {{", *(f"    {rule}" for rule in chain if "{  }" not in rule), "  }")
        lines.append("}")
    return checksum, render_removal(bridge) + "\n".join((*lines, ""))


def _spell_set(elements: Iterable[object]) -> str:
    """A rule with an empty set is left out."""
    return f"{{ {', '.join(sorted({*map(str, elements)}))} }}"


def _hook(kind: str, hook: str, priority: int) -> str:
    return f"type {kind} hook {hook} priority {priority};"


class _Rules:
    def __init__(self, table: Table, actual: Actual, desired: Desired) -> None:
        addresses = actual.addresses
        self._table = table
        self._actual = actual
        self._desired = desired
        self._bridge = desired.config.bridge
        self._ip = "ip6" if ":" in addresses[desired.local] else "ip"
        self._addresses = {node: address for node, address in addresses.items() if (":" in address) == (self._ip == "ip6")}
        self._nodes = _spell_set(self._addresses.values())
        self._members = list(table.members.values())
        models = {member.reach: member for member in self._members if member.kind in (ONE, EVERYWHERE)}
        self._one_offs = {
            reach: [address for node in table.nodes for address in table.list_one_off_addresses(member, node)]
            for reach, member in models.items()
        }

    def _spell(self, members: Iterable[Member], *more: str) -> str:
        """The one-off containers of a member have its rights."""
        table = self._table
        addresses = list(more)
        for member in members:
            addresses += (table.find_address(member, node) for node in table.nodes)
            addresses += self._one_offs.get(member.reach, ()) if member.kind in (ONE, EVERYWHERE) else ()
        return _spell_set(addresses)

    def _list_peers(self, *networks: str) -> list[Member]:
        return [member for member in self._members if member.networks.keys() & {*networks}]

    def _spell_callers(self, network: str) -> str:
        return self._spell(member for member in self._list_peers(network) if member.kind in (ONE, EVERYWHERE))

    def _list_reach(self) -> list[str]:
        """The nodes reach each container and each container reaches them, as under Compose."""
        table = self._table
        gateways = [table.find_gateway(node) for node in table.nodes]
        networks = sorted({network for member in self._members for network in member.networks})
        # A broadcast cannot be kept from single members.
        central = (member for member in self._members if len(self._list_peers(*member.networks)) == len(self._members))
        return [
            f"ip saddr {self._spell(central, *gateways, table.resolver)} accept",
            f"ip daddr {_spell_set(gateways)} accept",
            *(f"ip saddr {peers} ip daddr {peers} accept" for peers in (self._spell(self._list_peers(network)) for network in networks)),
            "drop",
        ]

    def list_bridged(self) -> dict[str, list[str]]:
        """Return the chains for what passes the bridge."""
        subnet = self._table.subnet
        resolver = self._table.resolver
        return {
            "reach": self._list_reach(),
            "forward": [
                _hook("filter", "forward", 0),
                # Each node has this address.
                f"arp daddr ip {resolver} drop",
                f"arp saddr ip {resolver} drop",
                f"ip saddr {subnet} ip daddr {{ {subnet}, 224.0.0.0/4, 255.255.255.255 }} goto reach",
            ],
        }

    def list_routed(self) -> dict[str, list[str]]:
        """Return the chains for what enters, leaves or passes the node."""
        ip = self._ip
        nodes = self._nodes
        bridge = self._bridge
        table = self._table
        names = list(self._list_questions())
        desired = self._desired
        to_neighbours = list(neighbours.list_translating_rules(desired, self._spell_callers))
        arriving = list(visitors.list_arriving_rules(table, desired))
        own = [*visitors.list_own_rules(table, desired), *neighbours.list_own_rules(table, desired)]
        return {
            "reach": self._list_reach(),
            "enter": [
                _hook("filter", "prerouting", -150),
                f"ip daddr {table.resolver} ct state new iifname {bridge} meta l4proto {{ tcp, udp }} th dport != 53 drop",
                f'ip saddr {table.subnet} iifname != {{ {bridge}, "lo" }} ct state new drop',
                *self._list_closed(),
                *neighbours.list_passing_rules(table, desired, self._spell_callers),
                *visitors.list_return_rules(table, desired),
                *(visitors.list_ipv6_rules(table, desired) if 6 in self._actual.versions else ()),
            ],
            "translate": [_hook("nat", "prerouting", -110), *names, *self._list_fixed(), *self._list_relays(), *to_neighbours],
            # After Docker's own, so that a container of Compose keeps its port for as long as it runs.
            "publish": [_hook("nat", "prerouting", -90), *arriving, *self._list_hosts()],
            "own": [_hook("nat", "output", -90), *self._list_own_questions(), *own],
            "forward": [
                _hook("filter", "forward", -10),
                f"iifname {bridge} oifname {bridge} ip saddr {table.subnet} ip daddr {table.subnet} goto reach",
                "ct state established,related accept",
                *neighbours.list_forwarding_rules(desired),
                *self._list_shut_in(),
            ],
            "leave": [
                _hook("nat", "postrouting", 90),
                *visitors.list_source_rules(table, desired),
                # The answer has to come back through this node.
                neighbours.spell_source_rule(table),
                f"ct status dnat ct original ip daddr {_spell_set(at for one in self._members for at in one.fixed.values())} "
                f"ip daddr {table.subnet} masquerade",
                f"ct status dnat {ip} daddr {nodes} udp dport {PORT} masquerade",
            ],
        }

    def _spell_question(self, port: int) -> str:
        resolver = self._table.resolver
        return f"ip daddr {resolver} meta l4proto {{ tcp, udp }} th dport 53 dnat ip to {resolver}:{port}"

    def _list_questions(self) -> Iterator[str]:
        for port, (_, clients) in assign_resolvers(self._table).items():
            yield f"ip saddr {self._spell(clients)} {self._spell_question(port)}"

    def _list_own_questions(self) -> Iterator[str]:
        for port, (_, clients) in assign_resolvers(self._table).items():
            if any(client.kind == NODE for client in clients):
                yield self._spell_question(port)

    def _list_fixed(self) -> Iterator[str]:
        for member in self._members:
            for network, address in member.fixed.items():
                target = self._table.find_address(member, self._desired.local)
                yield f"iifname {self._bridge} ip saddr {self._spell(self._list_peers(network))} ip daddr {address} dnat ip to {target}"

    def _list_relays(self) -> Iterator[str]:
        for node, address in sorted(self._addresses.items()):
            target = f"[{address}]" if ":" in address else address
            if node != self._desired.local:
                port = find_relay_port(node, self._desired)
                yield f"{self._ip} saddr {self._nodes} fib daddr type local udp dport {port} dnat {self._ip} to {target}:{PORT}"

    def _list_hosts(self) -> Iterator[str]:
        """A container calls the gateway of its own node, where the published ports are. All else is on the node that it has come from."""
        table = self._table
        local = self._desired.local
        engine = self._actual.engine_address
        called = _spell_set(filter(None, (table.find_gateway(local), engine)))
        for member in (member for member in self._members if member.host in table.nodes):
            target = engine if member.host == local else table.find_gateway(member.host)
            if target:
                yield f"iifname {self._bridge} ip saddr {self._spell([member])} ip daddr {called} dnat ip to {target}"

    def _spell_members_of(self, store: str) -> str:
        return f"{self._ip} daddr {self._nodes} tcp dport {_spell_set(self._desired.closed[store].ports)}"

    def _list_closed(self) -> Iterator[str]:
        """A store's own firewall knows only the bridge."""
        for store in self._desired.closed if self._ip == "ip" else ():
            peers = self._list_peers(*self._table.members[store].networks)
            yield f"iifname {self._bridge} {self._spell_members_of(store)} ip saddr != {self._spell(peers, self._table.resolver)} drop"

    def _list_shut_in(self) -> Iterator[str]:
        """MongoDB's drivers connect to the members, which are outside."""
        yield from (f"iifname {self._bridge} {self._spell_members_of(store)} accept" for store in self._desired.closed)
        shut_in = (member for member in self._members if self._table.is_shut_in(member))
        yield f"iifname {self._bridge} oifname != {self._bridge} ip saddr {self._spell(shut_in)} drop"
