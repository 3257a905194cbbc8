"""The runbook of docs/upgrade.md for osvc_ha, under a writer."""

import os
import sys

import pytest

from osvc_ha.lab.load import start_client, survivors
from osvc_ha.lab.scenes import run_under
from tests.support.inputs.released import PREVIOUS_RELEASE, unpack

MIXED_SECONDS = int(os.environ.get("MIXED_SECONDS", "0"))


@pytest.mark.timeout(500 + MIXED_SECONDS)
def test_nodes_with_the_last_release_of_osvc_ha_work_beside_newer_ones(redis):
    """One node after the other gets this version and new followers, while the master is moved again and again."""
    folder, old = redis.run.directory / "release", set(redis.nodes)
    folder.mkdir()
    unpack("osvc_ha", folder, PREVIOUS_RELEASE)
    redis.inside = lambda node: ["env", "-C", str(folder)] if node in old else []
    assert str(folder) in redis.host.run([*redis.inside("n1"), sys.executable, "-c", "import osvc_ha; print(osvc_ha)"], 60).out
    redis.bring_up("n1")
    client = start_client(redis.run, "writer", redis.addresses["n2"], redis.write_port, rate=5)
    for node in redis.nodes:
        redis.start_member_watch(node)

    def move():
        master = redis.await_master()
        redis.stop(master)
        redis.start(master)

    def upgrade():
        for node in redis.nodes:
            old.remove(node)
            for followers, start in ((redis.watchers, redis.start_watch), (redis.member_watchers, redis.start_member_watch)):
                followers[node].terminate()
                start(node)
            redis.host.wait(move, MIXED_SECONDS / 2 if old else 0, 120)

    [ledger] = run_under([client], upgrade)
    assert ledger.acked <= set(survivors([client], redis.addresses[redis.await_master()], redis.redis_port)[client.name])
    redis.await_listeners()
