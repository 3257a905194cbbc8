"""Where the keyword `settings` goes, and what status says when a server runs with something else."""

import json
from dataclasses import replace

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni.client.given import read_given
from osvc_ha.systems.patroni.plan import notes, plan
from osvc_ha.systems.patroni.plan.differences import RESTART, Difference, turns, wanted_parameters
from osvc_ha.systems.patroni.state import Actual, Given, Server
from osvc_ha.systems.patroni.state.keys import FIRST, Stored
from osvc_ha.systems.patroni.state.parameters import InForce, Parameter
from osvc_ha.systems.patroni.state.rendering import MARK, dynamic, files, postgresql
from tests.support.stores.patroni_looks import dead, seen, wanted

START = wanted(Verb.START)
ALIASES = "tags:\n  a0: &a0 [x]\n" + "".join(f"  a{level + 1}: &a{level + 1} [{f'*a{level}, ' * 9}]\n" for level in range(12))
ARCHIVE = "AWS_SECRET_ACCESS_KEY=Key4711 wal-g wal-push %p"
REJECT, ALLOW, LISTENERS = "host all report all reject", "host shop app 10.0.0.0/8 md5", "host all all 10.0.0.2/32 scram-sha-256"
WORK_MEM = Parameter("4096", "4MB", "integer", "kB", "64", "2147483647", "default")
CONNECTIONS = Parameter("100", "100", "integer", "", "1", "262143", "command line", True, filed="100", valid=True)


def local(**section):
    return {"postgresql": section}


def shared(**section):
    return {"bootstrap": {"dcs": {"postgresql": section}}}


def given_with(text, folder):
    for name, content in (("secret", "password"), ("settings", text)):
        Host().replace(folder / name, content, 0o600)
    config = wanted(Verb.START, password_file=f"{folder}/secret", settings=f"{folder}/settings", directory=str(folder)).config
    return read_given(config, Host())


def running(settings, desired=START, keys=(), **parameters):
    """A leader that has taken everything, but for these parameters. None: it has no such parameter."""
    actual = seen(keys, given=Given(settings=settings))
    taken = {name: Parameter(text, text, "string", filed=text) for name, text in wanted_parameters(actual, desired).items()}
    told = {name: one for name, one in {**taken, **parameters}.items() if one}
    return replace(actual, server=Server("", True, in_force=InForce(told, tuple(postgresql(actual, desired)["pg_hba"]))))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("tags: {a: 1}\nlog: {}\ntags: {b: 2}", "line 3: tags is set twice"),
        ("postgresql:\n  parameters:\n    work_mem: 1\n    work_mem: 2", "line 4: work_mem is set twice"),
        (ALIASES, "with its aliases written out"),
        ("tags: &a {b: *a}", "levels deep"),
        ("bootstrap: {pg_hba: host all all all reject}", "bootstrap.pg_hba is no list"),
        ("tags: &a {b: 1}\nlog: {<<: *a, b: 2}", ""),
    ],
    ids=["section", "parameter", "aliases", "cycle", "rules", "merge"],
)
def test_a_key_that_is_set_twice_and_endless_aliases_are_refused(text, words, tmp_path):
    """Overriding a merged key is no mistake."""
    trouble = given_with(text, tmp_path).trouble
    assert words in trouble and bool(trouble) == bool(words)


def test_a_mistake_in_the_settings_keeps_the_last_good_state(tmp_path):
    """A member runs on and starts again, with a warning. A new member does not start."""
    given = given_with("tags: {}\ntags: {}", tmp_path)
    assert plan(seen(given=given), START) == () and "set twice; remove one; the last good" in notes(seen(given=given), START)[-1]
    assert [one.on for one in plan(dead(given=given, files={"patroni.yml": MARK + "{}"}), START)] == ["started", "patroni"]
    assert [one.do for one in plan(dead(given=given, files={}), START)] == ["resolve"]


