"""osvc-ha backup, where no server is needed: other nodes, and mistakes."""

import pytest

from osvc_ha.planner.errors import ConfigError
from tests.support.calls.answers import answer_with, fail_with

PATH = "prod/svc/db"


@pytest.fixture
def backup(osvc_ha, snapshot, document, tmp_path):
    """The command on n1. The service is one of Redis, on n2 unless a test adds n1."""
    section = {"type": "haredis", "directory": str(tmp_path / "data")}
    document["objects"][PATH] = {
        "scope": ["n2"],
        "instances": {},
        "config": {"app#1": section, "env": {"backup_dir": f"{tmp_path}/{{name}}"}},
    }
    return lambda *words: osvc_ha("backup", *words, "--snapshot", snapshot())


def answering(tmp_path, done):
    """A --via whose node greets, and then prints this."""
    (tmp_path / "answer").write_text(done.out)
    return f"--via=sh -c 'cat {tmp_path}/answer'"


def test_a_node_outside_the_service_asks_one_inside(backup, tmp_path):
    """Its errors keep their exit codes, and a node that takes none is never a success."""
    done = backup(PATH, answering(tmp_path, answer_with({"node": "n2", "backup": "/b/1.rdb"})))
    assert (done.code, done.out) == (0, "/b/1.rdb on n2 is complete\n")
    done = backup(PATH, answering(tmp_path, fail_with(ConfigError, "mongodump: not found")))
    assert (done.code, done.err) == (2, "osvc-ha: n2: mongodump: not found\n")
    assert backup(PATH, answering(tmp_path, answer_with({"node": "n2", "backup": None}))).code == 5
    assert backup(PATH, "--via=false").code == backup(PATH, "--list", "--via=false").code == 3


def test_the_list_names_the_nodes_that_it_lacks(backup, document, tmp_path):
    """It has only this service's files, from its backup_dir."""
    document["objects"][PATH]["scope"] = ["n1", "n2"]
    (tmp_path / "db").mkdir()
    assert f"take one: `osvc-ha backup {PATH}`" in backup(PATH, "--verify", "--via=false").err
    for name in ("prod.db-000002-20260102T030405Z.rdb", "prod.db2-000001-20260101T000000Z.rdb", ".prod.db.part"):
        (tmp_path / "db" / name).write_text("12345")
    found = backup(PATH, "--list", "--via=false", "--format=json").json
    assert [(one["node"], one["time"], one["bytes"]) for one in found["backups"]] == [("n1", 1767323045, 5)]
    assert found["notes"] == ["n2: exit code 1; see --via"]
    document["nodes"]["n2"]["alive"] = False
    assert "! n2 is down" in backup(PATH, "--list").out


def test_mistakes_are_named(backup, document):
    """With exit code 2."""
    document["objects"][PATH]["scope"] = ["n1"]
    document["objects"][PATH]["config"]["env"]["backup_keep"] = "0"
    for words, said in (
        ((PATH, "--list", "--verify"), "only one"),
        ((PATH, "--list"), "backup_keep=0"),
        (("prod/svc/web",), "no resource"),
    ):
        done = backup(*words)
        assert done.code == 2 and said in done.err
