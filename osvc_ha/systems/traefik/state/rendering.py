"""The text of the file. Pure. One key that the running version does not know freezes all files of the provider."""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import fields, replace
from typing import Any

from osvc_ha.planner import round_trips
from osvc_ha.planner.values import joined

from .middlewares import proof_of
from .parts import EntryPoint, Known, Refusal, Route, Settings, Version
from .rules import any_of, by_pattern, hosts_in

# The lines of the file.
#
# Each entry is one line of JSON, which is YAML, too: every text stands in quotes, so no word becomes a number or a date. Traefik reads the
# file as a Go template first, so ``{{`` may stand nowhere.

PLACED = ("nodes", "absent", "leaving", "here", "passed", "via", "unheard")
# A silent node fails its check within 1.5 s. The third try of a request begins later, so it goes to another node.
CHECK_EVERY = "500ms"

Entry = Mapping[str, Any]
Entries = dict[str, Entry]


def section(protocol: str, parts: Mapping[str, Entries], remarks: Mapping[str, str]) -> Iterator[str]:
    """Traefik refuses a title with nothing below it."""
    yield f"{protocol}:\n" if parts["routers"] else ""
    for title, entries in parts.items():
        yield f"  {title}:\n" if entries else ""
        for name, entry in entries.items():
            yield remarks.get(name, "") if title == "routers" else ""
            yield line(name, entry)


def name_of(route: Route) -> str:
    """Return its router's name in the file."""
    return f"osvc-{route.path.replace('/svc/', '_').replace('/', ':')}_{route.name}"


def options_of(route: Route) -> dict[str, Any]:
    """Return what the router takes over from the labels."""
    found: dict[str, Any] = {"priority": route.priority}
    found.update({"entryPoints": list(route.entry_points)} if route.entry_points else {})
    found.update({"tls": route.tls} if route.tls is not None else {})
    return found


def allow_list(addresses: str) -> tuple[str, Entry]:
    """Return the name and the entry of a middleware that lets in only these networks."""
    return f"osvc-allow-{short(addresses)}", {"ipAllowList": {"sourceRange": addresses.split(",")}}


def short(text: str) -> str:
    """Return what stands for a text in a name."""
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def line(name: str, entry: Entry) -> str:
    """Return one router, middleware, service or transport."""
    return f'    "{name}": {as_json(entry)}\n'


def remark(route: Route) -> str:
    """Return the route as a comment, for ``reading``; without what is as usual, and without the placement, which changes."""
    reported = {
        field.name: value for field in fields(Route) if (value := getattr(route, field.name)) != field.default and field.name not in PLACED
    }
    return f"    # {as_json(reported)}\n"


def as_json(value: Any) -> str:
    """Return a value as JSON, on one line."""
    # Between two braces of JSON there is a quote, so two together stand in a text.
    return json.dumps(value, ensure_ascii=False).replace("{{", "{\\u007b")


def time_outs(round_trip: int) -> tuple[str, str]:
    """Return how long a connection to another node may take, and a check.

    Far apart both cover a lost request, which TCP repeats after 1 s.
    """
    return (f"{1200 + 2 * round_trip}ms", f"{1400 + 5 * round_trip}ms") if round_trip else ("800ms", "1s")


# The way to a node that this one does not reach, through a node that does.
#
# Each node has a server name of its own. A node that gets a connection for that name from another node passes it on unread, straight to
# its owner. So there is one hop at most, and the request is checked and marked as on the direct way. Only the owner answers the check for
# that name, so a detour is used only while it works from end to end.

# From this version on, a TCP service can have a time-out for its connections.
RELAYS = (3, 0)
# The start of the names of the services that lead through another node.
THROUGH = "osvc-by-"
RELAY = "osvc-relay"
# Each is checked twice a second, for each node.
MOST_HELPERS = 2


