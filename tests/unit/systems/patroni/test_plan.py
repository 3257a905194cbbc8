"""What is done, and what is refused, in a cluster of three whose leader is n1."""

import dataclasses
import json
from dataclasses import replace

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni.client.given import read_given
from osvc_ha.systems.patroni.plan import notes, plan
from osvc_ha.systems.patroni.plan.start import newest
from osvc_ha.systems.patroni.state import Actual, Answer, Disk, Given, Server
from osvc_ha.systems.patroni.state.keys import FIRST, Position, Stored
from osvc_ha.systems.patroni.state.rendering import MARK, dynamic, files
from tests.support.stores.patroni_looks import LEADER, NODES, REPLICAS, dead, seen, wanted

PAUSED = {"config": '{"pause": true}'}


@pytest.mark.parametrize(
    ("verb", "actual", "steps", "words"),
    [
        (Verb.STOP, seen(PAUSED), "resolve", "is paused"),
        (Verb.STOP, seen(answers={"n1": LEADER}), "wait", "nobody can take over"),
        (Verb.STOP, seen(answers={"n1": LEADER}, closed=("n2", "n3")), "end", ""),
        (Verb.START, Actual(no_etcd="no leader"), "wait", "start etcd first"),
        (Verb.START, dead(disk=Disk(True, Position("8"))), "resolve", "choose another scope"),
        (Verb.START, dead({"members/other": "{}"}), "resolve", "another cluster"),
        (Verb.START, dead(files={"patroni.yml": "scope: theirs"}), "resolve", "not written by osvc_ha"),
        (Verb.START, Actual(stored=Stored({"initialize": "", FIRST: "n1"})), "delete", "interrupted"),
        (Verb.START, dead({"leader": "n2"}, major=17, answers={"n2": LEADER._replace(major=15)}), "resolve", "install PostgreSQL 15 here"),
        (Verb.TAKEOVER, seen(postmaster=0), "wake", ""),
        (Verb.TAKEOVER, dead(postmaster=6), "launch", ""),
        (Verb.TAKEOVER, dead(), "delete await launch", "both died"),
        (Verb.TAKEOVER, dead({"config": '{"synchronous_mode": false}'}), "launch", ""),
        (Verb.TAKEOVER, dead(PAUSED), "", ""),
        (Verb.TAKEOVER, dead(files={}), "", ""),
    ],
)
def test_each_trouble_has_its_steps(verb, actual, steps, words):
    """And the reason is said."""
    found = plan(actual, wanted(verb))
    assert " ".join(one.do for one in found) == steps and words in " ".join(one.why for one in found)


@pytest.mark.parametrize(
    ("other", "best"),
    [(("7", 1, 50), "n1"), (("7", 2, 50), "n2"), ((), "n1"), (("8", 1, 50), ""), (("7", 1, 0), ""), (("7", 1, 50, True), "")],
)
def test_the_newest_data_needs_proof(other, best):
    """Another database, an unknown position and a second primary are left to a person."""
    assert newest({"n1": Position("7", 1, 90, True), "n2": Position(*other)}, wanted(Verb.START)) == best


def test_two_primaries_are_a_warning():
    """It names the real one."""
    assert "each run as a primary, and etcd names n1" in notes(seen(answers={"n1": LEADER, "n2": LEADER}), wanted(Verb.START))[0]


def test_a_member_of_a_cluster_cannot_make_a_new_database():
    """Even if it was the first."""
    assert "bootstrap" not in files(seen({FIRST: "n1"}), wanted(Verb.START))["patroni.yml"]


def test_a_setting_that_is_taken_back_goes_and_a_persons_stays():
    """Both are in one document in etcd."""
    before = json.loads(json.dumps(dynamic(seen(), wanted(Verb.START, node_silence="4"))))
    before["postgresql"]["parameters"]["work_mem"] = "1GB"
    after = dynamic(seen({"config": json.dumps(before)}), wanted(Verb.START))["postgresql"]["parameters"]
    assert after["work_mem"] == "1GB" and "wal_receiver_timeout" not in after


@pytest.mark.parametrize("keywords", [{"ttl": "19"}, {"retry_timeout": "10"}, {"synchronous": "false", "node_silence": "4"}])
def test_p2_times_that_are_unsafe_are_refused(keywords):
    """Patroni would change them, and say so only in its log."""
    with pytest.raises(ConfigError):
        wanted(Verb.START, **keywords)


@pytest.mark.parametrize("text", ["a: [hunter2", "- hunter2", "postgres: {}", "postgresql: hunter2", "postgresql: {data_dir: /hunter2}"])
def test_wrong_settings_are_named_and_not_quoted(text, tmp_path):
    """The file may hold passwords."""
    for name in ("secret", "settings"):
        Host().replace(tmp_path / name, text, 0o600)
    config = wanted(Verb.START, password_file=f"{tmp_path}/secret", settings=f"{tmp_path}/settings", directory=str(tmp_path)).config
    trouble = read_given(config, Host()).trouble
    assert trouble.startswith("settings=") and "hunter2" not in trouble


@pytest.mark.parametrize(("versions", "mode", "timeout"), [("444", "quorum", "10s"), ("443", True, "5s")])
def test_e2_a_lost_standby_holds_no_commit_for_long(versions, mode, timeout):
    """Any standby confirms, once every member knows quorum commit."""
    members = {f"members/{node}": json.dumps({"version": f"{major}.0.2"}) for node, major in zip(NODES, versions)}
    found = dynamic(seen(members), wanted(Verb.START))
    assert (found["synchronous_mode"], found["postgresql"]["parameters"].get("wal_sender_timeout")) == (mode, timeout)


