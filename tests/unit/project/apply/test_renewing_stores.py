"""No member of a store is stopped while its clients need it."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins import rolling
from osvc_ha.project.apply import adopting, cutover, drafting

PATH = "shop/svc/db"
NODES = ("n1", "n2", "n3")


def make_cluster(down=""):
    store = replace(Object(PATH, NODES, {}, "flex"), config={"env": {"image": "old"}})
    return Cluster("", "3", "n1", {name: Node(name, name != down) for name in NODES}, {PATH: store})


def test_the_wait_after_a_restart_says_why_and_ends_when_a_node_is_lost(monkeypatch):
    """The command keeps the project's turn, so a new node would not catch up meanwhile."""
    monkeypatch.setattr(rolling, "Dialogue", lambda *_: None)
    monkeypatch.setattr(rolling, "holding", lambda _: nullcontext(lambda: None))
    host = FakeHost()
    lost_at = host.monotonic() + 5
    target = SimpleNamespace(
        path=PATH,
        host=host,
        reach=lambda *_: None,
        locate=lambda _: None,
        read=lambda: make_cluster("n2" if host.monotonic() >= lost_at else ""),
        state=lambda: ("n1", "n2 is down" if host.monotonic() >= lost_at else "n3 is behind"),
    )
    said = []
    with pytest.raises(ApplyError, match="degraded after the restart on n3: n2 is down"):
        rolling.restart_instances(target, "n3", 600, said.append)
    assert host.monotonic() < lost_at + 5
    assert said[0] == f"{PATH}: waiting, because n3 is behind"


@pytest.mark.parametrize(("down", "image", "count"), [("n2", "new", 1), ("n2", "old", 0), ("", "new", 0)])
def test_an_update_names_the_store_that_keeps_its_image(monkeypatch, down, image, count):
    """Only while a node is down, and only if the image differs."""
    monkeypatch.setattr(adopting, "choose_changes", lambda *_: {"image": image})
    orders = SimpleNamespace(read=lambda: make_cluster(down))
    deployment = SimpleNamespace(orders=orders, stores={}, result=SimpleNamespace(stores={PATH: None}))
    assert len(list(drafting.list_deferred(deployment))) == count


@pytest.mark.parametrize(("kind", "is_thinned"), [("postgres", True), ("mongodb", False), ("redis", False)])
def test_a_restore_stops_no_replica_ahead_that_a_write_needs(monkeypatch, kind, is_thinned):
    """The site still serves then. MongoDB needs a majority, and Redis one replica."""
    stopped = []
    monkeypatch.setattr(cutover, "stop_replicas", lambda path, _: stopped.append(path))
    work = SimpleNamespace(_deployment=SimpleNamespace(result=SimpleNamespace(stores={PATH: SimpleNamespace(kind=kind)})))
    cutover.Cutover._thin_out(work, SimpleNamespace(freeze=lambda _: None), PATH)
    assert stopped == ([PATH] if is_thinned else [])