def test_commands_and_secrets_of_the_settings_stay_out_of_etcd():
    """Patroni shows that configuration to everybody. They take effect from patroni.yml, and an earlier copy in etcd is removed."""
    recovery = {"restore_command": "get Key4711"}
    given = Given(settings=shared(parameters={"archive_command": ARCHIVE, "work_mem": "8MB"}, recovery_conf=recovery))
    before = dynamic(seen(given=given), wanted(Verb.START, launch="false"))
    actual = seen({"config": json.dumps(before)}, given=given)
    after, own = dynamic(actual, START), postgresql(actual, START)
    assert "Key4711" in json.dumps(before) and "Key4711" not in json.dumps(after) and after["postgresql"]["parameters"]["work_mem"] == "8MB"
    assert (own["parameters"]["archive_command"], own["recovery_conf"]) == (ARCHIVE, recovery)
    first = files(Actual(given=given, stored=Stored({FIRST: "n1"})), START)["patroni.yml"]
    assert "Key4711" not in json.dumps(json.loads(first.removeprefix(MARK))["bootstrap"])


def test_a_secret_that_is_in_etcd_is_a_warning():
    """Whoever put it there. The warning names the setting and not the secret."""
    (warning,) = notes(running({}, keys={"config": json.dumps({"standby_cluster": {"restore_command": ARCHIVE}})}), START)
    assert "standby_cluster.restore_command to clients without a login" in warning and "Key4711" not in warning


def test_what_patroni_takes_only_from_etcd_goes_there():
    """Other parameters stay with the node, unless a container has its patroni.yml."""
    actual = seen(given=Given(settings=local(parameters={"max_connections": 300, "work_mem": "9MB"}, use_slots=False)))
    found = dynamic(actual, START)["postgresql"]
    assert (found["parameters"]["max_connections"], found["use_slots"], "work_mem" in found["parameters"]) == (300, False, False)
    assert dynamic(actual, wanted(Verb.START, launch="false"))["postgresql"]["parameters"]["work_mem"] == "9MB"


def test_the_settings_win_over_our_defaults_and_not_over_a_keyword():
    """pgBackRest goes on archiving, and status says so."""
    desired = wanted(Verb.START, pgbackrest_config="/etc/pgbackrest.conf")
    actual = running(shared(parameters={"archive_timeout": 300, "archive_command": ARCHIVE, "archive_mode": True}), desired)
    found = wanted_parameters(actual, desired)
    assert found["archive_timeout"] == "300" and found["archive_command"].startswith("pgbackrest")
    (warning,) = notes(actual, desired)
    assert "archive_command below bootstrap.dcs of the settings has no effect" in warning and "Key4711" not in warning


@pytest.mark.parametrize("settings", [shared(pg_hba=[REJECT]), {"bootstrap": {"pg_hba": [REJECT]}}])
def test_a_rule_that_rejects_comes_before_ours_for_clients(settings):
    """And after those that the members need."""
    rules = postgresql(seen(given=Given(settings=settings)), START)["pg_hba"]
    assert rules.index("host all postgres 10.0.0.2/32 scram-sha-256") < rules.index(REJECT) < rules.index(LISTENERS)


def test_a_list_of_who_may_log_in_lets_nobody_else_in():
    """But for the keyword clients. With tls, no rule lets a client in without it."""
    actual = seen(given=Given(settings=shared(pg_hba=[ALLOW])))
    rules = postgresql(actual, wanted(Verb.START, clients="10.9.0.0/16"))["pg_hba"]
    assert rules[rules.index(ALLOW) :] == [ALLOW, "local all all peer", "host all all 10.9.0.0/16 scram-sha-256"] and LISTENERS not in rules
    rules = postgresql(actual, wanted(Verb.START, tls="true", tls_ca="/ca", tls_cert="/own"))["pg_hba"]
    assert rules[rules.index(ALLOW) - 1] == "hostnossl all,replication all all reject"