def test_e3_only_a_person_gives_up_commits():
    """The leader and its synchronous standby are lost together."""
    actual = seen({"leader": "", "sync": '{"leader": "n2", "sync_standby": "n3"}'}, answers={"n1": Answer("running")})
    (step,) = plan(actual, wanted(Verb.START))
    assert step.do == "wait" and "only on n2 n3" in step.why and "failover`" in step.why


def test_e4_a_leader_whose_postgres_is_dead_is_not_up():
    """Although its Patroni says so."""
    assert [one.why for one in plan(seen(server=Server()), wanted(Verb.START))] == ["PostgreSQL does not run"]


def test_e6_a_leader_in_failsafe_mode_is_a_warning():
    """It serves without etcd, and would not survive the next loss."""
    assert "no failover is possible" in plan(seen(no_etcd="no leader"), wanted(Verb.START))[0].why


@pytest.mark.parametrize("last", [True, False])
def test_e7_only_the_last_member_deletes_the_keys(last):
    """The others still need them."""
    found = plan(dead(files={"patroni.yml": MARK}), replace(wanted(Verb.UNPROVISION), last=last))
    assert [one.do for one in found] == ["clear" if last else "tidy"]


def test_e10_patroni_may_not_delete_data_that_it_cannot_rewind():
    """A person decides that."""
    text = files(Actual(stored=Stored({FIRST: "n1"})), wanted(Verb.START))["patroni.yml"]
    assert "use_pg_rewind" in text and "remove_data_directory" not in text


@pytest.mark.parametrize(("silence", "steps"), [("0", []), ("4", ["delete"])])
def test_e13_a_frozen_leader_keeps_its_key_unless_a_keyword_says_otherwise(silence, steps):
    """A snapshot of its machine may take as long as the ttl."""
    desired = replace(wanted(Verb.TAKEOVER, node_silence=silence), local="n2", silent=("n1",), dead=("n1",))
    assert [one.do for one in plan(seen(answers=REPLICAS), desired)] == steps


def test_e14_etcd_gets_a_certificate_and_no_password():
    """An upgrade of etcd has locked out clients that log in."""
    text = files(seen(given=Given(copies={"etcd-ca.pem": "", "etcd.pem": ""})), wanted(Verb.START, etcd_ca="/ca"))["patroni.yml"]
    assert set(json.loads(text.removeprefix(MARK))["etcd3"]) == {"hosts", "protocol", "cacert", "cert"}


def test_a_starting_patroni_asks_the_etcd_of_its_own_node_first():
    """It keeps that order while it runs. One that was started without the order needs no new file."""
    desired = dataclasses.replace(wanted(Verb.START), local="n2")
    written = files(seen(pid=0), desired)
    etcd = json.loads(written["patroni.yml"].removeprefix(MARK))["etcd3"]
    assert etcd["use_proxies"] and etcd["hosts"] == [desired.etcd[node] for node in ("n2", "n1", "n3")]
    assert files(seen(pid=7, files=written), desired) == written
    assert "use_proxies" not in files(seen(pid=7, files={}), desired)["patroni.yml"]


def tags_of(verb, trips, **changed):
    actual = seen(round_trips=dict(zip(("n2", "n3"), trips)), **changed)
    return json.loads(files(actual, wanted(verb))["patroni.yml"].removeprefix(MARK)).get("tags", {})


@pytest.mark.parametrize(("trips", "priority"), [((1, 150), 2), ((150, 150), None), ((0, 3), None)])
def test_a_member_near_to_the_majority_is_preferred(trips, priority):
    """Nodes at equal distances get no tag."""
    assert tags_of(Verb.FOLLOW, trips).get("failover_priority") == priority


def test_only_a_follower_that_hears_all_members_changes_the_preference():
    """So a status check finds no difference, and a failover keeps the preference. A person's tag wins."""
    written = files(seen(round_trips={"n2": 1, "n3": 150}), wanted(Verb.FOLLOW))
    assert tags_of(Verb.START, (1, 150)) == tags_of(Verb.FOLLOW, (1, 1), files=written) == {}
    assert tags_of(Verb.START, (1, 1), files=written) == {"failover_priority": 2}
    assert tags_of(Verb.FOLLOW, (1, 1), files=written, answers={"n1": LEADER}) == {"failover_priority": 2}
    assert tags_of(Verb.FOLLOW, (1, 150), given=Given(settings={"tags": {"nofailover": True}})) == {"nofailover": True}


@pytest.mark.parametrize(
    ("keys", "nodes", "is_strict"),
    [
        ({}, 3, True),
        ({}, 2, False),
        ({"sync": "{}"}, 3, False),
        ({"sync": "{}", "config": '{"synchronous_mode": "quorum", "synchronous_mode_strict": true}'}, 3, True),
    ],
)
def test_three_members_need_a_replica_once_they_have_had_one(keys, nodes, is_strict):
    """A new database serves while its first replica copies it."""
    found = dynamic(seen(keys), replace(wanted(Verb.FOLLOW), scope=tuple(NODES)[:nodes]))
    assert found.get("synchronous_mode_strict", False) == is_strict
