"""A listener on a port that its own service needs: it serves where the port is free, and the service comes first."""

from __future__ import annotations

from dataclasses import replace

import pytest

from osvc_ha.cluster.types import Instance, Object
from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy.state import binds_in

PATH = "prod/svc/shop"
BACKEND = "l4:prod:svc:shop:main"


def placed(world, **instances: str):
    """Each node's instance as `avail` or `avail state`; a node that is not named is down."""
    found = {}
    for node in world.cluster.nodes:
        avail, _, state = instances.get(node, "down").partition(" ")
        found[node] = Instance(node, avail, state=state or "idle")
    objects = {**world.cluster.objects, PATH: replace(world.cluster.objects[PATH], instances=found)}
    world.cluster = replace(world.cluster, objects=objects)
    world.converge(Verb.FOLLOW if world.actual.running else Verb.START)
    assert world.plan(Verb.FOLLOW) == ()
    return world


def listens(world) -> bool:
    return ("*", 8080) in binds_in(world.actual.text)


@pytest.fixture
def world(make_world):
    """HAProxy of n1, and a service with one port."""
    return make_world({PATH: {"labels": {"port": 8080, "target_port": 8080}}})


@pytest.mark.parametrize("here", ["down", "n/a", "undef", "down start failed"])
def test_it_serves_with_a_warning_and_never_leads_to_itself(world, here: str) -> None:
    """Also where the agent cannot tell whether the service runs here."""
    assert listens(placed(world, n1=here, n2="up"))
    assert world.actual.servers == {(BACKEND, "n1"): "maint", (BACKEND, "n2"): "ready", (BACKEND, "n3"): "maint"}
    assert "server n1 10.0.0.1:8080 weight 0\n    server n2 10.0.0.2:8080\n" in world.actual.text
    assert ["is a port that the service itself needs" in one for one in world.notes()] == [True]


@pytest.mark.parametrize("check", ["redis", "redis-replica", "mongo-primary", "patroni"])
def test_an_elected_server_on_its_own_address_gets_no_client(make_world, check: str) -> None:
    """Placement does not close these servers, and HAProxy's own port would pass the check for the real primary."""
    world = placed(make_world({PATH: {"labels": {"port": 8080, "target_port": 8080, "check": check}}}), n2="up")
    assert {state for (backend, node), state in world.actual.servers.items() if backend.startswith("l4:") and node == "n1"} == {"maint"}


@pytest.mark.parametrize(
    "then",
    [{"n2": "up stopping"}, {}, {"n1": "down ready"}, {"n1": "down starting", "n2": "up"}, {"n1": "up"}],
    ids=["a move begins", "it runs nowhere", "a failover", "a second instance", "it has moved here"],
)
def test_the_port_is_released_before_the_service_starts_here(world, then: dict[str, str]) -> None:
    """The listener comes back when the service runs elsewhere again."""
    assert listens(placed(world, n2="up"))
    assert not listens(placed(world, **then))
    assert listens(placed(world, n3="up"))


def test_the_port_of_a_running_instance_is_not_taken(world) -> None:
    """Its server may be restarting."""
    assert not listens(placed(world, n1="up", n2="up"))
    assert f"{PATH}:main: port 8080 is left to the service, which runs on this node" in world.notes()


def test_a_listener_that_serves_beside_a_running_instance_goes_on(world) -> None:
    """The instance is up without the port, so it does not need the port now."""
    placed(world, n2="up")
    assert listens(placed(world, n1="up", n2="up"))
    assert world.actual.servers[BACKEND, "n1"] == "maint"


def test_a_port_that_another_process_has_is_left_to_it(world) -> None:
    """Such as the service's server, when the agent has not seen it yet."""
    world.actual = replace(world.actual, busy=frozenset({("10.0.0.1", 8080)}))
    world.turn({PATH: {"labels": {"port": 8080, "target_port": 8080}, "up": ["n2"]}})
    assert any("is taken by another process" in one for one in world.notes())
    world.converge()
    assert not listens(world)


def test_outside_the_scope_nothing_is_special(make_world) -> None:
    """No reload for a placement change, and no warning."""
    world = make_world({PATH: {"labels": {"port": 8080, "target_port": 8080}, "scope": ["n2", "n3"]}})
    before = placed(world, n2="up").actual.text
    assert (placed(world).actual.text, world.notes()) == (before, [])


def test_a_port_of_traefik_is_never_taken(world) -> None:
    """Also when the service needs that port too."""
    traefik = Object("prod/svc/http", ("n1",), {}, config={"app#1": {"type": "hatraefikd", "port": "8080"}})
    world.cluster = replace(world.cluster, objects={**world.cluster.objects, traefik.path: traefik})
    assert not listens(placed(world, n2="up"))
