"""The text of the file: every value stays what it was, whatever it looks like, and a version of Traefik gets only what it knows."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.cluster.types import Instance
from osvc_ha.planner.errors import Unfit
from osvc_ha.systems.traefik.state import Known, Route, Settings, contents_of, digest_of, refuse_broken, render

SETTINGS = Settings("hop.ha.example.com", "websecure")
NODES = {"n1": "10.0.0.1", "n2": "fd00::2"}


def http_of(*routes: Route, version: tuple[int, ...] = (3, 7, 6), settings: Settings = SETTINGS) -> dict[str, Any]:
    """What Traefik reads."""
    text = render("n3", settings, NODES, routes, version)
    assert "{{" not in text
    return yaml.safe_load(text)["http"]


def route(rule: str = "Host(`a.org`)", name: str = "x", **more: Any) -> Route:
    """The way to a service on n1 and n2."""
    return replace(Route("prod/svc/shop", name, rule, len(rule), nodes=("n1", "n2")), **more)


@pytest.mark.parametrize("word", ["on", "1e3", "0x10", "2026-12-24", "null", "~", "12:30:45", "{{ env `HOME` }}", "a: b # c", "😀 ü"])
def test_a_word_stays_a_word(word: str) -> None:
    """YAML reads some words as numbers, dates or truth, and Go's templates would fill in secrets of the machine."""
    http = http_of(route(f"Path(`/{word}`) || Header(`X`, `{word}`)", name="on", tls={"certResolver": word}))
    found = http["routers"]["osvc-prod_shop_on"]
    assert found["rule"] == f"(Path(`/{word}`) || Header(`X`, `{word}`)) && !HeaderRegexp(`X-Osvc-Hop`, `.`)"
    assert found["tls"] == {"certResolver": word}


@given(st.text(min_size=1, max_size=60))
def test_any_rule_is_refused_or_stays_whole(text: str) -> None:
    """Whatever a label says, it never becomes another line, another key, or a second rule outside of its parentheses."""
    try:
        refuse_broken(text)
    except Unfit:
        return
    http = http_of(route(text))
    assert set(http["routers"]) == {"osvc-alive", "osvc-unknown", "osvc-prod_shop_x"}
    assert http["routers"]["osvc-prod_shop_x"]["rule"] == f"({text}) && !HeaderRegexp(`X-Osvc-Hop`, `.`)"


@pytest.mark.parametrize(
    ("version", "known", "unknown"),
    [
        ((2, 11), ["HeadersRegexp", "redirectRegex"], ["HeaderRegexp", "statusRewrites", '"status"']),
        ((3, 0), ["HeaderRegexp", '"status": 418'], ["statusRewrites", '"status": ["418"]']),
        ((3, 6), ["statusRewrites"], ["retryNonIdempotentMethod"]),
        ((3, 7, 5), ["statusRewrites"], ["retryNonIdempotentMethod"]),
        ((3, 7, 6), ["statusRewrites", "retryNonIdempotentMethod"], []),
    ],
    ids=str,
)
def test_a_version_gets_only_what_it_knows(version: tuple[int, ...], known: list[str], unknown: list[str]) -> None:
    """One unknown key freezes all files of Traefik."""
    text = render("n3", SETTINGS, NODES, [route()], version)
    assert [word for word in known if word not in text] == []
    assert [word for word in unknown if word in text] == []


def test_t10_every_service_and_middleware_that_a_router_names_is_there() -> None:
    """Traefik leaves out a router that names another one, and then answers 404."""
    kinds = [
        route(name="none", nodes=()),
        route(name="one", nodes=("n1",)),
        route(name="sticky", sticky=True),
        route(name="grpc", grpc=True),
        route(name="listed", allow=("10.0.0.0/8,192.0.2.1/32",)),
        route(name="named", host="a.org"),
        route(name="strict", sni="a.org"),
        route(name="listener", url="http://127.0.0.1:8080", nodes=()),
        route(name="unknown", nodes=("n9",)),
    ]
    for version in ((2, 11), (3, 0), (3, 6), (3, 7, 6)):
        http = http_of(*kinds, version=version, settings=replace(SETTINGS, search="ha.example.com"))
        services = {*http["services"], "noop@internal"}
        for name, router in http["routers"].items():
            assert router["service"] in services, name
            assert set(router.get("middlewares", ())) <= set(http["middlewares"]), name
        for name, service in http["services"].items():
            assert {one["name"] for one in service.get("weighted", {}).get("services", ())} <= services, name
            assert {service.get("failover", {}).get(role, "osvc-nobody") for role in ("service", "fallback")} <= services, name
            assert service.get("loadBalancer", {}).get("serversTransport", "osvc") in http["serversTransports"], name


