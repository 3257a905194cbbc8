"""Which way a route takes to another node, what the serving node refuses, and what status says about it."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
import yaml

from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefik.state import EntryPoint, Router, View, names_of, reads_address, view_of

NODES = ("10.0.0.0/24",)
TRUSTING = EntryPoint("websecure", 443, True, proxy=NODES)
FILES = {"lan@file": {"ipallowlist.sourcerange": "10.0.0.0/8"}, "zip@file": {"compress": ""}, "geo@file": {"plugin.headers.x": ""}}
CLOSED = "prod/svc/shop: the router x is not offered through other nodes: "
LAN = {"middlewares.m.ipallowlist.sourcerange": "10.0.0.0/8"}


def shop(middlewares: str = "", more: Any = None, rule: str = "Host(`a.org`)", **placed: Any) -> dict[str, Any]:
    """A service with the router x."""
    labels = {"routers.x.rule": rule, **({"routers.x.middlewares": middlewares} if middlewares else {}), **(more or {})}
    return {"labels": {f"traefik.http.{key}": value for key, value in labels.items()}, **placed}


@pytest.fixture
def node(make_world: Any) -> Any:
    """Makes n3 with these services, a Traefik with these entry points, and the middlewares of FILES."""

    def make(service: Any, *points: EntryPoint, others: Any = None, routers: Any = (), **keywords: str) -> Any:
        world = make_world({"prod/svc/shop": service, **(others or {})}, **keywords)
        world.actual = replace(world.actual, view=View(points or (TRUSTING,), FILES, routers))
        return world

    return make


def way_of(world: Any) -> str:
    """Does the router x pass on connections, requests, or nothing?"""
    file = yaml.safe_load(world.converge())
    if "osvc-prod_shop_x:pass" in file.get("tcp", {}).get("routers", {}):
        assert "Host(`a.org`)" not in str(file["http"]["routers"])
        return "connections"
    return "nothing" if file["http"]["routers"]["osvc-prod_shop_x"]["service"] == "osvc-nobody" else "requests"


def refusals(world: Any) -> list[tuple[str, int]]:
    """Rule and priority of each."""
    routers = yaml.safe_load(world.converge())["http"]["routers"]
    return [(one["rule"], one["priority"]) for name, one in routers.items() if name.startswith("osvc-refuse-")]


GUARDED = {
    "a list in a file": shop("lan@file"),
    "a plugin with the name of a neutral kind": shop("geo@file"),
    "a middleware that nobody knows": shop("other@docker"),
    "a kind of a later Traefik": shop("m", {"middlewares.m.geoblock.countries": "x"}),
    "a strategy": shop("m", {**LAN, "middlewares.m.ipallowlist.ipstrategy.depth": "1"}),
    "a login service": shop("m", {"middlewares.m.forwardauth.address": "http://sso"}),
    "a rate limit": shop("m", {"middlewares.m.ratelimit.average": "9"}),
    "a chain": shop("m", {"middlewares.m.chain.middlewares": "zip@file,lan@file"}),
    "a middleware of the service": shop("", {"services.x.middlewares": "lan@file"}),
    "a rule": shop(rule="Host(`a.org`) && !clientip(`10.0.0.0/8`)"),
}


@pytest.mark.parametrize("name", GUARDED)
def test_a_guarded_route_gets_connections_or_is_closed_and_named(node: Any, name: str) -> None:
    """Never requests, in which the serving node would see this one."""
    world = node(GUARDED[name])
    assert (way_of(world), world.notes(), len(refusals(world))) == ("connections", [], 1)
    world = node(GUARDED[name], TRUSTING._replace(proxy=()))
    assert way_of(world) == "nothing"
    (note,) = world.notes()
    assert note.startswith(CLOSED)
    assert note.endswith("add every node to entryPoints.websecure.proxyProtocol.trustedIPs, and restart Traefik on each")


@pytest.mark.parametrize("service", [shop(), shop("zip@file"), shop("m", {"middlewares.m.basicauth.users": "a:b"}), shop("geo@file")])
def test_a_route_without_a_guard_gets_requests(node: Any, service: Any) -> None:
    """Also with a plugin that the keyword neutral names."""
    world = node(service, neutral="geo@file")
    assert (way_of(world), world.notes(), refusals(world)) == ("requests", [], [])


def test_a_plain_allow_list_is_checked_here_and_the_mark_proves_it(node: Any) -> None:
    """A request that came by another router of the entry node has not been checked."""
    world = node(shop("m", LAN))
    mark = yaml.safe_load(world.converge())["http"]["middlewares"]["osvc-prod_shop_x"]["headers"]["customRequestHeaders"]["X-Osvc-Hop"]
    ((rule, priority),) = refusals(world)
    assert (way_of(world), priority) == ("requests", len("Host(`a.org`)") + 1)
    assert rule.endswith(f"&& !HeaderRegexp(`X-Osvc-Hop`, `{mark.removeprefix('n3')}$`)")


@pytest.mark.parametrize(
    "service",
    [
        shop("zip@file,m", LAN),
        shop("m", {"middlewares.m.ipallowlist.sourcerange": "192.0.2.0/24"}),
        shop("", {"routers.x.tls.options": "mutual@file"}),
    ],
)
def test_connections_are_preferred_where_requests_get_another_refusal(node: Any, service: Any) -> None:
    """A list behind another middleware, one without the nodes, and TLS options, which may ask for the client's certificate."""
    assert (way_of(node(service)), way_of(node(service, TRUSTING._replace(proxy=())))) == ("connections", "requests")


