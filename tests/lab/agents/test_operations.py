"""Drills, settings, metrics, rotation and the backup task, on the real agents."""

import json

import pytest
from agent_lab import OSVC_HA
from agreement import agree
from ha_lab import REDIS, TEMPLATES

pytestmark = [pytest.mark.agent, pytest.mark.timeout(600)]
SET = {"2.1": ("set", "--kw"), "3": ("config update", "--set")}
INSTANCE = {"2.1": "", "3": "instance"}


def shell(lab, node, line):
    done = lab.machines.run(node, ["sh", "-c", line], seconds=400.0)
    assert done.code == 0, done
    return done.out


@pytest.mark.parametrize("fault", ["move", "kill"])
def test_a_drill_leaves_the_service_whole(serving, fault):
    """On the master's own node, with no way to the others."""
    old, via = serving.master(), f"sh -c 'test {{node}} = {serving.master()} && exec {OSVC_HA} $*' sh"
    done = serving.machines.run(old, [OSVC_HA, "drill", REDIS, "--yes", "--fault", fault, "--format=json", "--via", via], seconds=400.0)
    verdict = json.loads(done.out)
    assert verdict.get("passed"), {**verdict, "rates": None}
    print(serving.agent.version, fault, verdict["outage"], verdict["stages"])
    assert serving.master() != old if fault == "move" else "noticed" in verdict["stages"]
    agree(serving)


def test_values_of_a_running_service_take_effect(serving):
    """A setting on every server, one backup by the task of all nodes, and metrics after the follower's restart."""
    (command, option), local = SET[serving.agent.version], INSTANCE[serving.agent.version]
    values = "redis.maxmemory-policy=allkeys-lfu", "backup_command=cp -t /run", "metrics_dir=/run/exporter"
    shell(serving, "n1", f"om {REDIS} {command} " + " ".join(f"{option} 'env.{one}'" for one in values))
    for node in serving.names:
        asked = f"redis-cli -h {serving.machines.addresses[node]} config get maxmemory-policy"
        serving.wait(f"the policy on {node}", lambda asked=asked: "allkeys-lfu" in shell(serving, "n1", asked))
        shell(serving, node, f"om {REDIS} {local} run --rid task#backup")
    assert sum("prod.redis-000001" in shell(serving, node, "ls /run") for node in serving.names) == 1
    shell(serving, "n2", f"om {REDIS} {local} restart --rid app#2follow")
    healthy = f'osvc_ha_members_healthy{{path="{REDIS}",system="redis"}} 3'
    serving.wait("metrics", lambda: healthy in shell(serving, "n2", "cat /run/exporter/*.prom; true"))


def test_a_generated_password_stays_rotated_after_a_restart(serving):
    """A start writes the files anew, from what the agents store."""
    path, ports = "prod/svc/closed", "--env port=7001 --env sentinel_port=7002 --env osvc.l4.port=7000"
    serving.make(path, f"{TEMPLATES}/{serving.agent.version}/redis.conf", f"--env nodes=n1 {ports}", width=1)
    serving.wait(f"{path} up", lambda: serving.placed(path))
    shell(serving, "n1", f"umask 077; echo rotated >/run/new; {OSVC_HA} redis rotate-password {path} --new /run/new --finish --yes")
    for word in ("stop", "start"):
        serving.order("n1", word, seconds=90.0, path=path)
    assert shell(serving, "n1", f"{OSVC_HA} password {path}") == "rotated\n"
    asked = f"REDISCLI_AUTH=rotated redis-cli -h {serving.machines.addresses['n1']} -p 7000 ping; true"
    serving.wait("an answer through the listener", lambda: "PONG" in shell(serving, "n1", asked))
    serving.wait(f"{path} up", lambda: serving.placed(path))
    serving.order("n1", "purge", seconds=90.0, path=path)