def test_t5_a_node_without_the_service_is_not_listed(make_world: Any) -> None:
    """After each change Traefik takes every server for healthy until it has asked."""
    world = make_world({"prod/svc/shop": {"labels": {"traefik.enable": "true"}, "up": ["n2"]}})
    assert "10.0.0.2" in world.converge()
    assert "10.0.0.1" not in world.converge()


def test_t6_http_2_is_spoken_only_where_it_is_needed() -> None:
    """A request waits long for a node that has gone silent when it shares its connection with others."""
    transports = http_of(route(), route("Host(`b.org`)", name="grpc", grpc=True))["serversTransports"]
    assert transports["osvc"]["disableHTTP2"] is True
    assert transports["osvc-grpc"]["forwardingTimeouts"]["pingTimeout"] == "1s"


def test_nodes_are_checked_and_not_services() -> None:
    """A thousand checks a second would make Traefik late for everybody."""
    http = http_of(*(route(f"Host(`s{number}.org`)", name=f"s{number}") for number in range(50)))
    checked = [name for name, one in http["services"].items() if "healthCheck" in one.get("loadBalancer", {})]
    assert checked == ["osvc-at-n1", "osvc-at-n2"]
    assert http["services"]["osvc-at-n2"]["loadBalancer"]["servers"] == [{"url": "https://[fd00::2]:443"}]


@pytest.mark.parametrize(
    ("other", "both"),
    [("Host(`b.org`)", False), ("Host(`a.org`) && PathPrefix(`/api`)", True), ("PathPrefix(`/`)", True), ("HostRegexp(`.+`)", True)],
)
def test_no_other_service_answers_for_one_that_has_left(other: str, both: bool) -> None:
    """A request from another node that another rule matches, too, is refused with the priority of its own."""
    routers = http_of(route(), route(other, name="other"))["routers"]
    assert ({"osvc-prod_shop_x:hop", "osvc-prod_shop_other:hop"} <= set(routers)) is both
    assert not both or routers["osvc-prod_shop_x:hop"]["priority"] == routers["osvc-prod_shop_x"]["priority"]


def test_each_allow_list_of_a_router_holds() -> None:
    """Each is a middleware of its own, with every address in it."""
    http = http_of(route(allow=("10.0.0.0/8,192.0.2.1/32", "10.1.0.0/16")))
    steps = [http["middlewares"][name] for name in http["routers"]["osvc-prod_shop_x"]["middlewares"][:2]]
    assert [one["ipAllowList"]["sourceRange"] for one in steps] == [["10.0.0.0/8", "192.0.2.1/32"], ["10.1.0.0/16"]]


def test_a_name_that_nobody_knows_may_be_searched() -> None:
    """One node after the other, so that none is asked twice."""
    http = http_of(settings=replace(SETTINGS, search="ha.example.com"))
    assert http["routers"]["osvc-find"]["rule"] == "HostRegexp(`^[^.]+\\.ha\\.example\\.com$`) && !HeaderRegexp(`X-Osvc-Hop`, `.`)"
    assert http["routers"]["osvc-find"]["service"] == "osvc-find-n1"
    found = http["services"]["osvc-find-n1"]["failover"]
    assert (found["service"], found["fallback"]) == ("osvc-at-n1", "osvc-at-n2")


def test_t2_the_container_comes_first_and_longer_rules_before_shorter_ones(make_world: Any) -> None:
    """Traefik gives a router the length of its rule, unless a label says another priority."""
    labels = {
        "traefik.http.routers.all.rule": "Host(`a.org`)",
        "traefik.http.routers.api.rule": "Host(`a.org`) && PathPrefix(`/api`)",
        "traefik.http.routers.last.rule": "PathPrefix(`/`)",
        "traefik.http.routers.last.priority": "1",
    }
    world = make_world({"prod/svc/shop": {"labels": labels}})
    routers = yaml.safe_load(world.converge())["http"]["routers"]
    assert {name: routers[f"osvc-prod_shop_{name}"]["priority"] for name in ("all", "api", "last")} == {"all": 12, "api": 34, "last": -1}


