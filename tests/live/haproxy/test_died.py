"""An HAProxy that dies is started again by its follower; one that was stopped stays stopped."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.cluster.types import Instance, Object
from osvc_ha.lab.process import residents
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy import SYSTEM

PATIENCE = 30.0
INGRESS = "prod/svc/ingress"


@pytest.fixture
def served(make_front, group, ports):
    """HAProxy as a resource of a service, with one listener to a Redis of this node."""
    front = make_front(path=INGRESS)
    front.port = next(ports)
    front.service("web", front.port, "tcp", up=("n1",), target_port=group.port)
    here(front, "up")
    front.start()
    front.await_up("n1")
    return front


def here(front, avail: str, **more: object) -> None:
    """What OpenSVC says of the service that HAProxy is in."""
    front.objects[INGRESS] = Object(INGRESS, ("n1",), {"n1": Instance("n1", avail, **more)}, "flex")


def kill(front) -> None:
    """SIGKILL for the master process. Its workers may still live."""
    (pid,) = SYSTEM.failover.servers(SYSTEM.observe(front.config, front.cluster, front.host))
    os.kill(pid, signal.SIGKILL)
    wait_until("it has ended", lambda: not front.host.alive(pid), PATIENCE)


def test_a_dead_haproxy_is_started_again(served, ask) -> None:
    """The port answers again, whether or not its workers have ended by then."""
    for _ in range(5):
        kill(served)
        steps = served.do(Verb.TAKEOVER).steps
        assert ask(served.addresses["n1"], served.port, "PING") == "+PONG\r\n"
        assert [step.do for step in steps] == ["start again"]
        assert not served.do(Verb.TAKEOVER).steps


def test_a_start_after_a_crash_leaves_one_haproxy(served, ask) -> None:
    """The agent's START may come while the workers still end."""
    kill(served)
    served.start()
    assert ask(served.addresses["n1"], served.port, "PING") == "+PONG\r\n"
    wait_until("one master, one worker", lambda: len(residents(served.directory)) == 2, PATIENCE)


@pytest.mark.parametrize("instance", [{"avail": "up", "state": "stopping"}, {"avail": "up", "frozen": True}, {"avail": "down"}])
def test_a_dead_haproxy_stays_dead_where_the_agent_would_not_start_it(served, instance) -> None:
    """Because OpenSVC stops the service, or a person has frozen it, or it does not run here."""
    kill(served)
    here(served, **instance)
    assert not served.do(Verb.TAKEOVER).steps


def test_a_stopped_haproxy_stays_stopped(served) -> None:
    """Although OpenSVC still says that the service is up, and although the plan was made before the stop."""
    kill(served)
    actual = SYSTEM.observe(served.config, served.cluster, served.host)
    (step,) = SYSTEM.plan(actual, SYSTEM.desired(served.config, served.cluster, Verb.TAKEOVER))
    served.start()
    served.do(Verb.STOP)
    SYSTEM.apply(served.config, step, served.host)
    assert not served.do(Verb.TAKEOVER).steps
    wait_until("nothing is left", lambda: residents(served.directory) == [], PATIENCE)


def test_an_haproxy_started_by_hand_is_left_alone(served) -> None:
    """The pid file is that of an earlier one."""
    pid = served.worker()
    served.host.replace(served.config.pid_file, "999999999\n")
    assert not served.do(Verb.TAKEOVER).steps
    served.start()
    assert served.worker() == pid


def test_the_redis_master_is_open_at_once(make_front, group, ports, ask) -> None:
    """Its Sentinels agree on it, so HAProxy need not watch it for ``claim`` first."""
    front = make_front(path=INGRESS, claim="2800")
    port = next(ports)
    front.service("cache", port, "redis", target_port=group.port, sentinel_port=group.sentinel_port)
    here(front, "up")
    group.await_gate()
    front.start()
    kill(front)
    with ThreadPoolExecutor(1) as pool:
        again = pool.submit(front.do, Verb.TAKEOVER)
        wait_until("a client is served", lambda: "master" in ask(front.addresses["n1"], port, "ROLE"), PATIENCE)
        assert "key=" in front.say("show table lease"), "served by the push, which outlasts claim"
        again.result()
    wait_until("its own checks agree", lambda: front.say("show table lease").count("key=") == 0, PATIENCE)
    assert "master" in ask(front.addresses["n1"], port, "ROLE")
