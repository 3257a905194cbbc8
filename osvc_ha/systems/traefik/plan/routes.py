"""From the labels of a service to the routes in the file: what each router asks for, and what is wrong with it. Pure.

A mistake harms its own service only, whose last good routes stay.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from osvc_ha.cluster.alphabets import LONGEST_NAME, NAME, NODE, OBJECT_PATH, is_of, shown
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import ConfigError, Unfit
from osvc_ha.planner.keyword import whole
from osvc_ha.planner.values import is_whole
from osvc_ha.systems.traefik.config import Config
from osvc_ha.systems.traefik.state import (
    ALLOW_LISTS,
    BY_RULE,
    Route,
    Table,
    Verdict,
    hosts_in,
    judge,
    qualified,
    reads_address,
    refuse_broken,
)

from .labels import ENV, Labels, Named, Options, enabled, labels_of, refuse_references

PRIORITY = re.compile(r"-?\d{1,18}\Z")
DOMAIN = re.compile(r"tls\.domains\[(\d{1,3})\]\.(main|sans)\Z")
# A router without a name in the labels.
DEFAULT = "default"
USUAL = "default"
PORT = "loadbalancer.server.port"
# Characters of allow lists for one service. A list counts for each router that names it, because the file repeats it.
MOST_ALLOWED = 262_144
OFF = ("false", "f", "0")
SCHEMES = ("http", "https", "h2c")


class Entrance(NamedTuple):
    """A listener of this node's HAProxy. address: host:port. allow: its networks. proxy: does it want a PROXY header from Traefik?"""

    address: str
    allow: tuple[str, ...]
    proxy: bool


# The path of a service, and a port or 0 -> where this node's HAProxy leads to it.
FindEntrance = Callable[[str, int], Entrance]


class Found(NamedTuple):
    """Holds the routes that the labels ask for.

    routes: without their nodes. wrong: has a mistake hidden a route that somebody wants? middlewares: of its containers.
    """

    routes: tuple[Route, ...] = ()
    problems: tuple[str, ...] = ()
    wrong: bool = False
    middlewares: Table = {}


def routes_of(owner: Object, local: str, config: Config, find_entrance: FindEntrance) -> Found:
    """Return what the labels of one service ask for on this node."""
    routes: dict[str, Route] = {}
    problems: list[str] = []
    wrong = False
    try:
        here = list(labels_of(owner, local))
        # Names that another node does not have are this node's own.
        other = next((node for node in owner.scope if node != local), "")
        there = dict(labels_of(owner, other)) if here and other else {}
    except ConfigError as error:
        return Found((), (f"{shown(owner.path)}: {error}",), True)
    # The containers of a service run on the same node, so each can name the middlewares of the others.
    table = {name: options for rid, labels in here if rid != ENV for name, options in _table(labels).items()}
    room = MOST_ALLOWED
    for rid, labels in here:
        who = f"{shown(owner.path)}, {shown(rid)}"
        own = _table(labels) if rid == ENV else table
        try:
            names = _routers(labels)
        except ConfigError as error:
            problems.append(f"{who}: traefik.enable={shown(labels.enable)} {error}")
            wrong = True
            continue
        for name in names:
            try:
                route = _route(owner, name, labels, labels if rid == ENV else there.get(rid, labels), local, config, own)
                route = _through(find_entrance, route, labels) if rid == ENV else route
            except ConfigError as error:
                problems.append(f"{who}: {error}")
                wrong = True
                continue
            room -= sum(map(len, route.allow))
            if room < 0:
                return Found((), (f"{who}: its routers have more than {MOST_ALLOWED} characters of allow lists; shorten the lists",), True)
            if routes.setdefault(route.name, route).rule != route.rule:
                problems.append(f"{who}: the router {name} is not offered through other nodes, for another has its name; rename it")
        problems.extend(f"{who}: {words}" for words in (*(_slips(labels) if names else ()), *(() if rid == ENV else _local_only(labels))))
    return Found(tuple(routes.values()), tuple(problems), wrong, table)


def _local_only(labels: Labels) -> Iterator[str]:
    """A connection of TCP or UDP carries no mark against loops."""
    for router in labels.not_http if labels.enable.lower() not in OFF else ():
        yield f"{shown(router)} is not offered through other nodes; give the service a port at HAProxy (osvc.l4.port), which every node has"


