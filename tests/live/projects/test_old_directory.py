"""Real Compose in the directory of an imported project."""

import shutil
import subprocess
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.machine.engine.blocking import Blocking
from osvc_ha.project.apply.old_directory import is_locked, list_unlocked, lock_directory, unlock_directory
from osvc_ha.project.apply.reading import read_project
from osvc_ha.project.plan.record import Record
from tests.support.nodes.private_engine import running_engine, why_no_engine
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())
IMAGE = "localhost:1/shop:1"
SERVER = f"image: {IMAGE}, command: [busybox, sleep, '600'], stop_signal: SIGKILL"
FILE = f"""name: shop
services:
  db: {{{SERVER}, volumes: [data:/data], networks: {{back: {{aliases: [sql], ipv4_address: 10.99.0.7}}}}}}
  web: {{{SERVER}, depends_on: [db], networks: [default, back], volumes: [/anonymous]}}
  agent: {{{SERVER}, network_mode: host}}
  report: {{{SERVER}, profiles: [cron], networks: [jobs]}}
networks:
  back: {{ipam: {{config: [subnet: 10.99.0.0/24]}}}}
  jobs:
volumes:
  data:
"""
STARTS = (
    "up -d",
    "up -d db",
    "start db",
    "restart db",
    "run --rm web busybox true",
    "run --rm --no-deps db busybox true",
    "run --rm report",
)


@pytest.fixture(scope="module")
def engine():
    with running_engine(("unshare", "--net")) as running:
        running.make_bare_image(IMAGE, shutil.which("busybox"))
        yield running


@pytest.fixture
def record(engine, tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", engine.address)
    (tmp_path / "compose.yaml").write_text(FILE)
    record = Record("shop", "n1", str(tmp_path), "", [str(tmp_path / "compose.yaml")], [], {}, ["agent", "db", "web"], [], [])
    yield record
    engine.remove_containers()
    unlock_directory(record, Host())
    engine.must("network", "prune", "--force")


def compose(record, line):
    """As a cron job calls it."""
    argv = [COMPOSE, "-f", record.compose_files[0], *line.split()]
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False, cwd="/", stdin=subprocess.DEVNULL)


def must(record, line):
    done = compose(record, line)
    assert done.returncode == 0, done.stderr
    return done.stdout


def assert_refused(record, engine, *lines):
    for line in lines:
        done = compose(record, line)
        assert done.returncode != 0, line
        assert "osvc-ha" in done.stderr, (line, done.stderr)
    assert not engine.must("ps", "--quiet")


def test_nothing_starts_until_the_unlock_and_then_the_same_containers_do(record, engine):
    """They keep their files, aliases and addresses. Builds, pulls and our own reading go on meanwhile."""
    must(record, "up -d")
    must(record, "exec web busybox touch /anonymous/kept /tmp/kept")
    must(record, "stop")
    before = engine.must("ps", "--all", "--quiet")
    assert not is_locked(record, Host())
    for _ in range(2):
        lock_directory(record, "shop", Host())
    assert is_locked(record, Host())
    assert_refused(record, engine, *STARTS, "start agent")
    assert "osvc-ha" in engine.attempt("start", "shop-db-1").stderr
    assert list_unlocked(record, Host()) == ["agent"]
    must(record, "build")
    must(record, "pull --policy missing")
    assert read_project([Path(record.compose_files[0])], (), Host()).name == "shop"
    assert [file.name for file in Path(record.directory).iterdir()] == ["compose.yaml"]
    for _ in range(2):
        unlock_directory(record, Host())
    assert not is_locked(record, Host())
    must(record, "start")
    must(record, "up -d")
    assert engine.must("ps", "--quiet") == before
    must(record, "exec web busybox ls /anonymous/kept /tmp/kept")
    assert "10.99.0.7" in must(record, "exec web busybox nslookup -type=a sql.")


def test_neither_a_prune_nor_a_down_lifts_the_lock(record, engine):
    """Both remove the old containers, so `up` would make new ones on the old volumes."""
    must(record, "create")
    lock_directory(record, "shop", Host())
    engine.must("system", "prune", "--force")
    compose(record, "down")
    assert_refused(record, engine, "up -d db", "run --rm web busybox true")
    unlock_directory(record, Host())
    must(record, "up -d")


def test_a_network_with_a_running_container_stays_and_is_named(record, engine):
    """That container goes on, and the old one beside it still does not start."""
    must(record, "create")
    engine.must("run", "--detach", "--name=other", "--network=shop_back", "--stop-signal=SIGKILL", IMAGE, "busybox", "sleep", "600")
    lock_directory(record, "shop", Host())
    assert list_unlocked(record, Host()) == ["agent", "db"]
    assert "osvc-ha" in compose(record, "start db").stderr
    assert engine.must("ps", "--format={{.Names}} {{.Networks}}") == "other shop_back"


def test_a_lock_that_was_cut_off_can_be_undone(record, engine, monkeypatch):
    """It has removed a network, and has not made its placeholder."""
    must(record, "create")
    remove = Blocking.remove_network

    def remove_and_die(self, name):
        remove(self, name)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Blocking, "remove_network", remove_and_die)
        lock_directory(record, "shop", Host())
    unlock_directory(record, Host())
    must(record, "start")
