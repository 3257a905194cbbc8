"""A Redis master that is busy keeps its clients for down_after, and no longer."""

from __future__ import annotations

import shutil

import pytest

from osvc_ha.lab.processes import wait_until

PATIENCE = 30.0
# Longer than three checks take. Redis says nothing in its first half, and -BUSY in the second.
SCRIPT = (
    "EVAL \"local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end "
    "local stop = now() + 4 while now() < stop do end return 'done'\" 0"
)


@pytest.mark.parametrize("tls", [False, True])
def test_a_slow_script_closes_no_session(front, run, addresses, ports, make_group, certificate, ask, tls) -> None:
    """Its own client gets the answer. A master that stays silent for down_after is closed, though the Sentinels still name it."""
    pem = certificate if tls else ""
    group = make_group(run, addresses, next(ports), next(ports), master="n3", pem=pem)
    for node in addresses:
        assert group.ask_sentinel(node, "SENTINEL SET cache down-after-milliseconds 600000") == "+OK\r\n"
    assert group.ask("n3", "CONFIG SET lua-time-limit 2000") == "+OK\r\n"
    labels = {"target_port": group.port, "sentinel_port": group.sentinel_port}
    if tls:
        shutil.copy(pem, front.credentials / "own.pem")
        (front.credentials / "own.pem").chmod(0o600)
        labels.update(check_tls="true", check_cert=front.credentials / "own.pem")
    port = next(ports)
    front.service("cache", port, "redis", **labels)
    env = front.objects["prod/svc/cache"].env
    env["down_after"] = "60000"
    front.start()
    front.await_up("n3")
    assert ask(addresses["n1"], port, SCRIPT, pem) == "$4\r\ndone\r\n"
    assert front.up() == ("n3",)

    env["down_after"] = "2000"
    front.follow()
    group.servers["n3"].pause()
    wait_until("it is closed", lambda: front.up() == (), PATIENCE)