def name_for(node: str, settings: Settings) -> str:
    """Return a server name that the nodes' wildcard certificate covers. A node's own name may have dots."""
    first, _, domain = settings.hop.partition(".")
    return f"{first}-{short(node)}.{domain}"


def helpers(node: str, addresses: Mapping[str, str]) -> list[str]:
    """Return the nodes through which this one tries to reach that one."""
    return sorted(set(addresses) - {node})[:MOST_HELPERS]


def targets(running: Sequence[str], unheard: Sequence[str], addresses: Mapping[str, str]) -> list[str]:
    """Return the nodes to which a route needs a detour. None when all others run the service: any that could help would serve."""
    return [node for node in (*running, *unheard) if node in addresses] if set(addresses) - set(running) else []


def render_relays(settings: Settings, addresses: Mapping[str, str]) -> Iterator[tuple[str, Entries]]:
    """Yield this node's part for the others: (title, entries) of the file's part for TCP.

    Only nodes may use it, because the owner takes the connection for one of this node's own.
    """
    for node in settings.relay_to:
        name = f"{RELAY}-{node}"
        rule = f"HostSNI(`{name_for(node, settings)}`) && ({any_of('ClientIP', settings.relay_for)})"
        balancer = {"servers": [{"address": joined(addresses[node], settings.port)}], "serversTransport": RELAY}
        yield "routers", {name: {"rule": rule, "entryPoints": [settings.entry_point], "tls": {"passthrough": True}, "service": name}}
        yield "services", {name: {"loadBalancer": balancer}}
        yield "serversTransports", {RELAY: {"dialTimeout": time_outs(settings.round_trip)[0]}}


# The part of the file for TCP: to this node's HAProxy, whole connections to the node that runs a guarded service, and relays.

CHECKS_TCP = (3, 6)
PROXY_HEADER: Entry = {"proxyProtocol": {"version": 2}}
# A connection carries no mark. If two outdated files ever lead to each other, this ends the loop before the node's sockets do.
MOST_OF_A_CLIENT = 1000
PASS = "osvc-pass"


def tcp_lines(routes: Sequence[Route], settings: Settings, addresses: Mapping[str, str], version: Version) -> Iterator[str]:
    """Yield nothing when no route needs it."""
    parts: dict[str, Entries] = {"routers": {}, "middlewares": {}, "services": {}, "serversTransports": {}}
    for route in routes:
        if route.tcp:
            _add_listener(parts, route)
        elif route.passed:
            _add_pass(parts, route, settings, addresses, version)
    for title, entries in render_relays(settings, addresses):
        parts[title].update(entries)
    return section("tcp", parts, {name_of(route): remark(route) for route in routes if route.tcp})


def _add_listener(parts: Mapping[str, Entries], route: Route) -> None:
    name = name_of(route)
    guards = dict(map(allow_list, route.allow))
    parts["middlewares"].update(guards)
    parts["routers"][name] = {"rule": route.rule, **options_of(route), "middlewares": [*guards, *route.steps], "service": name}
    parts["services"][name] = {"loadBalancer": {"servers": [{"address": route.url}], **(PROXY_HEADER if route.proxy else {})}}


def _add_pass(parts: Mapping[str, Entries], route: Route, settings: Settings, addresses: Mapping[str, str], version: Version) -> None:
    entry_point, port = (route.via.name, route.via.port) if route.via else (settings.entry_point, settings.port)
    checks = version >= CHECKS_TCP
    (dial, answer) = time_outs(settings.round_trip)
    # With a transport of its own, Traefik ignores the load balancer's proxyProtocol and sends no header.
    balancer: dict[str, Any] = {"serversTransport": PASS, "healthCheck": {"interval": CHECK_EVERY, "timeout": answer}}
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


