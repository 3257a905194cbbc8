"""Backups of Patroni without a repository: tar files, from packages and from an image."""

import json
import shutil

import pytest

from tests.support.nodes.private_engine import why_no_engine

pytestmark = pytest.mark.timeout(600)
IMAGE = pytest.param("image", marks=pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine()))


@pytest.mark.parametrize("kind", ["packages", IMAGE])
def test_a_tar_file_is_saved_verified_and_restored(lab, request, kind, agent_keys):
    """Over the old data, which stays on each node, and into a new service with another password. A damaged file changes nothing."""
    if kind == "image":
        request.getfixturevalue("engine")
    lab.scope = lab.nodes = ("n1", "n2")
    lab.give("patroni", role="postgres", loop_wait=1)
    leader, replica = lab.begin(*lab.nodes)
    lab.sql(leader, "CREATE TABLE orders AS SELECT 7 AS n")
    folder, away = lab.run.directory / "backups", lab.run.directory / "away.tar"
    lab.set_env({"backup_dir": str(folder), "backup_command": f"sh -c 'cp $0 {away}'"})
    assert f"on {leader} is complete" in lab.must(replica, f"backup {lab.path}", lab.via())
    (listed,) = json.loads(lab.must(replica, f"backup {lab.path} --list --format=json", lab.via()))["backups"]
    assert listed["bytes"] == away.stat().st_size and not list(folder.glob("*.tar"))
    assert "restores: 1 databases" in lab.must(replica, f"backup {lab.path} --verify", lab.via())
    lab.sql(leader, "UPDATE orders SET n = 8")

    def restore(file, *more):
        return lab.cli(replica, f"restore {lab.path}", file, lab.via(), *more)

    def list_aside():
        return [kept.parent for node in lab.nodes for kept in lab.data(node).parent.glob("data.before-restore-*/PG_VERSION")]

    def assert_restored():
        lab.start(*lab.nodes)
        lab.sql(lab.await_master(), "INSERT INTO orders VALUES (2)")
        lab.await_sql(leader, "SELECT sum(n) FROM orders", "9")
        lab.stop(leader)
        lab.stop(replica)

    assert "on all nodes first" in restore(away, "--yes").err
    lab.stop(replica)
    lab.stop(leader)
    damaged = lab.run.directory / "damaged.tar"
    damaged.write_bytes(away.read_bytes().replace(b"orders\0", b"ORDERS\0"))
    assert "no data was changed" in restore(damaged, "--yes").err
    assert "is no backup of PostgreSQL" in restore(lab.password_file, "--yes").err
    assert "needs a repository" in restore(away, "--accept-gap").err
    assert restore(away).out.count("its data moves to") == 2 and not list_aside()
    assert (done := restore(listed["backup"], "--yes")).code == 0, done
    assert len(list_aside()) == 2
    assert_restored()

    for node in lab.nodes:
        shutil.rmtree(lab.directory(node) / "pg")
    lab.give("patroni", scope="another")
    lab.password_file.write_text("another 'password' \\")
    assert (done := restore(away, "--yes")).code == 0, done
    assert_restored()
