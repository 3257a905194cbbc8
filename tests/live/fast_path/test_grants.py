"""The fast path in front of a real failover: how soon, and when not at all."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.systems.haproxy.client.fast_path import FastPath, FastPaths

if TYPE_CHECKING:
    from conftest import Three


def test_a_crashed_master_is_replaced_at_the_promotion(three: Three, paths: FastPaths) -> None:
    """HAProxy lets writes through to the new master when the elected Sentinel has promoted it, before that failover has ended."""
    path = _with_a_failover_that_drags_on(three, paths)
    three.servers["n1"].kill()
    wait_until("a grant", lambda: path.pushes > 0, 30)
    assert path.holder == "n2" and _fails_over(three, *three.addresses)
    wait_until("writes again", three.writable)


def test_a_hung_machine_delays_nothing(three: Three, paths: FastPaths) -> None:
    """Master and Sentinel of one node stop answering without closing anything; the others' word is enough, and as soon."""
    path = _with_a_failover_that_drags_on(three, paths)
    three.servers["n1"].pause()
    three.sentinels["n1"].pause()
    wait_until("a grant", lambda: path.pushes > 0, 30)
    assert path.holder == "n2" and _fails_over(three, "n2", "n3")


def _with_a_failover_that_drags_on(three: Three, paths: FastPaths) -> FastPath:
    """n3 refuses to follow another master, so the elected Sentinel waits for n3 until failover-timeout."""
    three.start_haproxy()
    assert three.ask_server("n3", "ACL", "SETUSER", "default", "-slaveof", "-replicaof") == "OK"
    return three.follow(paths)


def _fails_over(three: Three, *nodes: str) -> bool:
    return any("failover_in_progress" in str(three.ask_sentinel(node, "SENTINEL", "MASTER", "grp")) for node in nodes)


def test_a_minority_grants_nothing(three: Three, paths: FastPaths) -> None:
    """A failover forced through one Sentinel while the other two are silent is no majority's: granted only when they are back."""
    three.start_haproxy()
    path = three.follow(paths)
    three.sentinels["n2"].pause()
    three.sentinels["n3"].pause()
    three.servers["n1"].kill()
    before = path.looks
    assert three.ask_sentinel("n1", "SENTINEL", "FAILOVER", "grp") == "OK"
    wait_until("a replica is promoted", lambda: "n1" != _master(three) != "", 20)
    wait_until("the fast path looks closely", lambda: path.looks > before + 20, 20)
    assert (path.pushes, path.holder) == (0, "n1")
    three.sentinels["n2"].resume()
    three.sentinels["n3"].resume()
    wait_until("a grant", lambda: path.pushes > 0, 20)
    assert path.holder == _master(three)


def test_a_missing_runtime_socket_is_one_warning(three: Three, paths: FastPaths, caplog: pytest.LogCaptureFixture) -> None:
    """Without HAProxy the fast path says so once and goes on, ready for the next failover."""
    caplog.set_level(logging.INFO)
    path = three.follow(paths)
    three.servers["n1"].kill()
    wait_until("the new master is seen", lambda: path.holder == "n2", 20)
    wait_until("the Sentinels agree", lambda: all(_names(three, node) == three.addresses["n2"] for node in three.addresses), 20)
    assert path.is_alive() and path.pushes == 0
    warnings = [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]
    assert len(warnings) == 1 and "the push to HAProxy failed, and its own checks will find the master" in warnings[0]


def test_haproxy_gets_there_without_us(three: Three, paths: FastPaths) -> None:
    """With the fast path dead, HAProxy's own checks let writes through after the failover."""
    three.start_haproxy()
    three.follow(paths)
    paths.stop()
    three.servers["n1"].kill()
    wait_until("writes are refused", lambda: not three.writable(), 20)
    wait_until("writes again", three.writable, 20)
    assert _master(three) == "n2"


def _master(three: Three) -> str:
    roles = {node: three.ask_server(node, "ROLE") for node in ("n2", "n3")}
    return next((node for node, role in roles.items() if isinstance(role, list) and role[0] == "master"), "")


def _names(three: Three, node: str) -> str:
    reply = three.ask_sentinel(node, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "grp")
    return str(reply[0]) if isinstance(reply, list) else ""
