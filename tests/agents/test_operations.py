"""Settings, metrics, rotation and the backup task, on the real agents."""

import pytest

from osvc_ha import PROGRAM
from osvc_ha.admin.install.migrating import DONE_FILE
from osvc_ha.agents.config_files import config_file
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.ha_lab import REDIS, TEMPLATES

pytestmark = pytest.mark.timeout(600)
SET = {"2.1": ("set", "--kw"), "3": ("config update", "--set")}
INSTANCE = {"2.1": "", "3": "instance"}


def test_values_of_a_running_service_take_effect(serving):
    """A setting on every server, one backup and one verification by the tasks of all nodes, and metrics after the follower's restart."""
    (command, option), local = SET[serving.agent.version], INSTANCE[serving.agent.version]
    values = "redis.maxmemory-policy=allkeys-lfu", "backup_command=cp -t /run", "metrics_dir=/run/exporter"
    serving.shell("n1", f"om {REDIS} {command} " + " ".join(f"{option} 'env.{one}'" for one in values))
    for node in serving.names:
        asked = f"redis-cli -h {serving.machines.addresses[node]} config get maxmemory-policy"
        serving.wait(f"the policy on {node}", lambda asked=asked: "allkeys-lfu" in serving.shell("n1", asked))
        serving.shell(node, f"om {REDIS} {local} run --rid task#backup")
    assert sum("prod.redis-000001" in serving.shell(node, "ls /run") for node in serving.names) == 1
    said = [serving.shell(node, f"om {REDIS} {local} run --rid task#verify 2>&1") for node in serving.names]
    assert sum(".restic/" in one and " restores: " in one for one in said) == 1, said
    assert len({serving.shell(node, f"{OSVC_HA} password {REDIS} --backups") for node in serving.names}) == 1
    serving.shell("n2", f"om {REDIS} {local} restart --rid app#2follow")
    healthy = f'osvc_ha_members_healthy{{path="{REDIS}",system="redis"}} 3'
    serving.wait("metrics", lambda: healthy in serving.shell("n2", "cat /run/exporter/*.prom; true"))


def test_an_install_rewrites_the_backup_task_of_d596bbc(serving):
    """The install on one node is enough for all. No server restarts, and the task takes a backup with the service's values."""
    command, option = SET[serving.agent.version]
    options = '--to {env.backup_dir} --keep {env.backup_keep} "--command={env.backup_command}"'
    former = f"{PROGRAM} redis backup --service {{namespace}}/{{kind}}/{{name}} {options}"
    values = f"task#backup.command={former}", "env.backup_dir=/run/migrated", "env.backup_command=cp -t /run/copied"

    def await_line(line):
        for node in serving.names:
            serving.wait(f"{line} on {node}", lambda node=node: line in serving.file(node, str(config_file(REDIS))).read_text())

    serving.shell("n1", f"om {REDIS} {command} " + " ".join(f"{option} '{one}'" for one in values))
    await_line(former)
    servers = [serving.shell(node, "pidof redis-server redis-sentinel") for node in serving.names]
    serving.file("n2", str(DONE_FILE)).unlink()
    serving.install("n2")
    await_line(f"{PROGRAM} backup {{namespace}}/{{kind}}/{{name}} --here {options}")
    for node in serving.names:
        serving.shell(node, f"mkdir /run/copied; om {REDIS} {INSTANCE[serving.agent.version]} run --rid task#backup")
    assert sum(".rdb" in serving.shell(node, "ls /run/copied") for node in serving.names) == 1
    assert [serving.shell(node, "pidof redis-server redis-sentinel") for node in serving.names] == servers


def test_a_generated_password_stays_rotated_after_a_restart(serving):
    """A start writes the files anew, from what the agents store."""
    path, ports = "prod/svc/closed", "--env port=7001 --env sentinel_port=7002 --env osvc.l4.port=7000"
    serving.make(path, f"{TEMPLATES}/{serving.agent.version}/redis.conf", f"--env nodes=n1 {ports}", width=1)
    serving.wait(f"{path} up", lambda: serving.placed(path))
    serving.shell("n1", f"umask 077; echo rotated >/run/new; {OSVC_HA} rotate-password {path} --new /run/new --finish --yes")
    for word in ("stop", "start"):
        serving.order("n1", word, seconds=90.0, path=path)
    assert serving.shell("n1", f"{OSVC_HA} password {path}") == "rotated\n"
    asked = f"REDISCLI_AUTH=rotated redis-cli -h {serving.machines.addresses['n1']} -p 7000 ping; true"
    serving.wait("an answer through the listener", lambda: "PONG" in serving.shell("n1", asked))
    serving.wait(f"{path} up", lambda: serving.placed(path))
    serving.order("n1", "purge", seconds=90.0, path=path)
