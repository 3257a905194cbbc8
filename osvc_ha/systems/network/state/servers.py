"""The files of the resolvers and of the proxy, which serves the stores' addresses and some callers of published ports. Pure.

A name may mean different containers in different networks, and dnsmasq gives all its clients the same answers. So the members that are in
the same networks share one resolver, and the rules lead each member's questions to that one.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import NamedTuple

from osvc_ha.cluster.neighbours import list_names, render_hosts
from osvc_ha.cluster.networks import STORE, Member, Table
from osvc_ha.systems.network.config import CONF, DOMAINS, HOSTS, PID, PROXY, UDP_PROXY

from . import Desired
from .visitors import has_udp_by_ipv6, render_frontends, render_udp_proxy

# Above the ports of outgoing connections.
PORTS = range(61000, 65000)
RESOLVER = """port={port}
listen-address={address}
bind-interfaces
pid-file={stem}{pid}
no-hosts
addn-hosts={stem}{hosts}
servers-file={stem}{domains}
domain-needed
cache-size=0
dns-forward-max=1000
local-ttl=60
"""
# The ingress ends idle sessions, and keepalives end those of a container that is gone.
PROXY_HEAD = """global
    maxconn 8000
    no strict-limits
    nbthread 1
    uid 65534
    gid 65534

defaults
    mode tcp
    option clitcpka
    timeout connect 5s
    timeout client 24d
    timeout server 24d
"""


class View(NamedTuple):
    """Describes one resolver. forwards: it asks the node's resolvers for all other names."""

    networks: tuple[str, ...]
    forwards: bool


def assign_resolvers(table: Table) -> dict[int, tuple[View, list[Member]]]:
    """Map the port of each resolver to its view and its clients. A view keeps its port while others come and go."""
    clients: dict[View, list[Member]] = {}
    for member in (member for member in table.members.values() if member.kind != STORE):
        clients.setdefault(View(tuple(sorted(member.networks)), not member.own_dns and not table.is_shut_in(member)), []).append(member)
    found: dict[int, tuple[View, list[Member]]] = {}
    for view in sorted(clients):
        first = int.from_bytes(hashlib.sha256(repr(tuple(view)).encode()).digest()[:4], "big")
        ports = (PORTS[(first + step) % len(PORTS)] for step in range(len(PORTS)))
        found[next(port for port in ports if port not in found)] = view, clients[view]
    return found


def render_servers(table: Table, desired: Desired, has_ipv6: bool) -> dict[str, dict[str, str]]:
    """Map each server to its files."""
    found = {f"dns{port}": _render_resolver(port, view, table, desired) for port, (view, _) in assign_resolvers(table).items()}
    sections = "".join(_list_listeners(table, desired)) + render_frontends(table, desired.local, has_ipv6)
    if sections:
        found[PROXY] = {PROXY + CONF: PROXY_HEAD + sections}
    if has_ipv6 and has_udp_by_ipv6(table):
        found[UDP_PROXY] = {UDP_PROXY + CONF: render_udp_proxy(table, desired.local)}
    return found


def _render_resolver(port: int, view: View, table: Table, desired: Desired) -> dict[str, str]:
    stem = f"dns{port}"
    rows = list_names(table, view.networks, desired.local, desired.neighbours)
    settings = RESOLVER.format(port=port, address=table.resolver, stem=desired.config.file(stem), pid=PID, hosts=HOSTS, domains=DOMAINS)
    # No question for such a name leaves the node, but those for the names below it do. `domain-needed` covers the names without a dot.
    dotted = sorted({name for _, names in rows for name in names if "." in name})
    return {
        stem + CONF: settings if view.forwards else f"{settings}no-resolv\n",
        stem + HOSTS: render_hosts(rows),
        stem + DOMAINS: "".join(f"server=/{name}/\nserver=/*.{name}/#\n" for name in dotted),
    }


def _list_listeners(table: Table, desired: Desired) -> Iterator[str]:
    for name, (port, (address, listener)) in desired.stores.items():
        yield f"\nlisten {name}\n"
        yield f"    bind {table.find_address(table.members[name], desired.local)}:{port} namespace {desired.config.network}\n"
        yield f"    server ingress {address}:{listener}\n"
