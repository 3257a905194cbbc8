"""dead_node=reroute: a node's wildcard leads to a node that serves, always."""

from __future__ import annotations

import pytest

INGRESS = "prod/svc/ingress"
OURS = {"app#1haproxy": {"type": "forking", "start": "/usr/share/osvc-ha/bin/osvc-ha resource haproxy start"}}
SETTLED = 60.0


def placed(*up, **more):
    """Three nodes, and our HAProxy on some of them."""
    return {"objects": {INGRESS: {"up": up, "config": OURS}}, **more}


@pytest.fixture
def world(make_world):
    """All three serve, and the zone is as it should be."""
    found = make_world(placed("n1", "n2", "n3"), dead_node="reroute", ingress="auto")
    found.converge()
    assert found.values("*.n2.example.com") == ["203.0.113.2"]
    return found


def test_a_drained_node_is_left_at_once(world):
    """The node lives, and its own name stays; whoever comes by its wildcard is served elsewhere."""
    world.turn(placed("n1", "n3")).converge()
    assert world.values("*.n2.example.com") == ["203.0.113.1", "203.0.113.3"]
    assert world.values("n2.example.com") == ["203.0.113.2"]


def test_a_dead_node_is_left_at_once(world):
    """No grace: the others serve."""
    dead = {"n1": "203.0.113.1", "n2": {"alive": False}, "n3": "203.0.113.3"}
    world.turn(placed("n1", "n3", nodes=dead)).converge()
    assert world.values("*.n2.example.com") == ["203.0.113.1", "203.0.113.3"]


def test_it_comes_back_when_it_has_settled(world):
    """Not at the first sign of life."""
    world.turn(placed("n1", "n3")).converge()
    world.turn(placed("n1", "n2", "n3")).tick(1).converge()
    assert world.values("*.n2.example.com") == ["203.0.113.1", "203.0.113.3"]
    world.tick(SETTLED).converge()
    assert world.values("*.n2.example.com") == ["203.0.113.2"]


def test_nobody_serves(world):
    """Then nothing is better than what is there."""
    before = world.zone
    world.turn(placed()).converge()
    assert world.zone == before


def test_without_an_ingress_it_is_the_node(make_world):
    """auto finds none, and nothing follows it: no complaint."""
    world = make_world({}, dead_node="reroute", ingress="auto")
    world.converge()
    assert world.values("*.n2.example.com") == ["203.0.113.2"]
    assert world.notes() == []


def test_two_ingresses_are_a_question(make_world):
    """Which one clients come to is the operator's to say."""
    both = {"objects": {path: {"up": ["n1"], "config": OURS} for path in ("prod/svc/a", "prod/svc/b")}}
    [note] = make_world(both, ingress="auto").notes()
    assert note == "ingress=auto is ambiguous: prod/svc/a and prod/svc/b run HAProxy; set ingress to the service that clients use"


def test_what_the_proxy_cannot_reach_is_not_proxied(make_world):
    """Cloudflare refuses a private address behind it, and with it the whole batch."""
    private = {"nodes": {"n1": "10.0.0.1"}}
    world = make_world(private, allow_private="true", node_proxied="true")
    world.converge()
    assert not any(one.proxied for one in world.zone)
    assert (
        "*.n1.example.com is not proxied: Cloudflare's proxy cannot reach 10.0.0.1; its addresses are published directly" in world.notes()
    )


def test_a_proxied_name_that_no_client_reaches_is_said(make_world):
    """The proxy takes thirteen ports, and the free certificate covers only one level."""
    env = {
        "osvc.dns.name": "shop.eu",
        "osvc.dns.proxied": "true",
        "osvc.l4.enable": "true",
        "osvc.l4.port": "8090",
        "osvc.l4.check": "http:/",
    }
    notes = make_world({"objects": {"prod/svc/shop": {"up": ["n1"], "env": env}}}).notes()
    assert any(note.startswith("shop.eu.example.com is proxied, but Cloudflare's free certificate covers only one level") for note in notes)
    assert any("does not accept port 8090; use one of 80, 443, 2052" in note for note in notes)


def test_nodes_behind_one_address_are_one_origin(make_world):
    """A load balancer takes each address once."""
    told = {"nodes": {"n1": "203.0.113.1", "n2": "203.0.113.1", "n3": "203.0.113.3"}, "objects": {INGRESS: {"up": ["n1", "n2", "n3"]}}}
    world = make_world(told, ingress=INGRESS, **{"global": "www=load-balancer"})
    world.converge()
    assert world.values("www.example.com", "LB") == ["n1=203.0.113.1 n3=203.0.113.3 monitor=tcp:443"]
