"""Jobs on a real engine. A value stands for the cluster, and a script notes the orders for its agent."""

import os
import shutil
import threading
from contextlib import contextmanager, nullcontext
from itertools import count
from types import SimpleNamespace

import pytest

from osvc_ha.agents.jobs.hosting import Ended, Hosting
from osvc_ha.agents.sources.engine_events import EngineEvents
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.systems.application.client import finishing
from osvc_ha.systems.application.client.scheduler import Scheduler, end_container
from osvc_ha.systems.application.config import parse
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())
IMAGE = "localhost:1/shop:1"
PATH = "shop/svc/job"


class HastyHost(Host):
    """Each reading of its clock is just before the end of another minute."""

    minutes = count(30_000_000)

    def now(self):
        return 60 * next(self.minutes) + 59.9


@pytest.fixture(scope="module")
def daemon():
    with running_engine(("unshare", "--net")) as running:
        running.make_bare_image(IMAGE, shutil.which("busybox"))
        yield running


@pytest.fixture
def engine(daemon, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", daemon.address)
    yield daemon
    daemon.remove_containers()


def make_hosting(config, host):
    service = Object(PATH, ("n1",), {"n1": Instance("n1", "up")}, config=config)
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True)}, {PATH: service}, "3")
    readers = dict.fromkeys(("read", "read_recent", "read_settled"), lambda: cluster)
    feed = SimpleNamespace(engine=EngineEvents(host, lambda: None), waking=lambda *_: nullcontext(), **readers)
    return Hosting(feed, host, Ended(), lambda path: nullcontext())


@contextmanager
def working(work, hosting):
    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        hosting.ended.set()
        thread.join()


def test_only_a_job_of_this_version_that_has_ended_well_by_itself_is_finished(engine, tmp_path, monkeypatch):
    """A worker that a signal ends has the exit code 0 too."""
    orders = tmp_path / "orders"
    (tmp_path / "om").write_text(f'#!/bin/sh\necho "$@" >>{orders}\n')
    (tmp_path / "om").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(finishing, "AGAIN_SECONDS", 0)
    scripts = {"stopped": "trap 'exit 0' TERM; echo up; busybox sleep 600 & wait", "failed": "exit 3", "older": ":", "done": ":"}
    for name, script in scripts.items():
        version = f"--label=osvc-ha.version={1 if name == 'older' else 2}"
        engine.must("run", "--detach", f"--name={name}", version, "--network=none", IMAGE, "busybox", "sh", "-c", script)
    wait_until("the trap", lambda: "up" in engine.must("logs", "stopped"), 30, 0.1)
    engine.must("stop", "stopped")
    assert engine.must("wait", *scripts).split() == ["0", "3", "0", "0"]
    config = {f"container#{name}": {"name": name, "optional": "true", "run_args": "--label=osvc-ha.version=2"} for name in scripts}
    config["env"] = {"compose_digest": "2", **{f"osvc.on_failure.{name}": "0" for name in scripts}}
    hosting = make_hosting(config, Host())
    with working(finishing.Finishing(hosting).run, hosting):
        wait_until("an order", orders.exists, 30, 0.1)
    assert {word for word in orders.read_text().split() if "#" in word} == {"container#done.tags=noaction"}


def test_a_scheduled_job_runs_again_only_after_its_end(engine, tmp_path):
    """A run lasts until the file `end` appears."""
    runs = tmp_path / "runs"
    script = "echo run >>/job/runs; until busybox rm /job/end; do busybox sleep 0.1; done"
    keys = {"name": "job", "image": IMAGE, "tags": "noaction", "netns": "none", "command": f"busybox sh -c '{script}'"}
    keys["run_args"] = f"--stop-timeout=0 --volume={tmp_path}:/job"
    hosting = make_hosting({"container#1": keys, "env": {"osvc.schedule.1": "* * * * *"}}, HastyHost())
    scheduler = Scheduler(parse({"path": PATH, "engine": "docker", "directory": str(tmp_path)}), "container#1", "job", hosting)
    minutes = []
    with working(lambda: scheduler.run(lambda: minutes.append(scheduler.trouble)), hosting):
        wait_until("five minutes", lambda: runs.exists() and len(minutes) > 5, 30, 0.1)
        assert runs.read_text() == "run\n"
        (tmp_path / "end").touch()
        wait_until("the next run", lambda: runs.read_text() == "run\nrun\n", 30, 0.1)
        assert not any(minutes)
        keys["blocking_pre_start"] = "sh -c 'echo no such key >&2; exit 1'"
        (tmp_path / "end").touch()
        wait_until("a warning", lambda: scheduler.trouble == "container#1 has missed its run: no such key", 30, 0.1)
    engine.must("start", "job")
    end_container("docker", "job", Host())
    assert not engine.must("ps", "--all", "--quiet")
