"""The status of agent 3.0.3, which names its maps in the singular."""

import json

import pytest

from osvc_ha.admin.doctor import parsing
from osvc_ha.admin.doctor.runs import read_runs
from osvc_ha.agents import rest
from osvc_ha.agents.last_heard import add_last_heard
from osvc_ha.agents.moments import moment
from osvc_ha.agents.monitors import reports_in
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.v3 import cluster_from_v3
from osvc_ha.host import Completed
from osvc_ha.lab.testing import FakeHost

WEB = "root/svc/web"


@pytest.fixture
def status(sample):
    return sample("opensvc3/released")


def test_the_heartbeats_say_who_is_alive(status):
    """Without its peers, each node would take itself for cut off."""
    cluster = add_last_heard(cluster_from_v3(status, {}, "n1"), status)
    assert cluster.alive() == ("n1", "n2")
    assert cluster.node("n3").last_heard == dict.fromkeys(("n1", "n2"), moment("2027-01-09T15:56:42Z"))


def test_a_release_is_told_from_its_candidates(status):
    """Only those pass a secret with a line break on, and their projects have to keep updating and restoring."""
    assert not cluster_from_v3(status, {}, "n1").has_candidate
    del status["cluster"]["node"]["n1"]["agent"]
    assert cluster_from_v3(status, {}, "n1").has_candidate


def test_a_stopped_instance_is_not_frozen(status):
    """A snapshot keeps the flag."""
    cluster = cluster_from_v3(status, {}, "n1")
    for service in (cluster.object(WEB), cluster_from_snapshot(snapshot_of(cluster)).object(WEB)):
        assert [(instance.stopped, instance.frozen) for instance in service.instances.values()] == [(True, False)] * 2


def test_an_evicted_instance_has_failed_to_start(status):
    """So its node tries it again, as after the `monitor_action` of an earlier agent."""
    status["cluster"]["node"]["n1"]["instance"]["web"]["monitor"]["state"] = "evicted"
    assert cluster_from_v3(status, {}, "n1").object(WEB).instances["n1"].state == "start failed"


def test_a_report_has_the_resources_the_votes_and_the_stops(status, monkeypatch):
    """The answer about one instance has the same form."""
    report = reports_in("3", status, "n1")["n1"]
    assert (report.down, report.votes, report.flags) == ({WEB: ("app#1",)}, (1, 1), {})
    assert report.stops == {WEB: moment("2027-01-09T15:57:05.884294812Z", exact=True)}
    monkeypatch.setattr(rest, "instance_status", lambda *_: status["cluster"]["node"]["n1"]["instance"]["web"]["status"])
    assert rest.instance_resources(None, None, WEB, "n1")["app#1"]["status"] == "down"


def test_the_doctor_reads_the_version_and_the_arbitrators(status):
    """The version is no longer a part of the node's status."""
    cluster = cluster_from_v3(status, {}, "n1")
    facts = parsing.make_agent_facts(cluster, {}, discover(cluster, ()), ())
    node = parsing.add_status_of_v3(facts, status, {}).nodes["n1"]
    assert (node.version, node.votes) == ("v3.0.3", {"a": "up"})


def test_a_schedule_without_a_next_run_hides_no_other(status):
    """Its time is null."""
    entries = [
        {"key": "comp_schedule", "schedule": "~00:00-06:00", "next_run_at": None},
        {"key": "status_schedule", "schedule": "@10m", "next_run_at": "1970-01-01T00:10:00Z"},
    ]
    listed = json.dumps({"items": [{"meta": {"node": "n1", "object": "web"}, "data": entry} for entry in entries]})
    config = {"app#1": {"type": "forking", "start": "/usr/share/osvc-ha/bin/osvc-ha resource redis start"}}
    runs = read_runs(cluster_from_v3(status, {"web": config}, "n1"), FakeHost(programs={"om": Completed(0, listed, "")}))
    assert [(run.keyword, run.at) for run in runs] == [("status_schedule", 600)]