@pytest.mark.parametrize(
    ("service", "more", "why"),
    [
        (shop("lan@file", rule="Host(`a.org`) || Path(`/a`)"), {}, "limit the rule of x to names, by Host()"),
        (shop("lan@file"), {"others": {"prod/svc/api": shop(rule="Host(`a.org`) && Path(`/a`)")}}, "x of prod/svc/api has, too"),
        (shop("lan@file"), {"tls": "false"}, "turn TLS on"),
        (shop("lan@file"), {"version": "3.5.2"}, "Traefik 3.5.2 passes on a wrong address"),
        (shop("", {"routers.x.entrypoints": "internal"}), {}, "the port of its entry point internal is unknown"),
    ],
)
def test_what_keeps_connections_from_being_passed_on_is_named(node: Any, service: Any, more: Any, why: str) -> None:
    """With its remedy."""
    world = node(service, **more)
    assert way_of(world) == "nothing"
    assert [note for note in world.notes() if note.startswith(CLOSED) and why in note] == world.notes() != []


def test_the_address_from_which_this_node_connects_has_to_be_trusted(node: Any) -> None:
    """The other node would skip the header, and take this one for the client."""
    world = node(shop("lan@file"))
    world.actual = replace(world.actual, sources={"n1": "10.9.0.3"})
    assert way_of(world) == "nothing"
    assert "does not take that address from 10.9.0.3" in world.notes()[0]


def test_connections_cannot_go_round(node: Any) -> None:
    """n1 and n2 pass connections to n3 when their containers have died, so n3 passes none to them."""
    assert way_of(node(shop("lan@file", up=["n1", "n2", "n3"]))) == "nothing"


@pytest.mark.parametrize(("version", "where"), [("3.5.9", "services"), ("3.6", "serversTransports")])
def test_the_proxy_header_stands_where_that_version_reads_it(node: Any, version: str, where: str) -> None:
    """A load balancer with a transport ignores its own setting."""
    tcp = yaml.safe_load(node(shop("lan@file"), version=version).converge())["tcp"]
    assert [title for title in tcp if "proxyProtocol" in str(tcp[title])] == [where]


def test_a_second_entry_point_leads_to_the_same_one(node: Any) -> None:
    """And is named when the other node does not answer there."""
    world = node(shop("", {"routers.x.entrypoints": "internal"}, up=["n1"]), TRUSTING, EntryPoint("internal", 8080, False))
    http = yaml.safe_load(world.converge())["http"]
    assert http["services"][http["routers"]["osvc-prod_shop_x"]["service"]]["loadBalancer"]["servers"] == [{"url": "http://10.0.0.1:8080"}]
    world.actual = replace(world.actual, silent=("n1:internal",))
    assert world.notes()[0].startswith("node n1: its entry point internal does not answer")


def test_a_guarded_router_of_somebody_else_is_protected_and_remembered(node: Any) -> None:
    """Other nodes may not know it. While the API does not answer, nothing in the file changes."""
    theirs = Router("admin@file", "Host(`a.org`) && Path(`/admin`)", 50, ("websecure",), True, middlewares=("geo@file",))
    world = node(shop("zip@file"), routers=(theirs,))
    assert refusals(world) == [("(HostRegexp(`^(?i:a\\.org)\\.?$`) && Path(`/admin`)) && (HeaderRegexp(`X-Osvc-Hop`, `.`))", 51)]
    assert world.notes()[0].startswith("admin@file: this router of Traefik gets no requests through other nodes")
    world.actual = replace(world.actual, view=None)
    assert world.plan(Verb.FOLLOW) == ()


def test_a_router_that_keeps_the_connections_here_is_named(node: Any) -> None:
    """Traefik ends TLS for each name in a Host()."""
    world = node(shop("lan@file"), routers=(Router("own@file", "Host(`a.org`) && Path(`/x`)", 50, ("websecure",), True),))
    assert "own@file has a.org, too, so its connections end here" in world.notes()[0]


