"""What a listener says for itself, where HAProxy's keywords are for all."""

from __future__ import annotations

import re

import pytest

from osvc_ha.cluster.checks import CHECKS


def parts(make_world, **labels: object) -> tuple[str, str]:
    """The frontend and the main backend of a service with these labels."""
    world = make_world({"prod/svc/x": {"labels": {"port": 80, **labels}}})
    world.converge()
    assert world.notes() == []
    found = [re.search(rf"\n{kind}:prod:svc:x:main\S*\n((?: .*\n)*)", world.actual.text or "") for kind in ("frontend fe", "backend l4")]
    return found[0][1], found[1][1]


def test_only_the_load_balancer_may_say_who_the_client_is(make_world) -> None:
    """Its header is read before anybody is refused, so the list of clients holds for those behind it."""
    front, _ = parts(make_world, accept_proxy="192.0.2.0/28 192.0.2.77", allow="10.0.0.0/8")
    assert front.splitlines()[1:] == [
        "    acl balancer src 192.0.2.0/28",
        "    acl balancer src 192.0.2.77",
        "    tcp-request connection expect-proxy layer4 if balancer",
        "    acl allowed src 10.0.0.0/8",
        "    tcp-request session reject if !allowed",
        "    default_backend l4:prod:svc:x:main",
    ]


def test_how_long_a_session_may_be_silent(make_world) -> None:
    """In each backend, because several listeners may share a frontend."""
    assert "    timeout tunnel 90s\n" in parts(make_world, idle_timeout=90)[1]


def test_an_http_check_asks_for_the_name_that_clients_use(make_world) -> None:
    """A server with several names answers for that one."""
    asked = "    http-check send meth GET uri /up ver HTTP/1.1 hdr Host www.example.com\n"
    assert asked in parts(make_world, check="http:/up", check_host="WWW.example.com")[1]
    assert asked in parts(make_world, check="http:/up", check_host="www.example.com", sni="*.example.com")[1]


@pytest.mark.parametrize("check", [check.choice for check in CHECKS.values() if not check.has_sentinels and not check.needs_login])
def test_how_often_and_how_many_failures(make_world, check: str) -> None:
    """A server in doubt is not asked less often than one that is well."""
    lines = [re.findall(r"    default-server (.*)\n", parts(make_world, check=check, **own)[1]) for own in (
        {"check_interval": 5000, "check_fall": 2}, {"check_interval": 50}, {"check_fall": 7}
    )]  # fmt: skip
    # HAProxy takes the last word of each kind.
    last = [dict(re.findall(r"(inter|fastinter|downinter|fall) (\w+)", " ".join(one))) for one in lines]
    assert (last[0]["inter"], last[0]["fall"]) == ("5000ms", "2")
    assert (last[1]["inter"], last[1]["fastinter"], last[1]["downinter"]) == ("50ms", "50ms", "50ms")
    assert last[2]["fall"] == "7"


@pytest.mark.parametrize(
    ("labels", "said"),
    [
        (
            {"check": "redis", "check_interval": 500},
            "osvc.l4.check_interval=500 does not work with the redis check: haproxy's",
        ),
        ({"check": "redis-replica", "check_fall": 9}, "osvc.l4.check_fall=9 does not work with the redis-replica check"),
        (
            {"check_host": "a.example.com"},
            "osvc.l4.check_host=a.example.com does not work with the tcp check: only",
        ),
        ({"check": "http:/", "check_host": "10.0.0.1"}, "osvc.l4.check_host=10.0.0.1 is an address; write the name that clients use"),
        ({"idle_timeout": "1h"}, "osvc.l4.idle_timeout=1h is not a number of seconds (1-2000000)"),
        ({"accept_proxy": "true"}, "osvc.l4.accept_proxy=true has true, which is neither an IP address nor a network, such as 10.0.0.0/8"),
    ],
)
def test_what_makes_no_sense_is_refused_with_the_way_out(make_world, labels: dict[str, object], said: str) -> None:
    """It closes the new listener, and changes nothing of one that is open."""
    world = make_world({"prod/svc/x": {"labels": {"port": 80, **labels}}})
    assert len(world.notes()) == 1 and said in world.notes()[0]


def test_a_listener_may_have_the_name_of_a_later_option(make_world) -> None:
    """Somebody called it so before there was that option."""
    world = make_world(
        {"prod/svc/x": {"labels": {"port": 79, "bind.port": 80, "bind.target_port": 9, "allow.port": 81, "allow.target_port": 9}}}
    )
    world.converge()
    assert world.notes() == []
    assert re.findall(r"frontend fe:prod:svc:x:(\w+)", world.actual.text or "") == ["main", "allow", "bind"]
