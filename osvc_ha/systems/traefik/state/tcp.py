"""The part of the file for TCP: to this node's HAProxy, whole connections to the node that runs a guarded service, and relays. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Dict

from osvc_ha.planner.values import joined

from .detours import relays
from .lines import CHECK_EVERY, Entries, Entry, allow_list, name_of, options_of, remark, section, time_outs
from .parts import Route, Settings, Version
from .rules import any_of

CHECKS_TCP = (3, 6)
PROXY_HEADER: Entry = {"proxyProtocol": {"version": 2}}
# A connection carries no mark. If two outdated files ever lead to each other, this ends the loop before the node's sockets do.
MOST_OF_A_CLIENT = 1000
PASS = "osvc-pass"


def tcp_lines(routes: Sequence[Route], settings: Settings, addresses: Mapping[str, str], version: Version) -> Iterator[str]:
    """Nothing when no route needs it."""
    parts: Dict[str, Entries] = {"routers": {}, "middlewares": {}, "services": {}, "serversTransports": {}}
    for route in routes:
        if route.tcp:
            _add_listener(parts, route)
        elif route.passed:
            _add_pass(parts, route, settings, addresses, version)
    for title, entries in relays(settings, addresses):
        parts[title].update(entries)
    return section("tcp", parts, {name_of(route): remark(route) for route in routes if route.tcp})


def _add_listener(parts: Mapping[str, Entries], route: Route) -> None:
    name, guards = name_of(route), dict(map(allow_list, route.allow))
    parts["middlewares"].update(guards)
    parts["routers"][name] = {"rule": route.rule, **options_of(route), "middlewares": [*guards, *route.steps], "service": name}
    parts["services"][name] = {"loadBalancer": {"servers": [{"address": route.url}], **(PROXY_HEADER if route.proxy else {})}}


def _add_pass(parts: Mapping[str, Entries], route: Route, settings: Settings, addresses: Mapping[str, str], version: Version) -> None:
    entry_point, port = (route.via.name, route.via.port) if route.via else (settings.entry_point, settings.port)
    checks, (dial, answer) = version >= CHECKS_TCP, time_outs(settings.round_trip)
    # With a transport of its own, Traefik ignores the load balancer's proxyProtocol and sends no header.
    balancer: Dict[str, Any] = {"serversTransport": PASS, "healthCheck": {"interval": CHECK_EVERY, "timeout": answer}}
    parts["serversTransports"].update({PASS: {"dialTimeout": dial, **PROXY_HEADER}} if checks else {})
    nodes = {f"{PASS}-{node}:{port}": [{"address": joined(addresses[node], port)}] for node in route.nodes}
    parts["services"].update(
        {name: {"loadBalancer": {"servers": at, **(balancer if checks else PROXY_HEADER)}} for name, at in nodes.items()}
    )
    way = f"{PASS}-{'+'.join(route.nodes)}:{port}"
    if len(nodes) > 1:
        parts["services"][way] = {"weighted": {"services": [{"name": name} for name in nodes], **({"healthCheck": {}} if checks else {})}}
    parts["middlewares"][PASS] = {"inFlightConn": {"amount": MOST_OF_A_CLIENT}}
    rule = any_of("HostSNI", route.passed)
    entry = {"rule": rule, "entryPoints": [entry_point], "tls": {"passthrough": True}, "middlewares": [PASS], "service": way}
    parts["routers"][f"{name_of(route)}:pass"] = entry
