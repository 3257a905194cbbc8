"""The audit's remedies are pasted on the real agents. Then the risk is tried: a backup is taken, and a node loses power."""

import json
import re
import shutil
import tempfile
from functools import partial
from pathlib import Path

import pytest
from agent_lab import OSVC_HA
from ha_lab import HaLab
from planted import plant, until

pytestmark = pytest.mark.timeout(900)
PG, REDIS = "prod/svc/pg", "prod/svc/redis"
RUN = {"2.1": "run", "3": "instance run"}


@pytest.fixture
def lab(agent, bench):
    yield bench.take(f"remedies {agent.version}", lambda: HaLab(agent), HaLab.open_ssh)
    bench.clear()


@pytest.fixture
def share():
    """A folder that all nodes have, as a network mount would be."""
    with tempfile.TemporaryDirectory(prefix="osvc-ha-", dir="/srv") as folder:
        shutil.chown(folder, "postgres")
        yield Path(folder)


def find(lab, wanted):
    return list(filter(wanted, json.loads(lab.osvc_ha("n1", "audit", "--format=json", seconds=120).out)["findings"]))


def paste_remedy(lab, cause, **placeholders):
    (finding,) = find(lab, lambda finding: cause in finding["cause"])
    lab.shell("n1", re.sub("|".join(placeholders), lambda found: str(placeholders[found[0]]), finding["remedy"]), 600)
    until(f"an audit without {cause}", lambda: not find(lab, lambda finding: cause in finding["cause"]), 60)


def test_after_the_remedies_the_agent_s_task_leaves_backups_outside_of_the_node(lab, share):
    """One remedy can bring the next finding up."""
    for kind, path in (("postgres", PG), ("redis", REDIS)):
        lab.shell("n1", f"{OSVC_HA} create {kind} {path} --yes", 600)
    (share / "pgbackrest.conf").write_text(f"[global]\nrepo1-path={share}/repository\nrepo1-retention-full=7\n")
    (share / "upload").write_text(f'#!/bin/sh\ncp "$1" {share}\n')
    (share / "upload").chmod(0o755)
    for cause in ("no backup", "no scheduled backup", "each backup exists only"):
        paste_remedy(lab, cause, FILE=share / "pgbackrest.conf", PROGRAM=share / "upload")
    assert not find(lab, lambda finding: "backup" in finding["cause"])
    for node in lab.names:
        lab.shell(node, " && ".join(f"om {path} {RUN[lab.agent.version]} --rid task#backup" for path in (PG, REDIS)), 200)
    assert list(share.glob("*.rdb")) and list(share.glob("repository/backup/prod.pg/*F"))
    for path in (PG, REDIS):
        lab.shell("n2", f"{OSVC_HA} backup {path} --verify", 200)
    checks = json.loads(lab.osvc_ha("n1", "doctor", "--format=json", seconds=120).out)["checks"]
    assert [check["verdict"] for check in checks if check["name"] == "schedules"] == ["ok"]


def test_after_the_remedies_each_service_outlives_its_node(lab):
    """They are pasted as they are, on a node of the service."""

    def stops(finding):
        return finding["outcome"] == "stops" and finding["services"][0].rpartition("/")[2] in names

    def run_without(lost):
        found = lab.cluster(lab.others(lost)[0])
        return all(set(found.object(f"prod/svc/{name}").placed()) - {lost} for name in names)

    plant(lab, names := ("wide", "pinned", "manual", "frozen", "child"))
    until("four findings", lambda: len(find(lab, stops)) == 4, 60)
    for finding in find(lab, stops):
        lab.shell(finding["faults"][0], finding["remedy"])
    until("no finding", lambda: not find(lab, stops), 90)
    for lost in lab.names:
        lab.cut_power(lost)
        until(f"all without {lost}", partial(run_without, lost))
        lab.boot(lost)
        lab.wait_complete()
