"""Members that run an image in real Docker: on the data of an old container, with a new minor and major version, and with backups."""

import re
import shutil
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.patroni.client.images import examine_image
from osvc_ha.systems.patroni.client.process import postmaster
from osvc_ha.systems.patroni.config import parse
from tests.support.clusters.operated import PATIENCE, other_version
from tests.support.nodes.private_engine import why_no_engine
from tests.support.stores.patroni_images import adopt, ask, assert_logins, await_leader, connect, read_config

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]


def test_a_container_goes_on_as_a_cluster_with_all_its_logins(lab, engine):
    """On the first member, after a kill, on a new minor version, and while its superuser harms the replication."""
    adopt(lab, engine)
    lab.start("n1")
    assert_logins(lab, "n1")
    # The tag means another image by now, and the second member still runs the first one's.
    first = engine.must("image", "inspect", "--format={{.Id}}", "postgres:old")
    engine.derive_image("postgres:minor", "postgres:old", "touch /minor")
    engine.must("tag", "postgres:minor", "postgres:old")
    try:
        lab.start("n2")
    finally:
        engine.must("tag", first, "postgres:old")
    members = engine.must("ps", "-q").split()
    assert engine.must("inspect", "--format={{.Image}}", *members).split() == [first, first]
    assert not [node for node in lab.nodes if re.search("wait|! ", lab.must(node, "plan patroni start"))]

    config, maps = read_config(lab, "n1"), Path(f"/proc/{lab.patroni('n1')}/maps").read_text()
    assert all(path.startswith("/.node/") for path in re.findall(r"/\S+\.so\S*", maps)), "Patroni needs the image's libc"
    # A program that ends before it has read the row breaks PostgreSQL's pipe.
    program = f"read row; test $(id -u) = {config.user} -a ! -e {lab.password_file}"
    assert ask(lab, "n1", "shop", "weak", "shop", f"COPY (SELECT) TO PROGRAM '{program}'") == ""

    lab.kill(lab.patroni("n1"))
    wait_until("the container has ended", lambda: not postmaster(config, lab.host), PATIENCE)
    lab.must("n1", "apply patroni takeover")
    await_leader(lab, "n2")
    assert_logins(lab, "n2")

    for mistake, words in (({"uid": 70}, f"set the keyword uid to {config.user}"), ({"image": ""}, "name it again in the keyword image")):
        lab.give("patroni", "n2", **mistake)
        assert words in lab.must("n2", "apply patroni follow") + lab.must("n2", "plan patroni start")
    lab.give("patroni", image="postgres:minor", uid=0)
    lab.await_said("n2", "in place of postgres:minor")
    for node in lab.nodes:
        lab.stop(node)
        lab.start(node)
    await_leader(lab, "n1")
    assert ask(lab, "n1", "shop", "weak", "shop", "SELECT size FROM pg_stat_file('/minor')") == "0"
    assert "in place of" not in lab.must("n2", "plan patroni start")

    with connect(lab, "n1", "shop", "weak", "shop") as session:
        for statement, words in {
            "ALTER SYSTEM SET synchronous_standby_names = ''": "ALTER SYSTEM RESET synchronous_standby_names",
            "DROP ROLE osvc_ha_replicator": "the role osvc_ha_replicator is gone",
            "DROP ROLE osvc_ha": "if somebody has dropped the role osvc_ha,",
        }.items():
            session.execute(statement)
            session.execute("SELECT pg_reload_conf()")
            lab.await_said("n1", words)