def _routers(labels: Labels) -> tuple[str, ...]:
    """Traefik makes a router of its own for a container that has labels and none."""
    return (tuple(sorted(labels.routers)) or (DEFAULT,)) if labels.exposed else ()


def _route(owner: Object, name: str, labels: Labels, there: Labels, local: str, config: Config, table: Table) -> Route:
    if not is_of(OBJECT_PATH, owner.path) or not is_of(NAME, name, LONGEST_NAME):
        raise ConfigError(f"the router {shown(name)} has characters that are not allowed in a config; use letters, digits, - and _")
    options = labels.routers.get(name, {})
    router = f"traefik.{labels.protocol}.routers.{name}"
    rule = options.get("rule", "")
    host = ""
    priority = 0
    domain = config.domain
    renamed: tuple[str, ...] = ()
    if rule:
        _said(router, "rule", rule, refuse_references)
        _said(router, "rule", rule, refuse_broken)
        host, renamed = _names_elsewhere(router, rule, there.routers.get(name, {}).get("rule", ""))
        priority = len(rule.encode())
    elif labels.protocol == "tcp":
        raise ConfigError(f"{router}.rule is missing; write HostSNI(`{owner.name}.{domain}`)")
    else:
        host = f"{owner.name}.{domain}"
        rule = f"Host(`{host}`) || Host(`{owner.name}.{local.partition('.')[0]}.{domain}`)"
        # Whatever Traefik's defaultRule is, a rule with this name is not shorter.
        priority = len(f"Host(`{host}`)")
    asked = _said(router, "priority", options.get("priority", "0"), _priority)
    service = _service(options, labels.services)
    tls = _tls(router, options)
    verdict = _verdict(router, options, service, table, config.neutral)
    return Route(
        owner.path,
        name,
        rule,
        asked or priority,
        entry_points=_said(router, "entrypoints", options.get("entrypoints", ""), _names),
        tls=tls,
        host=host,
        renamed=renamed,
        ceiling=0 if asked or options.get("rule") else len(rule),
        allow=verdict.allow,
        guard=verdict.guard,
        inexact=verdict.inexact,
        foreign=verdict.unknown,
        sticky=any(key.startswith("loadbalancer.sticky") and service[key].lower() != "false" for key in service),
        grpc=service.get("loadbalancer.server.scheme", "").lower() == "h2c",
        # Traefik answers 421 to a request whose Host has other TLS options than its server name.
        sni=(host or next(iter(hosts_in(rule)), "")) if tls and tls.get("options", USUAL).partition("@")[0] != USUAL else "",
    )


def _through(find_entrance: FindEntrance, route: Route, labels: Labels) -> Route:
    """Return the route of a service that is no container: by this node's HAProxy, which knows where it runs."""
    options = labels.routers.get(route.name, {})
    service = _service(options, labels.services)
    scheme = service.get("loadbalancer.server.scheme", "http").lower()
    port = service.get(PORT, "0")
    if scheme not in SCHEMES or not is_whole(port):
        raise ConfigError(f"{shown(scheme)}, port {shown(port)}: Traefik speaks {', '.join(SCHEMES)} to a port from 1 to 65535")
    steps = tuple(_steps(labels.middlewares, _names(options.get("middlewares", ""))))
    entrance = find_entrance(route.path, int(port))
    if labels.protocol == "http":
        return replace(route, host="", renamed=(), steps=steps, url=f"{scheme}://{entrance.address}")
    # Without a PROXY header HAProxy sees only Traefik, so Traefik has to refuse whom HAProxy would.
    allow = (*route.allow, ",".join(entrance.allow)) if entrance.allow else route.allow
    return replace(route, name=f"{route.name}:tcp", steps=steps, url=entrance.address, allow=allow, tcp=True, proxy=entrance.proxy)


def _steps(middlewares: Named, names: tuple[str, ...]) -> Iterator[str]:
    """Yield the middlewares that Traefik has in its files. It does not read [env]: a login that is defined there would protect nothing."""
    for name in names:
        own, _, provider = name.partition("@")
        if provider not in ("", "docker") or (provider and own not in middlewares):
            yield name
        elif own not in middlewares or not set(middlewares[own]) <= set(ALLOW_LISTS):
            raise ConfigError(f"the middleware {shown(own)} is not there; define it in a file of Traefik, and write {shown(own)}@file")