@pytest.mark.parametrize(
    ("settings", "parameters", "words"),
    [
        (local(parameters={"work_mem": "4096kB"}), {"work_mem": WORK_MEM}, ""),
        (local(parameters={"work_mem": "9MB"}), {"work_mem": WORK_MEM}, "work_mem is 4MB instead of 9MB; if that lasts"),
        (local(parameters={"work_mem": "9MB"}), {"work_mem": WORK_MEM._replace(filed="9MB", valid=True)}, "is 4MB instead of 9MB"),
        (local(parameters={"work_mem": "9MB"}), {"work_mem": WORK_MEM._replace(source="user", filed="9MB", valid=True)}, ""),
        (local(parameters={"work_mem": "9MB"}), {"work_mem": WORK_MEM._replace(filed="4MB", altered=True)}, "ALTER SYSTEM RESET work_mem"),
        (local(parameters={"work_mem": "lots"}), {"work_mem": WORK_MEM}, "it takes 64 to 2147483647 (in kB)"),
        (local(parameters={"work_men": "9MB"}), {"work_men": None}, "work_men is not in force; PostgreSQL has no such parameter"),
        (local(parameters={"max_connections": 300}), {"max_connections": CONNECTIONS}, "the leader last: `osvc-ha patroni apply-settings"),
        (shared(parameters={"max_connections": 50}), {"max_connections": CONNECTIONS}, "the leader first: `osvc-ha patroni apply-settings"),
        (shared(parameters={"max_connections": 10}), {"max_connections": CONNECTIONS}, "it takes 25 to"),
        (
            {},
            {"shared_buffers": Parameter("1", "1GB", "integer", pending=True)},
            "shared_buffers is 1GB instead of its default; that needs",
        ),
        (local(parameters={"port": 1}), {"port": CONNECTIONS}, "Patroni sets it itself"),
        (local(parameters={"archive_command": ARCHIVE}), {"archive_command": Parameter("a", "a", "string")}, "archive_command differs"),
        ({**local(parameters={"wal_level": "logical"}), **shared(parameters={"wal_level": "replica"})}, {}, "bootstrap.dcs has another"),
        ({**local(pg_hba=[ALLOW]), **shared(pg_hba=[REJECT])}, {}, "replaces all rules, also the rules below bootstrap"),
        (shared(pg_hba=["host all postgres all reject"]), {}, "does not hold for the nodes"),
        (local(use_pg_rewind=False), {}, ""),
        ({}, {"synchronous_commit": Parameter("local", "local", "enum")}, "a failover can lose acknowledged commits"),
        ({}, {"client_min_messages": Parameter("error", "error", "enum")}, "cancelled commit"),
    ],
)
def test_status_names_what_is_not_in_force(settings, parameters, words):
    """With its cause, and without a secret."""
    said = notes(running(settings, **parameters), START)
    assert len(said) == bool(words) and words in "".join(said) and "Key4711" not in "".join(said)


def test_rules_that_are_not_the_servers_are_named():
    """In its file, and in etcd, where patronictl puts them. Our own entries in etcd may be overruled."""
    actual = running({}, keys={"config": json.dumps({"postgresql": {"pg_hba": [REJECT]}})})
    edited = actual.server._replace(in_force=actual.server.in_force._replace(rules=(ALLOW,), errors=("pg_hba.conf:3: invalid",)))
    said = " / ".join(notes(replace(actual, server=edited), START))
    assert all(words in said for words in ("pg_hba in etcd has no effect", "pg_hba.conf has other rules", "pg_hba.conf:3: invalid"))
    settings = local(use_pg_rewind=False)
    assert notes(running(settings, keys={"config": json.dumps(dynamic(seen(), START))}), START) == ()


def test_the_leader_names_where_members_differ():
    """Not in what belongs to a node or to a role."""
    address = Parameter("10.0.0.1", "10.0.0.1", "string", filed="10.0.0.1")
    actual = running({}, work_mem=WORK_MEM, listen_addresses=address, primary_conninfo=address)
    other, here = address._replace(shown="10.0.0.2"), actual.server.in_force
    there = {
        **here.parameters,
        "work_mem": WORK_MEM._replace(shown="9MB", filed="9MB"),
        "listen_addresses": other,
        "primary_conninfo": other,
    }
    (warning,) = notes(replace(actual, others={"n2": InForce(there, (ALLOW,)), "n3": here}), START)
    assert warning.startswith("n2 differs from the leader in work_mem (9MB, here 4MB), pg_hba.conf;")


@pytest.mark.parametrize(("lowered", "order"), [((False,), "n2 n3 n1"), ((True,), "n1 n2 n3"), ((True, False), "n2 n3 n1 n2 n3"), ((), "")])
def test_a_lowered_limit_restarts_the_leader_first(lowered, order):
    """Everything else is tried on the replicas first."""
    due = [Difference("max_connections", "1", "2", RESTART, one) for one in lowered]
    assert " ".join(turns(dict.fromkeys(("n1", "n2", "n3"), due), "n1")) == order
