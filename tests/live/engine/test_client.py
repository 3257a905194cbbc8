"""The client of the container engine on a real Docker, by its program and by its SDK."""

import os
import shutil
import signal
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import Absent, Refused, Unreachable
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.engine.values import Mounted, RestartPolicy
from osvc_ha.planner.errors import TimedOut
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())
IMAGE = "localhost:1/shop:1"
# It prints its secret, and ends with 3 at SIGTERM.
SERVER = ("--network=none", IMAGE, "busybox", "sh", "-c", "trap 'exit 3' TERM; echo $SECRET; busybox sleep 600 & wait")


@pytest.fixture(scope="module")
def daemon():
    with running_engine(("unshare", "--net")) as running:
        running.make_bare_image(IMAGE, shutil.which("busybox"))
        yield running


@pytest.fixture
def docker(daemon, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", daemon.address)
    yield Docker(Host())
    daemon.remove_containers()


@pytest.fixture(params=["program", "sdk"])
def open_engine(request, docker):
    return lambda seconds=60: Docker(Host(), seconds) if request.param == "sdk" else Engine("docker", Host(), seconds)


def test_a_container_is_described_through_its_life(open_engine, tmp_path):
    """Both ways give the same values, and the same errors."""
    engine = open_engine()
    engine.run_detached("web", ["--label=of=shop", f"--volume={tmp_path}:/data", *SERVER], {"SECRET": "hush"})
    (web,) = engine.list_containers("of=shop")
    assert (web.name, web.image, web.is_running, web.health, web.address) == ("web", IMAGE, True, None, None)
    assert web.mounts == (Mounted("/data", str(tmp_path)),)
    assert Host().alive(web.pid)
    assert engine.list_containers("of=shop", "other") == []
    assert Host().wait(lambda: engine.read_log("web", 5) == "hush\n", 30)
    with pytest.raises(Refused, match="docker cannot remove the container web: .*running"):
        engine.remove_container("web")
    engine.stop_containers("web")
    stopped = engine.find_container("web")
    assert (stopped.status, stopped.exit_code, stopped.pid) == ("exited", 3, None)
    with pytest.raises(Absent, match="No such container: lost"):
        engine.start_containers("lost", "web")
    assert engine.read_container("web").is_running
    engine.discard_container("web")
    assert engine.find_container("web") is None


def test_an_image_gets_a_name_and_loses_it(open_engine):
    """The port of a registry is not taken for the tag."""
    engine = open_engine()
    (image,) = engine.list_images()
    engine.name_image(image.id, "localhost:1/other:2")
    assert sorted(engine.list_image_names()) == ["localhost:1/other:2", IMAGE]
    engine.remove_image("localhost:1/other:2")
    assert engine.list_image_names() == [IMAGE]
    assert engine.find_image(IMAGE) == image
    assert image.runs_on(engine.read_architecture())
    with pytest.raises(Absent):
        engine.remove_image("localhost:1/other:2")


def test_an_engine_that_is_down_is_not_one_without_containers(open_engine, monkeypatch, tmp_path):
    """The error names the socket and the remedy."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/socket")
    with pytest.raises(Unreachable, match=f"^docker cannot list its containers: .*{tmp_path}/socket.*; check that it runs$"):
        open_engine().list_containers()


def test_a_login_in_a_credential_helper_disturbs_no_call(open_engine, monkeypatch, tmp_path):
    """`docker login` may leave an empty entry for it."""
    (tmp_path / "config.json").write_text('{"auths": {"registry.example.com": {"auth": ""}}, "credsStore": "absent"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    assert open_engine().list_containers() == []


def test_a_call_of_an_engine_that_hangs_ends_at_its_deadline(open_engine, daemon):
    """The kernel still takes its connections."""
    pid = int(Path(daemon.program).with_name("pid").read_text())
    os.kill(pid, signal.SIGSTOP)
    try:
        with pytest.raises(TimedOut, match="no answer within 1 s"):
            open_engine(1).list_containers()
    finally:
        os.kill(pid, signal.SIGCONT)


def test_compose_gets_its_volumes_and_restart_policies_back(docker, daemon):
    """An import that is undone gives each container the policy that it had."""
    folder = docker.create_volume("shop_data")
    assert folder == docker.create_volume("shop_data") == docker.list_volumes()["shop_data"]
    assert folder.startswith(docker.read_setup().root)
    daemon.must("create", "--name=web", "--restart=on-failure:4", *SERVER)
    before = docker.read_container("web").restart_policy
    docker.set_restart_policy("web", RestartPolicy())
    assert docker.read_container("web").restart_policy == RestartPolicy()
    docker.set_restart_policy("web", before)
    assert docker.read_container("web").restart_policy == RestartPolicy("on-failure", 4)
    docker.remove_volume("shop_data")
    with pytest.raises(Absent):
        docker.locate_volume("shop_data")