def test_the_file_remembers_its_routes() -> None:
    """They are what stays when a label becomes wrong, also after a reboot. The nodes are not among them, because they change."""
    routes = (
        route(name="a", tls={"certResolver": "le", "domains": [{"main": "a.org", "sans": ["b.org"]}]}, allow=("10.0.0.0/8",)),
        route("Path(`/{{`)", name="b", host="a.org", sticky=True, entry_points=("web", "websecure")),
    )
    text = render("n3", SETTINGS, NODES, routes, (3, 6))
    assert contents_of(text) == ((3, 6), "", tuple(replace(one, nodes=()) for one in routes), Known())
    damaged = text.replace('"priority": ', '"priority": "x').replace('{"path": "prod/svc/shop", "name": "b"', "{")
    assert contents_of(damaged).routes == ()


def test_the_digest_names_the_file(make_world: Any) -> None:
    """Traefik's API shows it, so a file that is not in force is noticed."""
    texts = [render("n3", SETTINGS, NODES, [route(nodes=nodes)], (3, 7, 6)) for nodes in (("n1",), ("n2",))]
    assert len({digest_of(text) for text in texts}) == 2
    assert f'"osvc-file-{digest_of(texts[0])}"' in texts[0]


def test_a_label_that_is_too_long_harms_only_its_service(make_world: Any) -> None:
    """It is named, and cut in the message."""
    objects = {
        "prod/svc/huge": {"labels": {"traefik.http.routers.x.rule": f"Host(`{'a' * 20_000}`)"}},
        "prod/svc/shop": {"labels": {"traefik.http.routers.x.rule": "Host(`a.org`)"}},
    }
    world = make_world(objects)
    assert len(world.converge()) < 5000
    (note,) = world.notes()
    assert note.startswith("prod/svc/huge: traefik.http.routers.x.rule=Host(`aaa")
    assert note.endswith("has 20008 characters; 16384 are the most")


def test_clients_leave_an_instance_before_opensvc_stops_it(make_world: Any) -> None:
    """But only where another one runs."""
    own = len("Host(`shop.ha.example.com`) || Host(`shop.n3.ha.example.com`)")
    for up, ahead in ((["n1"], True), ([], False)):
        world = make_world({"prod/svc/shop": {"labels": {"traefik.enable": "true"}, "up": up}})
        shop = world.cluster.object("prod/svc/shop")
        stopping = replace(shop, instances={**shop.instances, "n3": Instance("n3", "up", state="stopping")})
        world.cluster = replace(world.cluster, objects={shop.path: stopping})
        assert (yaml.safe_load(world.converge())["http"]["routers"]["osvc-prod_shop_default"]["priority"] > own) is ahead


PLAIN = {"osvc.l4.enable": "true", "osvc.l4.port": "8000", "osvc.l4.target_port": "18000", "traefik.http.routers.x.rule": "Host(`a.org`)"}


def test_a_login_that_traefik_cannot_know_opens_nothing(make_world: Any) -> None:
    """Traefik does not read [env]. The route without its middleware would let everybody in."""
    login = {"traefik.http.routers.x.middlewares": "login", "traefik.http.middlewares.login.basicauth.users": "me:hash"}
    world = make_world({"prod/svc/admin": {"env": {**PLAIN, **login}}})
    assert "a.org" not in world.converge()
    assert world.notes() == ["prod/svc/admin, env: the middleware login is not there; define it in a file of Traefik, and write login@file"]


@pytest.mark.parametrize(("up", "servers"), [(["n1"], [{"url": "http://10.0.0.3:8000"}]), ([], [])])
def test_haproxy_is_asked_where_it_listens_and_while_it_has_a_server(make_world: Any, up: list[str], servers: list[Any]) -> None:
    """Without a server Traefik answers 503."""
    http = yaml.safe_load(make_world({"prod/svc/a": {"env": {**PLAIN, "osvc.l4.bind": "osvc_ha_address"}, "up": up}}).converge())["http"]
    assert http["services"][http["routers"]["osvc-prod_a_x"]["service"]]["loadBalancer"]["servers"] == servers


def test_a_typo_leaves_a_router_for_tcp_as_it_was(make_world: Any) -> None:
    """Also beside a router for HTTP of the same name."""
    tcp = {"traefik.tcp.routers.x.rule": "HostSNI(`b.org`)", "traefik.tcp.routers.x.tls.passthrough": "true"}
    world = make_world({"prod/svc/a": {"env": {**PLAIN, **tcp}}})
    before = world.converge()
    assert "HostSNI(`b.org`)" in before and "Host(`a.org`)" in before
    assert world.turn({"prod/svc/a": {"env": {**PLAIN, **tcp, "traefik.tcp.routers.x.rule": "HostSNI(`b.org)"}}}).converge() == before
    assert "traefik.tcp.routers.x.rule=" in world.notes()[0]
