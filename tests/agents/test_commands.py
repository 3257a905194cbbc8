"""What an operator types on a node of a running cluster, with nothing but the system's name."""

from __future__ import annotations

import json

import pytest

from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import INGRESS, REDIS, HaLab

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(300)]


def test_commands_speak_of_the_service_that_runs(serving: HaLab) -> None:
    """`plan redis stop` hands this very group over, and `status redis` calls it up: the keywords are the service's."""
    master = serving.master()
    done = serving.osvc_ha(master, "plan", "redis", "stop", seconds=60)
    assert done.code == 0 and "1. fence" in done.out and f"pause {master}" in done.out, done.words
    done = serving.osvc_ha(master, "status", "redis", "haproxy", seconds=60)
    assert "redis: up" in done.out and "haproxy: up" in done.out, done.words


def test_status_tells_its_age_and_what_is_open(serving: HaLab) -> None:
    """How long ago the agents looked, and that this Redis has no password though others reach it; the doctor says the same."""
    done = serving.osvc_ha("n1", "status", seconds=60)
    assert "instances evaluated" in done.out.splitlines()[0]
    open_door = f"redis-server of {REDIS} accepts clients at {serving.machines.addresses['n1']}:"
    assert open_door in done.out
    told = serving.osvc_ha("n1", "doctor", "--format", "json", seconds=90)
    rows = {row["name"]: row for row in json.loads(told.out)["checks"]}
    assert open_door in rows["strangers"]["found"]
    assert rows["env values"]["verdict"] == rows["server ports"]["verdict"] == rows["labels"]["verdict"] == "ok"


def test_status_after_a_boot_ends_with_0_only_when_the_node_serves(serving: HaLab) -> None:
    """It is asked from the agent's first answer on."""
    serving.cut_power("n2")
    serving.boot("n2")
    found = json.loads(serving.shell("n2", f"until {OSVC_HA} status --format json >/root/status; do :; done; cat /root/status"))
    assert found["states"] == {INGRESS: "serving", REDIS: "serving"}
    assert [store["in_sync"] for store in found["stores"]] == [3]
