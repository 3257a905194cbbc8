"""The text of the file. Pure.

Each entry is one line of JSON, which is YAML, too: every text stands in quotes, so no word becomes a number or a date. Traefik reads the
file as a Go template first, so ``{{`` may stand nowhere. One key that the running version does not know freezes all files of the provider.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import fields
from typing import Any, Dict, Set, Tuple

from osvc_ha.planner.values import joined

from .parts import Route, Settings, Version
from .rules import hosts_in

MARK = "# osvc_ha: the way to the services on other nodes"
HEAD = f"{MARK}. It writes the whole file, so changes are lost.\n# for Traefik {{}}, by {{}}\n"
BY_HAND = "hand"
HEADER = "X-Osvc-Hop"
LOADED = re.compile(r"osvc-file-([0-9a-f]{16})")
SIGN = "osvc-file-"
NOBODY, ALIVE = "osvc-nobody", "osvc-alive"
# Answers 418, which no program behind Traefik does: the request has reached nobody, and may go to another node.
NOT_HERE, TEAPOT = "noop@internal", 418
HIGHEST = 1_000_000
# Above the catch-all router that many people have, which has 1.
LOWEST = 2
# A longer body is not kept for a second node.
LARGEST_TWICE = 2 * 1024 * 1024
# A silent node fails its check within 1.5 s. The third try of a request begins later, so it goes to another node.
CHECK_EVERY, DIAL = "500ms", "800ms"
PLACED = ("nodes", "absent", "leaving")

# What Traefik can do from which version on.
MATCHERS_OF_3 = (3, 0)
REWRITES_STATUS = (3, 4)
# 3.7.0 has it, too, but until 3.7.5 it answers 413 to every body that is too long for a second try.
RETRIES_STATUS = (3, 7, 6)

Entry = Mapping[str, Any]
Entries = Dict[str, Entry]


def render(
    local: str, settings: Settings, addresses: Mapping[str, str], routes: Sequence[Route], version: Version, service: str = ""
) -> str:
    """The whole file for this node. service: whose resource writes it, "" by hand."""
    file = _File(local, settings, addresses, version)
    http = [route for route in routes if not route.tcp]
    contested = _contested(http)
    for route in http:
        file.add(route, (route.path, route.name) in contested)
    file.add_search()
    body = "".join((*file.lines(), *_tcp_lines([route for route in routes if route.tcp])))
    sign = _line(f"{SIGN}{hashlib.sha256(body.encode()).hexdigest()[:16]}", {"headers": {"customRequestHeaders": {HEADER: local}}})
    return HEAD.format(dotted(version), service or BY_HAND) + body.replace("  middlewares:\n", f"  middlewares:\n{sign}", 1)


def dotted(version: Version) -> str:
    """As people write it."""
    return ".".join(map(str, version))


def digest_of(text: str) -> str:
    """What names exactly this file, also in the answers of Traefik's API; "" for a text that is none of ours."""
    found = LOADED.search(text)
    return found.group(1) if found else ""


