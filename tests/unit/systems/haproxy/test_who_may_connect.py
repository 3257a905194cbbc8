"""A listener is open on the addresses, and to the clients, that its labels name. A mistake in them opens it to nobody else."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from osvc_ha.planner.types import Verb

WEB = {"prod/svc/web": {"labels": {"port": 80}}}
OLD = "10.0.0.0/8 100.64.0.0/10"


def asked(**labels: object) -> dict[str, dict[str, object]]:
    """One service with these labels beside another one."""
    return {**WEB, "prod/svc/x": {"labels": {"port": 6379, **labels}}}


def front(world, key: str = "x:main") -> str:
    """The frontend of a listener as it stands on disk, "" when there is none."""
    found = re.search(rf"\nfrontend fe:prod:svc:{key}\n((?: .*\n)*)", world.actual.text or "")
    return found[1] if found else ""


def test_only_these_networks(make_world) -> None:
    """Everybody else is refused, before a server hears of it."""
    world = make_world(asked(allow=f"{OLD},2001:DB8::/32 10.0.0.0/8"))
    world.converge()
    assert [line.split()[-1] for line in front(world).splitlines() if " acl allowed src " in line] == [
        "10.0.0.0/8",
        "100.64.0.0/10",
        "2001:db8::/32",
    ]
    assert "    tcp-request session reject if !allowed\n" in front(world)
    assert "allowed" not in front(world, "web:main")


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ("10.0.0.0/8 10.0.0.256", "has 10.0.0.256, which is neither an IP address nor a network, such as 10.0.0.0/8"),
        ("10.0.0.1/8", "has 10.0.0.1/8, which has an address behind its mask; write 10.0.0.0/8 for all of them, or 10.0.0.1"),
        ("10.0.0.0/33", "has 10.0.0.0/33, which is neither an IP address nor a network, such as 10.0.0.0/8"),
        ("db.example.com", "has db.example.com, which is neither an IP address nor a network, such as 10.0.0.0/8"),
        ("", "is empty; name one, or remove the label"),
    ],
)
def test_a_mistake_neither_opens_nor_closes(make_world, wrong: str, said: str) -> None:
    """What was allowed last stays allowed, and nobody else. A new listener stays closed."""
    world = make_world(asked(allow=OLD))
    world.converge()
    world.turn(asked(allow=wrong))
    assert world.plan(Verb.FOLLOW) == ()
    assert world.notes()[0] == f"service prod/svc/x: osvc.l4.allow={wrong} {said}"
    fresh = make_world(asked(allow=wrong))
    fresh.converge()
    assert front(fresh) == "" and front(fresh, "web:main")


def test_a_node_label_says_where(make_world) -> None:
    """Each node listens on its own address, and HAProxy starts also when that address comes later."""
    world = make_world({}).turn(asked(bind="vpn"), vpn="10.9.0.1")
    world.converge()
    assert "    bind 10.9.0.1:6379 transparent\n" in front(world)
    assert "    bind *:80\n" in front(world, "web:main")
    world.turn(asked(bind="vpn 10.0.0.7"), vpn="10.9.0.2")
    assert [step.do for step in world.converge(Verb.FOLLOW)] == ["write", "reload"]
    assert front(world).split()[:5] == ["bind", "10.9.0.2:6379", "transparent", "bind", "10.0.0.7:6379"]


def test_the_address_of_the_node_needs_no_label_of_its_own(make_world) -> None:
    """``osvc_ha_address`` is also where it was resolved."""
    world = make_world(asked(bind="osvc_ha_address"))
    here = replace(world.cluster.nodes["n1"], labels={})
    world.cluster = replace(world.cluster, nodes={**world.cluster.nodes, "n1": here}, resolved={"n1": "10.0.0.31"})
    world.converge()
    assert "    bind 10.0.0.31:6379 transparent\n" in front(world)


@pytest.mark.parametrize(
    ("value", "said"),
    [
        (None, "there is no node label vpn; run there: om node set --kw labels.vpn=<address to listen on>"),
        ("10.9.0", "the node label vpn=10.9.0 is neither a host name (letters, digits, dashes and dots) nor an IP address"),
        ("0.0.0.0", "the node label vpn=0.0.0.0 is every address; set it to the right one"),
    ],
)
def test_a_node_that_does_not_say_where_opens_nothing_else(make_world, value, said: str) -> None:
    """The listener stays where it was. A new one stays closed on this node, and the others are not touched."""
    labels = {"vpn": value} if value else {}
    world = make_world({}).turn(asked(bind="vpn"), vpn="10.9.0.1")
    world.converge()
    world.turn(asked(bind="vpn"), **labels)
    assert world.plan(Verb.FOLLOW) == ()
    wrong = [line for line in world.notes() if " n1" in line and said in line]
    assert len(wrong) == 1 and wrong[0].startswith("prod/svc/x:main: osvc.l4.bind=vpn on n1")
    fresh = make_world({}).turn(asked(bind="vpn"), **labels)
    fresh.converge()
    assert front(fresh) == "" and front(fresh, "web:main")


def test_a_listener_moves_between_all_addresses_and_one(make_world) -> None:
    """The port is HAProxy's own before and after, so nobody else is blamed for it."""
    world = make_world(asked())
    for labels in ({"bind": "10.0.0.1"}, {}, {"bind": "10.0.0.1"}):
        world.converge(Verb.FOLLOW if world.actual.running else Verb.START)
        world.turn(asked(**labels))
        assert [step.do for step in world.converge(Verb.FOLLOW)] == (["write", "reload"])
        assert world.notes() == []


def test_a_port_that_another_program_has_elsewhere_is_free(make_world) -> None:
    """Only the addresses of the listener count, not those of HAProxy's keyword."""
    world = make_world(asked(bind="10.0.0.1"))
    world.actual = replace(world.actual, busy=frozenset({("127.0.0.1", 6379)}))
    world.converge()
    assert front(world)
    world = make_world(asked(bind="10.0.0.1"))
    world.actual = replace(world.actual, busy=frozenset({("10.0.0.1", 6379)}))
    assert world.notes()[0].startswith("prod/svc/x:main: port 6379 on 10.0.0.1 is taken by another process")
    world.converge()
    assert not front(world)