@pytest.mark.long
def test_a_new_major_version_is_refused_with_the_command_that_upgrades(lab, engine):
    """Until then the members run the old image. All logins and settings outlive the upgrade, and so does the old data."""
    newer = other_version("postgresql-17")
    engine.make_image("postgres:new", newer, newer.parent / "share", *(newer.parent / "lib").glob("*.so*"))
    adopt(lab, engine)
    lab.start(*lab.nodes)
    lab.stop("n2")
    lab.give("patroni", image="postgres:new")
    lab.start("n2")
    said = lab.must("n2", "plan patroni start")
    assert "has PostgreSQL 17, and the data is of 15" in said and "until then this member runs postgres:old" in said
    command = re.search("`osvc-ha (upgrade [^`]+)`", said)[1]
    assert "on all nodes first" in lab.cli("n1", command, lab.via()).err
    lab.stop("n2")
    lab.stop("n1")
    assert "n1: a dump and its reload" in lab.must("n2", command, "--yes", lab.via())
    lab.start(*lab.nodes)
    assert not [node for node in lab.nodes if "wait" in lab.must(node, "plan patroni start")]
    lab.stop("n1")
    await_leader(lab, "n2")
    assert ask(lab, "n2", "shop", "weak", "shop", "SHOW server_version").startswith("17.")
    assert_logins(lab, "n2")
    assert all((lab.data(node).with_suffix(".15") / "PG_VERSION").exists() for node in lab.nodes)


@pytest.mark.long
def test_a_new_database_is_backed_up_verified_and_restored(lab, engine, agent_keys):
    """The node's pgBackRest archives and restores inside the image. The member has TLS, gets a new password, and can save a file too."""
    lab.nodes = lab.scope = ("n1",)
    repository = lab.run.directory / "repository"
    repository.mkdir()
    shutil.chown(repository, int(read_config(lab, "n1").user))
    lab.give(
        "patroni",
        role="postgres",
        pgbackrest_config=lab.write("pgbackrest.conf", f"[global]\nrepo1-path={repository}\ncompress-type=lz4\n"),
    )
    lab.give("patroni", tls="true", **dict(zip(("tls_ca", "tls_cert"), lab.certify("n1"))))
    lab.start_etcd("n1")
    lab.start("n1")
    assert lab.rotate("n3w-secret").code == 0 and lab.password_file.read_text().strip() == "n3w-secret"
    lab.password_file.write_text("n3w-secret")
    configured = read_config(lab, "n1").pgbackrest_config
    lab.give("patroni", pgbackrest_config="")
    assert ".tar on n1 is complete" in lab.must("n1", f"backup {lab.path} --to={lab.run.directory}/files")
    lab.give("patroni", pgbackrest_config=configured)
    lab.must("n1", f"backup {lab.path}")
    assert "1 databases" in lab.must("n1", f"backup {lab.path} --verify")
    file = lab.sql("n1", "CREATE TABLE late AS SELECT 7; SELECT pg_walfile_name(pg_switch_wal() - 1)")
    lab.await_sql("n1", f"SELECT left(last_archived_wal, 24) >= '{file}' FROM pg_stat_archiver", "t")
    lab.stop("n1")
    shutil.rmtree(lab.data("n1"))
    lab.must("n1", f"restore {lab.path} --yes")
    lab.start("n1")
    assert lab.sql("n1", "TABLE late") == "7"
    lab.stop("n1")
    lab.must("n1", "apply patroni unprovision")
    assert engine.must("ps", "-aq") == "" and [entry.name for entry in (lab.directory("n1") / "pg").iterdir()] == ["postgres"]


@pytest.mark.parametrize(
    ("script", "words"),
    [
        ("rm /bin/sh", "has no /bin/sh"),
        ("rm $(which postgres)", "has no program `postgres`"),
        ("rm $(which pg_rewind)", "lacks pg_rewind"),
        ("", "run `.*docker pull postgres:absent`"),
    ],
)
def test_an_image_that_cannot_be_a_member_is_named(images, script, words):
    """With the remedy."""
    name = "postgres:unfit" if script else "postgres:absent"
    if script:
        images.derive_image(name, "postgres:old", script)
    config = parse({"path": "demo/svc/pg", "password_file": "/absent", "image": name, "engine": images.program})
    with pytest.raises(ConfigError, match=words):
        examine_image(config, name, Host())