class _File:
    """Collects the entries. Services and middlewares that several routes need are there once."""

    def __init__(self, local: str, settings: Settings, addresses: Mapping[str, str], version: Version) -> None:
        self._local, self._settings, self._addresses, self._version = local, settings, addresses, version
        self._remarks: Dict[str, str] = {}
        self._marked = f"{'HeaderRegexp' if version >= MATCHERS_OF_3 else 'HeadersRegexp'}(`{HEADER}`, `.`)"
        # Where nothing turns 418 into 503, the node that does not have the service does it.
        self._refusal = NOT_HERE if version >= REWRITES_STATUS else NOBODY
        unknown = {"rule": self._marked, "priority": LOWEST, "service": self._refusal}
        self.routers: Entries = {ALIVE: self._alive(), "osvc-unknown": unknown}
        self.middlewares: Entries = dict(self._common())
        self.services: Entries = {NOBODY: {"loadBalancer": {"servers": []}}}
        self.transports: Entries = {"osvc": self._transport({"disableHTTP2": True})}

    def add(self, route: Route, contested: bool) -> None:
        """Everything that one route needs. contested: might another service here answer in its place?"""
        name, common = _name(route), _options(route)
        self._remarks[name] = _remark(route)
        guards = dict(map(_allow_list, route.allow))
        self.middlewares.update(guards)
        if route.url:
            service = NOBODY if route.absent else self._server(route)
            self.routers[name] = {"rule": route.rule, **common, "middlewares": [*guards, *route.steps], "service": service}
            return
        common["priority"] = below(route.priority)
        steps = (*guards, *self._tries(route), self._mark(name, route))
        way = self._way(route.nodes, route.sticky, route.grpc, route.sni)
        self.routers[name] = {"rule": f"({route.rule}) && !{self._marked}", **common, "middlewares": list(steps), "service": way}
        if route.leaving:
            # Traefik hears of a container's end only afterwards, and answers 502 until then. 0 would mean the length of the rule.
            self.routers[name] = {**self.routers[name], "priority": (route.ceiling or route.priority) + 1 or 1}
        if contested:
            # Above that other service, for osvc-unknown is below it. Each router makes Traefik slower to load the file.
            self.routers[f"{name}:hop"] = {"rule": f"({route.rule}) && {self._marked}", **common, "service": self._refusal}

    def add_search(self) -> None:
        """The way to containers that only their own node knows: one node is asked after the other, until one has it."""
        nodes = sorted(self._addresses, reverse=True)
        if not self._settings.search or not nodes or self._version < RETRIES_STATUS:
            return
        errors = {"status": [str(TEAPOT)], "maxRequestBodyBytes": LARGEST_TWICE}
        way = self._way(nodes[:1])
        for node in nodes[1:]:
            failover = {"service": self._way([node]), "fallback": way, "errors": errors, "healthCheck": {}}
            way = f"osvc-find-{node}"
            self.services[way] = {"failover": failover}
        rule = f"HostRegexp(`^[^.]+\\.{re.escape(self._settings.search)}$`)"
        steps = ["osvc-status", "osvc-hop"]
        self.routers["osvc-find"] = {"rule": f"{rule} && !{self._marked}", "priority": LOWEST, "middlewares": steps, "service": way}

    def lines(self) -> Iterator[str]:
        """The part of the file for HTTP."""
        parts = {
            "routers": self.routers,
            "middlewares": self.middlewares,
            "services": self.services,
            "serversTransports": self.transports,
        }
        return _section("http", parts, self._remarks)

    def _alive(self) -> Entry:
        """What the other nodes ask for twice a second."""
        rule = f"Host(`{self._settings.hop}`)"
        entry: Dict[str, Any] = {"rule": rule, "priority": HIGHEST, "entryPoints": [self._settings.entry_point], "service": NOT_HERE}
        if self._settings.tls:
            entry["tls"] = {}
        if self._version < MATCHERS_OF_3:
            entry["middlewares"] = [ALIVE]
        return entry

    def _common(self) -> Iterator[Tuple[str, Entry]]:
        yield "osvc-hop", {"headers": {"customRequestHeaders": {HEADER: self._local}}}
        if self._version >= RETRIES_STATUS:
            yield "osvc-again", {"retry": {"attempts": 3, "status": [str(TEAPOT)], "retryNonIdempotentMethod": True}}
        yield "osvc-redial", {"retry": {"attempts": 3}}
        if self._version >= REWRITES_STATUS:
            rewrites = {"status": [str(TEAPOT)], "statusRewrites": {str(TEAPOT): 503}, "service": NOBODY, "query": "/"}
            yield "osvc-status", {"errors": rewrites}
        if self._version < MATCHERS_OF_3:
            # Version 2 takes no 418 for health, but a redirection, if it does not follow it.
            yield ALIVE, {"redirectRegex": {"regex": ".*", "replacement": f"https://{self._settings.hop}/"}}

    def _tries(self, route: Route) -> Tuple[str, ...]:
        # To send a request twice Traefik first reads its whole body, and a stream of gRPC waits for answers before it ends.
        again = "osvc-again" if self._version >= RETRIES_STATUS and not route.grpc else "osvc-redial"
        return ("osvc-status", again) if self._version >= REWRITES_STATUS else (again,)

    def _mark(self, name: str, route: Route) -> str:
        if not route.host:
            return "osvc-hop"
        self.middlewares[name] = {"headers": {"customRequestHeaders": {"Host": route.host, HEADER: self._local}}}
        return name

    def _server(self, route: Route) -> str:
        name = f"osvc-to-{route.url.rpartition('/')[2]}"
        self.services[name] = {"loadBalancer": {"servers": [{"url": route.url}]}}
        return name

    def _way(self, wanted: Iterable[str], sticky: bool = False, grpc: bool = False, sni: str = "") -> str:
        """The service for these nodes. A node is checked, not each service: a thousand checks would make Traefik late for all."""
        nodes = [node for node in wanted if node in self._addresses]
        kind = f"{'-grpc' if grpc else ''}{f'-{_short(sni)}' if sni else ''}"
        names = [f"osvc-at-{node}{kind}" for node in nodes]
        for node, name in zip(nodes, names):
            if name not in self.services:
                self.services[name] = self._node(node, grpc, sni)
        if len(nodes) < 2:
            return names[0] if names else NOBODY
        way = f"osvc-at-{'+'.join(nodes)}{kind}{'-sticky' if sticky else ''}"
        if way not in self.services:
            weighted: Dict[str, Any] = {"services": [{"name": name} for name in names], **({} if sni else {"healthCheck": {}})}
            if sticky:
                weighted["sticky"] = {"cookie": {"name": "osvc_node", "httpOnly": True, "secure": self._settings.tls}}
            self.services[way] = {"weighted": weighted}
        return way

    def _node(self, node: str, grpc: bool, sni: str) -> Entry:
        scheme = "https" if self._settings.tls else "h2c" if grpc else "http"
        transport = f"osvc{'-grpc' if grpc else ''}{f'-{_short(sni)}' if sni else ''}"
        if transport not in self.transports:
            # A connection of HTTP/2 whose other end has gone silent stays in use until a ping finds that out.
            timeouts = {"dialTimeout": DIAL, "readIdleTimeout": "1s", "pingTimeout": "1s"}
            self.transports[transport] = self._transport({"forwardingTimeouts": timeouts} if grpc else {"disableHTTP2": True}, sni)
        check: Dict[str, Any] = {"path": "/", "hostname": self._settings.hop, "interval": CHECK_EVERY, "timeout": "1s"}
        check.update({"status": TEAPOT} if self._version >= MATCHERS_OF_3 else {"followRedirects": False})
        return {
            "loadBalancer": {
                "servers": [{"url": f"{scheme}://{joined(self._addresses[node], self._settings.port)}"}],
                "serversTransport": transport,
                # Under another server name the check would be refused.
                **({} if sni else {"healthCheck": check}),
            }
        }

    def _transport(self, more: Entry, sni: str = "") -> Entry:
        entry: Dict[str, Any] = {"forwardingTimeouts": {"dialTimeout": DIAL}, **more}
        if self._settings.tls:
            entry["serverName"] = sni or self._settings.hop
        if self._settings.ca:
            entry["rootCAs"] = [self._settings.ca]
        return entry