MARK = "# osvc_ha: the way to the services on other nodes"
HEAD = f"{MARK}. It writes the whole file, so changes are lost.\n# for Traefik {{}}, by {{}}\n"
BY_HAND = "hand"
KNOWN = "# from its API: "
HEADER = "X-Osvc-Hop"
LOADED = re.compile(r"osvc-file-([0-9a-f]{16})")
SIGN = "osvc-file-"
NOBODY = "osvc-nobody"
ALIVE = "osvc-alive"
# Answers 418, which no program behind Traefik does: the request has reached nobody, and may go to another node.
NOT_HERE = "noop@internal"
TEAPOT = 418
MISDIRECTED = 421
HIGHEST = 1_000_000
# Above the catch-all router that many people have, which has 1.
LOWEST = 2
# A longer body is not kept for a second node.
LARGEST_TWICE = 2 * 1024 * 1024

# What Traefik can do from which version on.
MATCHERS_OF_3 = (3, 0)
REWRITES_STATUS = (3, 4)
# 3.7.0 has it, too, but until 3.7.5 it answers 413 to every body that is too long for a second try.
RETRIES_STATUS = (3, 7, 6)


def render(
    local: str,
    settings: Settings,
    addresses: Mapping[str, str],
    routes: Sequence[Route],
    version: Version,
    service: str = "",
    refusals: Sequence[Refusal] = (),
    known: Known | None = None,
) -> str:
    """Return the whole file for this node. service: whose resource writes it, "" by hand."""
    file = _File(local, settings, addresses, version)
    http = [route for route in routes if not route.tcp]
    contested = _contested(http)
    for route in http:
        file.add(route, (route.path, route.name) in contested)
    for refusal in refusals:
        file.add_refusal(refusal)
    file.add_search()
    body = "".join((*file.lines(), *tcp_lines(routes, settings, addresses, version)))
    sign = line(f"{SIGN}{hashlib.sha256(body.encode()).hexdigest()[:16]}", {"headers": {"customRequestHeaders": {HEADER: local}}})
    head = HEAD.format(dotted(version), service or BY_HAND) + round_trips.remark(settings.round_trip)
    head += f"{KNOWN}{json.dumps(known)}\n" if known and any(known) else ""
    return head.replace("{{", "{\\u007b") + body.replace("  middlewares:\n", f"  middlewares:\n{sign}", 1)


def dotted(version: Version) -> str:
    """Spell a version as people write it."""
    return ".".join(map(str, version))


def digest_of(text: str) -> str:
    """Return what names exactly this file, also in the answers of Traefik's API; "" for a text that is none of ours."""
    found = LOADED.search(text)
    return found.group(1) if found else ""


