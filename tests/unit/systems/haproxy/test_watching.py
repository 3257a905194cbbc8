"""What HAProxy tells about its clients: a log of connections, and Prometheus' page. Both are off unless they are asked for."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.planner.types import Verb

WEB = {"prod/svc/web": {"labels": {"port": 80}}}


def test_connections_are_logged_and_haproxys_own_questions_are_not(make_world) -> None:
    """The checks of a Redis group ask HAProxy itself many times a second."""
    world = make_world(WEB, connection_log="/dev/log local0 info")
    world.converge()
    before, own, after = (world.actual.text or "").partition("frontend authority\n")
    assert own and "tcplog" not in before
    assert "defaults clients from all\n    log /dev/log local0 info\n    option tcplog\n# --- prod/svc/web:main" in after


def test_prometheus_page_is_on_loopback_alone(make_world) -> None:
    """Nobody but programs of this node reads it."""
    world = make_world(WEB, metrics_port="8404")
    world.converge()
    assert (world.actual.text or "").count(":8404\n") == (world.actual.text or "").count("    bind 127.0.0.1:8404\n") == 1
    assert world.plan(Verb.FOLLOW) == ()


def test_a_port_for_metrics_that_somebody_has_costs_no_listener(make_world) -> None:
    """Another program, or a listener: the status says so."""
    world = make_world(WEB, metrics_port="8404")
    world.actual = replace(world.actual, busy=frozenset({("127.0.0.1", 8404)}))
    assert world.notes(Verb.START) == ["metrics: port 8404 on 127.0.0.1 is taken by another process; `ss -ltnp` shows which"]
    world = make_world(WEB, metrics_port="80")
    world.converge()
    assert world.notes() == ["metrics_port=80 is the port of prod/svc/web:main; choose another"]
    assert "bind *:80\n" in (world.actual.text or "")


def test_metrics_alone_are_no_reason_to_close_the_listeners(make_world) -> None:
    """When no label is found, the last good listeners stay."""
    world = make_world(WEB, metrics_port="8404")
    world.converge()
    assert world.turn({}).plan(Verb.FOLLOW) == ()
    assert "the last good listeners stay" in world.notes()[0]
