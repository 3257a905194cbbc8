"""What a project's commands do to the containers of a real engine, here and on another node."""

import os
import shutil
import sys
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations.dependencies import STARTED, Dependency, await_container
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources import images
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.project import containers
from osvc_ha.project.apply import pausing, tidying
from osvc_ha.project.apply.returning import Returning
from osvc_ha.project.plan.record import Place
from osvc_ha.project.plan.revision import Pin
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())
IMAGE = "localhost:1/shop:1"
SSH = f"""#!/bin/bash
[[ "${{@: -1}}" = *answer ]] && exec {sys.executable} -m osvc_ha.cli answer
exec sh -c "${{@: -1}}"
"""


class OrdersWithoutAgent(Orders):
    def __init__(self):
        self.local = "n1"
        self.host = Host()
        self.seconds = 60


@pytest.fixture(scope="module")
def engine():
    with running_engine(("unshare", "--net")) as running:
        running.make_bare_image(IMAGE, shutil.which("busybox"))
        yield running


@pytest.fixture
def orders(engine, tmp_path, monkeypatch):
    (tmp_path / "ssh").write_text(SSH)
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("DOCKER_HOST", engine.address)
    yield OrdersWithoutAgent()
    engine.remove_containers()


def test_a_container_of_another_node_is_seen_stopped_and_started(engine, orders):
    """`leave` stops it before the copy. A container that depends on it sees that, and its next start."""
    options = "--name=shop.web", "--network=none", "--stop-signal=SIGKILL", "--volume=/data"
    engine.must("run", "--detach", *options, IMAGE, "busybox", "sleep", "600")
    web = Object("shop/svc/web", ("n2",), {"n2": Instance("n2", "up")})
    cluster = Cluster("id", "lab", "n1", {"n1": Node("n1", True), "n2": Node("n2", True)}, {web.path: web})
    needed = Dependency(web.path, "shop.web", STARTED)
    orders.reach("n2").ask(pausing.stop_writers, [web.path], ["shop.web"], 60)
    assert await_container(needed, 0, lambda: cluster, Host()) == "shop.web of shop/svc/web does not run"
    engine.must("start", "shop.web")
    assert await_container(needed, 0, lambda: cluster, Host()) == ""
    assert containers.find_container_on("n2", "docker", "shop.web", orders) == Docker(Host()).read_container("shop.web")


def test_data_returns_into_the_mounts_of_compose_and_into_a_container_without_one(engine, orders, tmp_path):
    """A store's directory may be below its mount, or in no mount at all."""
    compose = tmp_path / "compose.yaml"
    compose.write_text(f"""name: shop
services:
  db: {{image: "{IMAGE}", command: [busybox], network_mode: none, volumes: ["{tmp_path}/db:/var/db"]}}
  cache: {{image: "{IMAGE}", command: [busybox], network_mode: none}}
""")
    db = Place(f"{tmp_path}/db", "db", "/var/db/data", "shop/svc/db", "", system="patroni")
    cache = Place("", "cache", "/data", "shop/svc/cache", "", system="redis")
    staged = {place: tmp_path / f"staged-{place.container}" for place in (db, cache)}
    for place, folder in staged.items():
        folder.mkdir()
        (folder / "rows").write_text(place.container)
    record = SimpleNamespace(compose_files=[compose], profiles=(), containers=["db", "cache"], directory=str(tmp_path))
    Returning(record, orders).place_data(staged)
    assert (tmp_path / "db/data/rows").read_text() == "db"
    Docker(Host()).copy_from_container("shop-cache-1", "/data/rows", tmp_path / "copied")
    assert (tmp_path / "copied").read_text() == "cache"


def test_a_node_finds_an_image_by_the_id_of_a_build_that_it_never_had_to_fetch(orders, engine, tmp_path, monkeypatch):
    """The node of that build may be lost, and a backup asks for its id."""
    monkeypatch.setattr(images, "NOTES", tmp_path / "notes")
    rebuilt = f"sha256:{'7' * 64}"
    assert images.find_image("docker", rebuilt, orders.host) is None
    tidying._note_images(SimpleNamespace(parts={"shop/svc/web": SimpleNamespace(pins=[Pin("shop:1", IMAGE, rebuilt)])}), orders)
    assert images.find_image("docker", rebuilt, orders.host).id == engine.must("image", "inspect", "--format={{.Id}}", IMAGE).strip()