def test_a_middleware_of_a_service_on_another_node_is_named(node: Any) -> None:
    """At every node, and with Traefik's own words where the container runs."""
    sso = shop("", {"middlewares.gate.forwardauth.address": "http://sso"}, "Host(`sso.org`)", up=["n2"])
    world = node(shop("gate@docker", up=["n3"]), others={"prod/svc/sso": sso})
    world.actual = replace(world.actual, view=world.actual.view._replace(refused={"x@docker": "no gate"}))
    assert [note.partition(";")[0] for note in world.notes()] == [
        "prod/svc/shop: the router x is not served on n3, because prod/svc/sso defines its middleware gate@docker and does not run there",
        "prod/svc/shop: Traefik refuses the router x of its container here: no gate",
    ]


def test_the_name_of_this_node_is_named_where_it_cannot_be_passed_on(node: Any) -> None:
    """Nobody can change the name inside of a connection."""
    (note,) = node(shop("lan@file", rule="Host(`a.org`) || Host(`a.{nodename}.org`)")).notes()
    assert "a.n3.org is served only while the service runs here" in note


@pytest.mark.parametrize(
    ("rule", "names", "by_address"),
    [
        ("Host(`A.org`, `b.org`)", "a.org b.org", False),
        ("(host(`a.org`) || Host(`b.org`)) && CLIENTIP(`::1`)", "a.org b.org", True),
        ("Path(`/a`) && Host(`a.org`) || Host(`b.org`) && Header(`X-Real-IP`, `::1`)", "a.org b.org", True),
        ("Host(`a.org`) || Path(`/Host(ClientIP(`)", "", False),
        ("!Host(`a.org`)", "", False),
        ("Host(`*.org`)", "", False),
        ("(" * 5000 + "Host(`a.org`)" + ")" * 5000, "", False),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_rule_tells_its_names_and_whether_it_reads_the_address(rule: str, names: str, by_address: bool) -> None:
    """No names where it can match others, too."""
    assert (sorted(names_of(rule)), reads_address(rule)) == (names.split(), by_address)


def test_the_api_shows_the_guards_of_children_and_services_and_no_password() -> None:
    """The middlewares of an entry point are none of the router's: the client meets them at whichever node it enters."""
    points = [{"name": "websecure", "address": ":443", "http": {"tls": {}, "middlewares": ["all@file"]}}]
    routers = {
        "a@file": {"rule": "Host(`a.org`)", "entryPoints": ["websecure"], "middlewares": ["all@file", "login"]},
        "b@file": {"rule": "ClientIP(`::1`)", "parentRefs": ["a"], "service": "s"},
        "websecure-osvc-unknown@file": {"rule": "ClientIP(`::1`)"},
    }
    middlewares = {"login@file": {"basicAuth": {"users": ["a:hunter2"]}, "status": "enabled"}}
    view = view_of(points, {"routers": routers, "middlewares": middlewares, "services": {"s@file": {"middlewares": ["lan"]}}})
    assert [(one.name, one.middlewares, one.by_address) for one in view.routers] == [("a@file", ("login@file", "lan@file"), True)]
    assert view.middlewares == {"login@file": {"basicauth.users": ""}}
    assert view_of(points, None) is view_of([1], {}) is None


DOUBLING = {f"middlewares.m{number}.chain.middlewares": f"m{number + 1},m{number + 1}" for number in range(60)}
DEEP = {f"middlewares.m{number}.chain.middlewares": f"m{number + 1}" for number in range(1100)}
LONG_LIST = {"middlewares.m.ipallowlist.sourcerange": ",".join(f"10.1.{number // 250}.{number % 250}" for number in range(1000))}
REFERRING = {f"traefik.http.routers.r{number}.rule": "{env.long}" for number in range(5000)}


@pytest.mark.parametrize(
    ("service", "why"),
    [
        (shop("m0", DOUBLING), "has more than 256 middlewares with those of its chains"),
        (shop("m0", DEEP), "has more than 256 middlewares with those of its chains"),
        ({"args": "-l traefik.enable=true" + " a" * 5_000_000}, "run_args has 10000022 characters; 65536 are the most"),
        (shop("m", {**LONG_LIST, **{f"routers.r{number}.middlewares": "m" for number in range(99)}}), "characters of allow lists"),
        ({"args": "", "env": {"long": "a" * 10_000, **REFERRING}}, "more than 262144 characters in all"),
    ],
    ids=("chains that double", "a deep chain", "run_args", "one list many times", "references"),
)
def test_labels_beyond_a_limit_harm_only_their_service(node: Any, service: Any, why: str) -> None:
    """It is named, and the other one has its route."""
    world = node(shop(), others={"prod/svc/huge": service})
    assert way_of(world) == "requests"
    (note,) = world.notes()
    assert note.startswith("prod/svc/huge") and why in note