def _tcp_lines(routes: Sequence[Route]) -> Iterator[str]:
    """The part of the file for TCP. It leads only to this node's HAProxy: a connection could carry no mark against loops."""
    routers: Entries = {}
    middlewares: Entries = {}
    services: Entries = {}
    for route in routes:
        name = _name(route)
        guards = dict(map(_allow_list, route.allow))
        middlewares.update(guards)
        routers[name] = {"rule": route.rule, **_options(route), "middlewares": [*guards, *route.steps], "service": name}
        header = {"proxyProtocol": {"version": 2}} if route.proxy else {}
        services[name] = {"loadBalancer": {"servers": [{"address": route.url}], **header}}
    parts = {"routers": routers, "middlewares": middlewares, "services": services}
    return _section("tcp", parts, {_name(route): _remark(route) for route in routes})


def _section(protocol: str, parts: Mapping[str, Entries], remarks: Mapping[str, str]) -> Iterator[str]:
    """Traefik refuses a title with nothing below it."""
    yield f"{protocol}:\n" if parts["routers"] else ""
    for title, entries in parts.items():
        yield f"  {title}:\n" if entries else ""
        for name, entry in entries.items():
            yield remarks.get(name, "") if title == "routers" else ""
            yield _line(name, entry)


def _name(route: Route) -> str:
    return f"osvc-{route.path.replace('/svc/', '_').replace('/', ':')}_{route.name}"


def _options(route: Route) -> Dict[str, Any]:
    """What the router takes over from the labels."""
    found: Dict[str, Any] = {"priority": route.priority}
    found.update({"entryPoints": list(route.entry_points)} if route.entry_points else {})
    found.update({"tls": route.tls} if route.tls is not None else {})
    return found


def _allow_list(addresses: str) -> Tuple[str, Entry]:
    return f"osvc-allow-{_short(addresses)}", {"ipAllowList": {"sourceRange": addresses.split(",")}}


def _contested(routes: Sequence[Route]) -> Set[Tuple[str, str]]:
    """Path and name of the routes that share a host with another one, or of all when one is for any host."""
    hosts = {(route.path, route.name): set(hosts_in(route.rule)) for route in routes}
    if len(routes) > 1 and not all(hosts.values()):
        return set(hosts)
    seen = Counter(host for names in hosts.values() for host in names)
    return {key for key, names in hosts.items() if any(seen[host] > 1 for host in names)}


def below(priority: int) -> int:
    """Just below the router of the instance here. 0 would mean the length of the rule."""
    return priority - 1 or -1


def _short(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def _line(name: str, entry: Entry) -> str:
    return f'    "{name}": {_json(entry)}\n'


def _remark(route: Route) -> str:
    """The route as a comment, for ``reading``; without what is as usual, and without the placement, which changes."""
    told = {one.name: value for one in fields(Route) if (value := getattr(route, one.name)) != one.default and one.name not in PLACED}
    return f"    # {_json(told)}\n"


def _json(value: Any) -> str:
    # Between two braces of JSON there is a quote, so two together stand in a text.
    return json.dumps(value, ensure_ascii=False).replace("{{", "{\\u007b")