def _said(router: str, option: str, value: str, read: Any) -> Any:
    """Return what ``read`` makes of a label. ConfigError names the label, and the value."""
    try:
        return read(value)
    except Unfit as error:
        raise ConfigError(f"{router}.{option}={shown(value)} {error}") from error


def _names_elsewhere(router: str, rule: str, elsewhere: str) -> tuple[str, tuple[str, ...]]:
    """Return ``Route.host`` and ``Route.renamed``: another node knows no name of this one."""
    names = hosts_in(rule)
    others = hosts_in(elsewhere)
    if not elsewhere or set(names) <= set(others):
        return "", ()
    shared = [name for name in dict.fromkeys(names) if name in others]
    if not shared:
        raise ConfigError(
            f"{router}.rule={shown(rule)} has only names of this node, so no other one can take over; add a name "
            "that is the same on all nodes"
        )
    if len(shared) == 1:
        return shared[0], ()
    own = (name for name in dict.fromkeys(names) if name not in others and is_of(NODE, name))
    return "", tuple(f"{name}={max(shared, key=partial(_measure_likeness, name))}" for name in own)


def _measure_likeness(own: str, common: str) -> tuple[int, int]:
    """Of the common names, tv.n1.example.com stands for the one that has most of its words, and then the fewest others."""
    ours, theirs = (set(re.split("[.-]", name)) for name in (own, common))
    return len(ours & theirs), -len(theirs - ours)


def _priority(text: str) -> int:
    if not PRIORITY.match(text.strip()):
        raise Unfit("is no whole number")
    return int(text)


def _names(text: str) -> tuple[str, ...]:
    names = tuple(name.strip() for name in text.split(",") if name.strip())
    if not all(name.isprintable() and len(name) <= LONGEST_NAME for name in names):
        raise Unfit("is no list of names, separated by commas")
    return names


def _tls(router: str, options: Options) -> Mapping[str, Any] | None:
    """Return the router's own settings for TLS, None when it has none."""
    about = {key: value for key, value in options.items() if key == "tls" or key.startswith("tls.")}
    if not about or not _said(router, "tls", about.pop("tls", "true"), enabled):
        return None
    found: dict[str, Any] = {}
    domains: dict[str, dict[str, Any]] = {}
    for key, value in sorted(about.items()):
        (text,) = _said(router, key, value, _names)[:1] or ("",)
        domain = DOMAIN.match(key)
        if key in ("tls.certresolver", "tls.options"):
            found["certResolver" if key == "tls.certresolver" else "options"] = text
        elif key == "tls.passthrough" and router.startswith("traefik.tcp."):
            found["passthrough"] = _said(router, key, value, enabled)
        elif domain:
            domains.setdefault(domain.group(1), {})[domain.group(2)] = text if domain.group(2) == "main" else list(_names(value))
    return {**found, **({"domains": [domains[number] for number in sorted(domains, key=int)]} if domains else {})}


def _service(options: Options, services: Named) -> Options:
    """Return the labels of the router's service."""
    named = services.get(options.get("service", "").partition("@")[0])
    return named if named is not None else next(iter(services.values())) if len(services) == 1 else {}


def _table(labels: Labels) -> Table:
    return {qualified(name): options for name, options in labels.middlewares.items()}


def _verdict(router: str, options: Options, service: Options, table: Table, neutral: tuple[str, ...]) -> Verdict:
    """Return what the rule and the middlewares of a router do with the client's address."""
    written = ",".join(filter(None, (options.get("middlewares"), service.get("middlewares"))))
    names = _said(router, "middlewares", written, _names)
    verdict: Verdict = _said(router, "middlewares", written, lambda _: judge(map(qualified, names), table, neutral))
    return verdict._replace(guard=BY_RULE) if reads_address(options.get("rule", "")) else verdict


def _slips(labels: Labels) -> Iterator[str]:
    """Yield mistakes that keep Traefik from the container, and change nothing in the file."""
    for name, options in sorted(labels.services.items()):
        port = options.get(PORT, "")
        try:
            whole(port.strip() or "80", 1, 65535)
        except Unfit as error:
            yield f"traefik.http.services.{shown(name)}.{PORT}={shown(port)} {error}, so Traefik does not reach the container"