class _File:
    """Collects the entries. Services and middlewares that several routes need are there once."""

    def __init__(self, local: str, settings: Settings, addresses: Mapping[str, str], version: Version) -> None:
        self._local = local
        self._settings = settings
        self._addresses = addresses
        self._version = version
        self._remarks: dict[str, str] = {}
        self._marked = _mark_like(".", version < MATCHERS_OF_3)
        # Where nothing turns 418 into 503, the node that does not have the service does it.
        self._refusal = NOT_HERE if version >= REWRITES_STATUS else NOBODY
        unknown = {"rule": self._marked, "priority": LOWEST, "service": self._refusal}
        self.routers: Entries = {ALIVE: self._alive(settings.entry_point, settings.tls), "osvc-unknown": unknown}
        self.middlewares: Entries = dict(self._common())
        self.services: Entries = {NOBODY: {"loadBalancer": {"servers": []}}}
        self.transports: Entries = {"osvc": self._transport({"disableHTTP2": True})}
        if settings.relay_for:
            self.routers[f"{ALIVE}-by"] = {**self.routers[ALIVE], "rule": f"Host(`{name_for(local, settings)}`)"}

    def add(self, route: Route, contested: bool) -> None:
        """Add everything that one route needs. contested: might another service here answer in its place?"""
        name = name_of(route)
        common = options_of(route)
        self._remarks[name] = remark(route)
        guards = dict(map(allow_list, route.allow))
        self.middlewares.update(guards)
        if route.url:
            service = NOBODY if route.absent else self._server(route)
            self.routers[name] = {"rule": route.rule, **common, "middlewares": [*guards, *route.steps], "service": service}
            return
        common["priority"] = below(route.priority)
        if route.passed:
            self._add_misdirected(name, route, common)
            return
        if route.via:
            self.routers[f"{ALIVE}:{_name_entry_point(route.via)}"] = self._alive(route.via.name, route.via.tls)
        steps = (*guards, *self._tries(route), self._mark(name, route))
        way = self._with_detours(route, self._way(route.nodes, route.sticky, route.grpc, route.sni, route.via))
        self.routers[name] = {"rule": f"({route.rule}) && !{self._marked}", **common, "middlewares": list(steps), "service": way}
        if route.leaving:
            # Traefik hears of a container's end only afterwards, and answers 502 until then. 0 would mean the length of the rule.
            self.routers[name] = {**self.routers[name], "priority": (route.ceiling or route.priority) + 1 or 1}
        self._add_renamed(name, route)
        if contested:
            # Above that other service, for osvc-unknown is below it. Each router makes Traefik slower to load the file.
            self.routers[f"{name}:hop"] = {"rule": f"({route.rule}) && {self._marked}", **common, "service": self._refusal}

    def _add_renamed(self, name: str, route: Route) -> None:
        """Give each name with this node in it a router of its own, which passes its requests on under the common name."""
        whole = self.routers[name]
        for number, (own, common) in enumerate(pair.split("=") for pair in route.renamed):
            steps = [*whole["middlewares"][:-1], self._mark(f"{name}:{number}", replace(route, host=common))]
            self.routers[f"{name}:{number}"] = {**whole, "rule": f"{whole['rule']} && Host(`{own}`)", "middlewares": steps}
            self.routers[name] = {**self.routers[name], "rule": f"{self.routers[name]['rule']} && !Host(`{own}`)"}

    def _add_misdirected(self, name: str, route: Route, common: Entry) -> None:
        """For a request on a connection that ends here: one for another name, or from before a move. After 421 a browser connects anew."""
        steps: Entries = {"osvc-close": {"headers": {"customResponseHeaders": {"Connection": "close"}}}}
        if self._version >= REWRITES_STATUS:
            steps["osvc-anew"] = {"errors": {"status": ["503"], "statusRewrites": {"503": MISDIRECTED}, "service": NOBODY, "query": "/"}}
        self.middlewares.update(steps)
        rule = by_pattern(route.rule, self._version < MATCHERS_OF_3)
        tls: Entry = {} if route.tls is None else {"tls": {}}
        self.routers[name] = {"rule": rule, **common, **tls, "middlewares": list(steps), "service": NOBODY}

    def add_refusal(self, refusal: Refusal) -> None:
        """Add a router just above the one that it protects."""
        old = refusal.version_2 or self._version < MATCHERS_OF_3
        whom = any_of("ClientIP", refusal.clients) or _mark_like(".", old)
        unless = f" && !{_mark_like(f' {refusal.proof}$', old)}" if refusal.proof else ""
        entry: dict[str, Any] = {"rule": f"({by_pattern(refusal.rule, old)}) && ({whom}){unless}", "priority": refusal.priority + 1 or 1}
        entry.update({"entryPoints": list(refusal.entry_points)} if refusal.entry_points else {})
        entry.update({"tls": {}} if refusal.tls else {})
        entry.update({"ruleSyntax": "v2"} if old and self._version >= MATCHERS_OF_3 else {})
        self.routers[f"osvc-refuse-{short(repr(entry))}"] = {**entry, "service": NOBODY if refusal.clients else self._refusal}

    def add_search(self) -> None:
        """Add the way to containers that only their own node knows: one node is asked after the other, until one has it."""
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
        """Yield the part of the file for HTTP."""
        parts = {
            "routers": self.routers,
            "middlewares": self.middlewares,
            "services": self.services,
            "serversTransports": self.transports,
        }
        return section("http", parts, self._remarks)

    def _alive(self, entry_point: str, tls: bool) -> Entry:
        """Return what the other nodes ask for twice a second."""
        rule = f"Host(`{self._settings.hop}`)"
        entry: dict[str, Any] = {"rule": rule, "priority": HIGHEST, "entryPoints": [entry_point], "service": NOT_HERE}
        if tls:
            entry["tls"] = {}
        if self._version < MATCHERS_OF_3:
            entry["middlewares"] = [ALIVE]
        return entry

    def _common(self) -> Iterator[tuple[str, Entry]]:
        yield "osvc-hop", {"headers": {"customRequestHeaders": {HEADER: self._local}}}
        if self._version >= RETRIES_STATUS:
            yield "osvc-again", {"retry": {"attempts": 3, "status": [str(TEAPOT)], "retryNonIdempotentMethod": True}}
        yield "osvc-redial", {"retry": {"attempts": 3}}
        if self._version >= REWRITES_STATUS:
            rewrites = {"status": [str(TEAPOT)], "statusRewrites": {str(TEAPOT): 503}, "service": NOBODY, "query": "/"}
            yield "osvc-status", {"errors": rewrites}
        if self._version < MATCHERS_OF_3:
            # Version 2 takes no 418 for health, but a redirection, if it does not follow it. It never redirects to the same URL.
            yield ALIVE, {"redirectRegex": {"regex": ".*", "replacement": f"https://{self._settings.hop}/alive"}}

    def _tries(self, route: Route) -> tuple[str, ...]:
        # To send a request twice Traefik first reads its whole body, and a stream of gRPC waits for answers before it ends.
        again = "osvc-again" if self._version >= RETRIES_STATUS and not route.grpc else "osvc-redial"
        return ("osvc-status", again) if self._version >= REWRITES_STATUS else (again,)

    def _mark(self, name: str, route: Route) -> str:
        if not route.host and not route.allow:
            return "osvc-hop"
        headers = {**({"Host": route.host} if route.host else {}), HEADER: f"{self._local} {proof_of(route.allow)}".strip()}
        self.middlewares[name] = {"headers": {"customRequestHeaders": headers}}
        return name

    def _server(self, route: Route) -> str:
        name = f"osvc-to-{route.url.rpartition('/')[2]}"
        self.services[name] = {"loadBalancer": {"servers": [{"url": route.url}]}}
        return name

    def _way(self, wanted: Iterable[str], sticky: bool = False, grpc: bool = False, sni: str = "", via: EntryPoint | None = None) -> str:
        """Return the service for these nodes. A node is checked, not each service: a thousand checks would make Traefik late for all."""
        nodes = [node for node in wanted if node in self._addresses]
        kind = "-grpc" if grpc else ""
        if sni:
            kind += f"-{short(sni)}"
        if via:
            kind += f":{_name_entry_point(via)}"
        port, tls = (via.port, via.tls) if via else (self._settings.port, self._settings.tls)
        names = [f"osvc-at-{node}{kind}" for node in nodes]
        for node, name in zip(nodes, names):
            if name not in self.services:
                # Under a service's own server name the check would be refused.
                self.services[name] = self._make_balancer([node], grpc, sni, port, tls, "" if sni else self._settings.hop)
        if len(nodes) < 2:
            return names[0] if names else NOBODY
        way = f"osvc-at-{'+'.join(nodes)}{kind}{'-sticky' if sticky else ''}"
        if way not in self.services:
            weighted: dict[str, Any] = {"services": [{"name": name} for name in names], **({} if sni else {"healthCheck": {}})}
            if sticky:
                weighted["sticky"] = {"cookie": {"name": "osvc_node", "httpOnly": True, "secure": tls}}
            self.services[way] = {"weighted": weighted}
        return way

    def _with_detours(self, route: Route, direct: str) -> str:
        """Return the service that goes through another node while no direct way answers."""
        nodes = targets(route.nodes, route.unheard, self._addresses) if self._settings.relay_for and not (route.sni or route.via) else []
        if not nodes:
            return direct
        kind = "-grpc" if route.grpc else ""
        for node in nodes:
            if f"{THROUGH}{node}{kind}" not in self.services:
                through = helpers(node, self._addresses)
                own = name_for(node, self._settings)
                self.services[f"{THROUGH}{node}{kind}"] = self._make_balancer(through, route.grpc, own, self._settings.port, True, own)
        way = f"{THROUGH}{'+'.join(nodes)}{kind}"
        self.services.setdefault(way, {"weighted": {"services": [{"name": f"{THROUGH}{node}{kind}"} for node in nodes], "healthCheck": {}}})
        if direct == NOBODY:
            return way
        both = f"osvc-or-{short(direct + way)}"
        self.services[both] = {"failover": {"service": direct, "fallback": way, "healthCheck": {}}}
        return both

    def _make_balancer(self, nodes: Sequence[str], grpc: bool, sni: str, port: int, tls: bool, checked: str) -> Entry:
        """Return a load balancer for these nodes, and add its transport.

        checked: the name that the check asks for, "" for no check. A detour has its server name there, and is twice as long.
        """
        scheme = "h2c" if grpc else "http"
        if tls:
            scheme = "https"
        transport = f"osvc{'-grpc' if grpc else ''}{f'-{short(sni)}' if sni else ''}"
        dial, answer = time_outs(self._settings.round_trip * (2 if sni and checked else 1))
        if transport not in self.transports:
            # A connection of HTTP/2 whose other end has gone silent stays in use until a ping finds that out.
            timeouts = {"dialTimeout": dial, "readIdleTimeout": "1s", "pingTimeout": answer}
            # A connection keeps the TLS options that its name had at the handshake. After they change, it only gets 421.
            single_use = {"maxIdleConnsPerHost": -1} if sni and not checked and not grpc else {}
            protocol: Entry = {"forwardingTimeouts": timeouts} if grpc else {"disableHTTP2": True}
            self.transports[transport] = self._transport({**protocol, **single_use}, sni)
        check: dict[str, Any] = {"path": "/", "hostname": checked, "interval": CHECK_EVERY, "timeout": answer}
        check.update({"status": TEAPOT} if self._version >= MATCHERS_OF_3 else {"followRedirects": False})
        servers = [{"url": f"{scheme}://{joined(self._addresses[node], port)}"} for node in nodes]
        return {"loadBalancer": {"servers": servers, "serversTransport": transport, **({"healthCheck": check} if checked else {})}}

    def _transport(self, more: Entry, sni: str = "") -> Entry:
        entry: dict[str, Any] = {"forwardingTimeouts": {"dialTimeout": time_outs(self._settings.round_trip)[0]}, **more}
        entry["serverName"] = sni or self._settings.hop
        if self._settings.ca:
            entry["rootCAs"] = [self._settings.ca]
        return entry


def _name_entry_point(point: EntryPoint) -> str:
    return f"{point.name}:tls" if point.tls else point.name


def _mark_like(pattern: str, of_version_2: bool) -> str:
    return f"{'HeadersRegexp' if of_version_2 else 'HeaderRegexp'}(`{HEADER}`, `{pattern}`)"


def _contested(routes: Sequence[Route]) -> set[tuple[str, str]]:
    """Path and name of the routes that share a host with another one, or of all when one is for any host."""
    hosts = {(route.path, route.name): set(hosts_in(route.rule)) for route in routes}
    if len(routes) > 1 and not all(hosts.values()):
        return set(hosts)
    seen = Counter(host for names in hosts.values() for host in names)
    return {key for key, names in hosts.items() if any(seen[host] > 1 for host in names)}


def below(priority: int) -> int:
    """Return the priority just below the router of the instance here. 0 would mean the length of the rule."""
    return priority - 1 or -1
