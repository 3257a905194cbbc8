"""Real pgBackRest: what is restored, what is refused, and a gap in the WAL archive."""

import re
import shutil

import pytest

from osvc_ha.lab.processes import wait_until

pytestmark = pytest.mark.timeout(600)
NOW = "SELECT (now() AT TIME ZONE 'UTC') || '+0000'"


@pytest.fixture
def repository(lab):
    home = lab.home("pgbackrest")
    paths = "".join(f"{name}-path={home}/{name}\n" for name in ("repo1", "lock", "spool"))
    file = lab.write("pgbackrest.conf", f"[global]\n{paths}log-level-file=off\ncompress-type=lz4\n")
    lab.give("patroni", pgbackrest_config=file, loop_wait=1)
    return home / "repo1"


def archive(lab, node):
    """Wait until all commits so far are in the repository. Returns their WAL file."""
    file = lab.sql(node, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    lab.await_sql(node, f"SELECT left(last_archived_wal, 24) >= '{file}' FROM pg_stat_archiver", "t")
    return file


def test_a_backup_and_its_wal_are_restored(lab, repository):
    """Up to a time, then to a later one, and never over data. Another service only reads the stanza, and gets all WAL or fails."""
    lab.scope = ("n1",)
    lab.start_etcd("n1")
    lab.start("n1")
    lab.must("n1", "patroni backup")
    # pgBackRest knows the end of a backup to the second.
    early = lab.sql("n1", f"CREATE TABLE late AS SELECT 7 AS n; SELECT pg_sleep(1); {NOW}")
    later = lab.sql("n1", f"UPDATE late SET n = 8; {NOW}")
    lab.sql("n1", "DROP TABLE late")
    lab.stop("n1")
    assert "never overwritten" in lab.cli("n1", f"restore {lab.path} --yes").err
    for time, value in ((early, "7"), (later, "8")):
        shutil.rmtree(lab.data("n1"))
        assert "follows timeline 1 " in lab.must("n1", f"restore {lab.path} --yes --time", time)
        lab.start("n1")
        assert lab.sql("n1", "TABLE late; UPDATE late SET n = n + 10") == value
        archive(lab, "n1")
        lab.stop("n1")
    lab.give("patroni", "n1", directory=lab.run.directory / "empty")
    assert "follows timeline 2 " in lab.must("n1", f"restore {lab.path} --timeline 2")

    lab.others["demo/svc/trial"] = {"scope": ["n2"], "instances": {"n2": {"avail": "up"}}}
    lab.publish()
    lab.give("patroni", "n2", path="demo/svc/trial", stanza="demo.pg")
    assert re.search("belongs to demo/svc/pg .* add --from demo.pg", lab.cli("n2", "restore demo/svc/trial --yes").err)
    assert "nothing was changed" in lab.must("n2", "restore demo/svc/trial --take-over")
    lab.give("patroni", "n2", stanza="trial")
    lab.must("n2", "restore demo/svc/trial --yes --from demo.pg")
    original = {file: file.stat().st_mtime_ns for file in repository.glob("*/demo.pg/**/*")}
    last = max(repository.glob("archive/demo.pg/*/*/*.lz4"))
    last.chmod(0)
    assert "the restore has ended before WAL file" in lab.cli("n2", "apply patroni start").err
    last.chmod(0o640)
    lab.must("n2", "apply patroni start")
    assert lab.sql("n2", "TABLE late; DROP TABLE late") == "18"
    assert "recovery_end_command" not in (lab.data("n2") / "postgresql.auto.conf").read_text()
    assert list(repository.glob(f"archive/trial/*/*/{archive(lab, 'n2')}-*"))
    assert original == {file: file.stat().st_mtime_ns for file in repository.glob("*/demo.pg/**/*")}


@pytest.mark.long
def test_a_gap_after_a_failover_is_a_warning_until_the_next_backup(lab, repository):
    """The repository is away while the leader goes. No restore ends at the gap unasked, and the follower takes the backup."""
    old, new = lab.begin("n1", "n2")
    lab.must(new, f"backup {lab.path}", lab.via())
    assert "restores: 1 databases" in lab.must(new, f"backup {lab.path} --verify", lab.via())
    assert not list(repository.glob("archive/**/*.history"))
    repository.chmod(0)
    lab.sql(old, "CREATE TABLE late AS SELECT 7; SELECT pg_switch_wal()")
    lab.await_said(old, "cannot be archived")
    lab.stop(old)
    repository.chmod(0o750)
    lab.sql(lab.await_master(), "DROP TABLE late")
    archive(lab, new)
    lab.await_done(new, "apply patroni follow", "cannot be")
    advice = lab.must(new, "plan patroni start")
    assert f"take a new base backup on {new}" in advice

    assert "has a gap at" in lab.cli(new, f"backup {lab.path} --verify", lab.via()).err

    lab.others["demo/svc/trial"] = {"scope": [old], "instances": {}}
    lab.publish()
    lab.give("patroni", old, path="demo/svc/trial", directory=lab.run.directory / "trial")
    trial = "restore demo/svc/trial --from demo.pg"
    assert "has a gap at 00000001" in lab.cli(old, trial).err
    assert "later commits are lost" in lab.must(old, trial, "--accept-gap")

    lab.set_env({"backup_schedule": "02:00-04:00"})
    assert "the follower takes a new base backup" in lab.must(new, "apply patroni follow")
    log = lab.directory(new) / "pg/backup.log"
    wait_until("the backup", lambda: "expire command end" in log.read_text(), 120)
    assert "gap" not in lab.must(old, trial) and "is complete" in lab.advised(new, advice)
    said = lab.must(new, "apply patroni follow")
    assert "a restore needs every WAL file" in said and "gap" not in said
