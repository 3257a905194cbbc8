"""What the status, the doctor and the metrics say of backups."""

import os
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.admin.doctor.backups import judge_backups
from osvc_ha.admin.doctor.checks.services import check_backups as doctor
from osvc_ha.admin.doctor.facts import AgentFacts, Facts
from osvc_ha.admin.doctor.unused import find_unused_values
from osvc_ha.admin.doctor.used import read_used_keywords
from osvc_ha.cluster.backup_verdict import BACKUP, HOUR, Task, Verdict, read_max_age
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.machine import backup_history as history
from osvc_ha.machine.processes import identity
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.registry import find_systems, load_system
from osvc_ha.planner.types import Status

NOW, PATH = 1000 * HOUR, "prod/svc/db"
GOOD = Task(ended=NOW - 5 * HOUR, seconds=60, name="/b/7.rdb", node="n1")
FAILED = GOOD._replace(failed=NOW - 600, error="disk full")


def judged(backup=GOOD, verification=Task(), hours=48, since=0.0):  # noqa: B008
    return Verdict(PATH, backup, verification, hours * HOUR, since, NOW)


def cluster_with(config, avail="up"):
    return Cluster("1", "lab", "n1", {"n1": Node("n1", True)}, {PATH: Object(PATH, ("n1",), {"n1": Instance("n1", avail)}, config=config)})


@pytest.mark.parametrize(
    ("verdict", "words"),
    [
        (judged(), ""),
        (judged(FAILED), "the backup failed 10 min ago (disk full); the last good one was 5 h ago"),
        (judged(FAILED._replace(passed=NOW, to="n2")), ""),
        (judged(FAILED._replace(pid=7, began=NOW)), "the backup failed"),
        (judged(verification=FAILED), f"run `osvc-ha backup {PATH} --verify`"),
        (judged(GOOD._replace(pid=7, began=NOW - 0.9 * HOUR), hours=1), ""),
        (judged(GOOD._replace(pid=7, began=NOW - 3 * HOUR)), "the backup has run for 3 h"),
        (judged(GOOD._replace(pid=7, began=NOW - 3 * HOUR, seconds=2 * HOUR)), ""),
        (judged(hours=4), "no backup has run for more than 4 h"),
        (judged(GOOD._replace(passed=NOW - HOUR), hours=4), ""),
        (judged(Task(), since=NOW - HOUR), ""),
        (judged(Task()), "no good one is recorded on this node"),
        (judged(Task(), hours=0), ""),
    ],
)
def test_a_backup_that_fails_hangs_or_is_missed_is_one_warning(verdict, words):
    """And the metrics say the same."""
    assert [words in line for line in verdict.warnings()] == ([True] if words else [])
    numbers = verdict.measures()
    alarming = [one for one in numbers if (one.name == "backup_failed" and one.value) or ("due" in one.name and one.value < NOW)]
    assert bool(alarming) == bool(words)


@pytest.mark.parametrize(
    ("env", "hours"),
    [
        ({}, 0),
        ({"backup_schedule": "@0"}, 0),
        ({"backup_schedule": "02:00-04:00", "backup_max_age": ""}, 48),
        ({"backup_schedule": "02:00-04:00 sun"}, 192),
        ({"backup_schedule": "@0", "backup_max_age": "30"}, 30),
        ({"backup_schedule": "02:00", "backup_max_age": "soon"}, 48),
    ],
)
def test_the_schedule_says_when_a_backup_is_missed(env, hours):
    """Unless backup_max_age does, which the doctor does not call unused."""
    task = {"task#backup": {"schedule": "{env.backup_schedule}"}} if env else {}
    cluster = cluster_with({"env": env, "app#1": {"type": "haredis"}, **task})
    assert read_max_age(cluster.object(PATH)) == hours * HOUR and not find_unused_values(cluster)


@pytest.mark.parametrize("name", find_systems("backup"))
def test_status_and_doctor_name_a_backup_that_was_killed(name, tmp_path):
    """For each system, while its instance runs. The status stays up, and unprovisioning leaves no file."""
    system, host, keywords = load_system(name), Host(), {"directory": str(tmp_path / "data"), "password_file": "/etc/secret"}
    keywords.update({"username": "admin", "keyfile": "/etc/key"} if name == "mongo" else {})
    config, cluster = system.parse({"path": PATH, **keywords}), cluster_with({"app#1": {"type": f"ha{name}", **keywords}})
    (tmp_path / "data").mkdir()

    def health(status=Status.UP):
        return history.with_backups(Health(status), system, config, cluster, None, host)

    running = GOOD._replace(began=host.now(), pid=os.getpid(), identity=identity(os.getpid(), host))
    history.write(config, BACKUP, running, host)
    assert not health().lines and [fact for fact, _ in health().facts] == ["last good backup", "running backup"]
    history.write(config, BACKUP, running._replace(identity="of an earlier process"), host)
    assert health().status is Status.UP and "it was killed" in health().lines[0] and health(Status.DOWN) == Health(Status.DOWN)

    used = read_used_keywords(cluster, lambda path, rid: cluster.object(path).config[rid], {})
    facts = Facts(AgentFacts("3", "n1", (), {}), backups=tuple(judge_backups(cluster, used.services, host)))
    assert "it was killed" in doctor(facts).found and doctor(facts).fix == f"osvc-ha backup {PATH}"
    assert doctor(replace(facts, backups=(judged(),))).found == f"{PATH}: last good backup 5 h ago, /b/7.rdb on n1"
    history.forget(system, config, host)
    assert os.listdir(tmp_path) == ["data"]


@pytest.mark.parametrize("text", ["", "[]", "{", '{"pid": "many"}', '{"ended": null}'])
def test_a_damaged_record_counts_as_none(text, tmp_path):
    """The status goes on."""
    (tmp_path / ".data.last-backup").write_text(text)
    assert history.read(SimpleNamespace(directory=tmp_path / "data"), BACKUP, Host()) == Task()
