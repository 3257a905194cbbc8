"""A real engine is asked whether it takes a project's containers, as the other node n2."""

# ruff: noqa: F811
import json
import shutil

import pytest

from osvc_ha.project.apply.engine_trial import find_unfit
from tests.live.projects.test_containers import IMAGE, engine, orders, pytestmark  # noqa: F401
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401


@pytest.fixture
def examine(orders):
    def find(services):
        orders.read = cluster_with
        fields = {name: {"image": IMAGE, "command": ["busybox", "true"], **own} for name, own in services.items()}
        return find_unfit(convert_resolved(fields).configs, orders)

    return find


def load_foreign_image(engine, folder):
    (folder / "image").mkdir()
    (folder / "image/config.json").write_text(json.dumps({"architecture": "s390x", "os": "linux", "rootfs": {"type": "layers"}}))
    (folder / "image/manifest.json").write_text(json.dumps([{"Config": "config.json", "RepoTags": ["foreign:1"], "Layers": []}]))
    engine.must("load", "--input", shutil.make_archive(folder / "foreign", "tar", folder / "image"))


def test_a_fit_project_leaves_nothing_behind(engine, examine):
    """Its network, folders and files do not exist yet, and its name is taken."""
    engine.must("run", "--detach", "--name=shop.web", "--network=none", IMAGE, "busybox", "sleep", "600")
    before = engine.must("ps", "--all", "--quiet"), engine.must("volume", "ls", "--quiet")
    web = {
        "volumes": [bind("uploads"), {"type": "volume", "target": "/cache"}, {"type": "tmpfs", "target": "/tmp"}],
        "ports": [{"published": "80", "target": 80, "protocol": "tcp"}],
        "healthcheck": {"test": ["CMD", "true"], "interval": "1s"},
        "sysctls": {"net.core.somaxconn": "1024"},
        "extra_hosts": ["gate=host-gateway"],
        "cap_add": ["NET_ADMIN"],
    }
    side = {"network_mode": "service:web", "networks": {}, "pid": "service:web", "volumes_from": ["web"]}
    assert examine({"web": web, "side": side, "plain": {}, "node": {"network_mode": "host", "networks": {}}}) == []
    assert (engine.must("ps", "--all", "--quiet"), engine.must("volume", "ls", "--quiet")) == before


def test_each_obstacle_names_its_containers_and_its_node(engine, examine, tmp_path):
    """A container with a device stays on n1."""
    load_foreign_image(engine, tmp_path)
    services = {
        "a": {"runtime": "absent", "environment": {"WHO": "a"}},
        "b": {"runtime": "absent", "environment": {"WHO": "b"}},
        "foreign": {"image": "foreign:1"},
        "mounting": {"volumes": [{"type": "image", "source": "assets:2", "target": "/assets"}]},
        "stick": {"devices": ["/dev/absent:/dev/stick"]},
    }
    found = examine(services)
    said = dict(sentence.split(" cannot run on n2: ") for sentence in found if " on n2: " in sentence)
    assert said.keys() == {"shop.a, shop.b", "shop.foreign", "shop.mounting"}
    assert "runtime" in said["shop.a, shop.b"]
    assert said["shop.foreign"].startswith("foreign:1 is for s390x")
    assert said["shop.mounting"].startswith("it lacks the image assets:2")
    assert "shop.stick cannot run on n1: it has no device /dev/absent; attach that, or remove it from `devices`" in found
