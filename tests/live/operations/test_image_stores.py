"""Two real engines as the nodes n1 and n2. n1 has Docker's classic image store, and n2 has the containerd store.

That store needs Debian 13's Docker, which is in the image of the nodes that boot. `make test-journey` makes it, and runs this file.
"""

import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.admin.operations import image_keeper, images
from osvc_ha.admin.operations.image_keeper import Need, SecondNames, restore_image
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources import images as image_sources
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.peers import OtherRelease, Peer
from osvc_ha.node.hosts import JobHost
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.containers import find_image_trouble
from osvc_ha.plugins.second_names import hold_member_image
from osvc_ha.project.apply import adopting, recording, versions
from osvc_ha.project.backup import points, staging
from osvc_ha.project.plan.record import Image
from tests.support.nodes.boot_image import TREE
from tests.support.nodes.private_engine import running_engine, why_no_engine

pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(why_no_engine()), reason=why_no_engine())]
NO_NETWORK = ("unshare", "--net")
NAME = "localhost:1/shop:1"
DOCKERFILE = """FROM scratch
COPY busybox /
ENV VERSION={version}
HEALTHCHECK --interval=1h CMD true
STOPSIGNAL SIGKILL
CMD ["/busybox", "sleep", "600"]
"""
# Its last two words are the node and the command.
SSH = """#!/bin/bash
export DOCKER_HOST=$(cat "${0%/*}/${@: -2:1}")
[[ "${@: -1}" = *answer ]] && exec "${0%/*}/answer"
exec sh -c "${@: -1}"
"""
# It is `osvc-ha answer`, with the test's folder of notes.
ANSWER = f"""#!{sys.executable}
from pathlib import Path
from osvc_ha.agents.sources import images
from osvc_ha.machine.peers import answer_request
images.NOTES = Path(__file__).with_name("notes")
answer_request()
"""
OF_LAST_RELEASE = """#!/bin/sh
echo "Error: No such command 'answer'." >&2; exit 2
"""
BOTH_WAYS = pytest.mark.parametrize(("home", "other"), [("n1", "n2"), ("n2", "n1")])


class OrdersWithoutAgent(Orders):
    def __init__(self, local, alive):
        self.local = local
        self.host = Host()
        self.seconds = 60
        self.said = []
        self.say = self.said.append
        self.objects = {}
        service = SimpleNamespace(scope=("n1", "n2"))
        self.read = lambda: SimpleNamespace(alive=lambda: alive, objects=self.objects, object=lambda path: service)


class Nodes:
    def __init__(self, engines, folder, monkeypatch):
        self.engines = engines
        self.folder = folder
        self._monkeypatch = monkeypatch
        self._ask = Peer.ask
        # A Python for each request would take most of the tests' time.
        monkeypatch.setattr(Peer, "ask", lambda peer, function, *arguments: function(self._open_host(peer.node), *arguments))

    def _open_host(self, node):
        return JobHost({**os.environ, "DOCKER_HOST": (self.folder / node).read_text()})

    def send_real_requests(self):
        self._monkeypatch.setattr(Peer, "ask", self._ask)

    def enter(self, node, alive=("n1", "n2")):
        """Return the orders of a command on that node."""
        self._monkeypatch.setenv("DOCKER_HOST", (self.folder / node).read_text())
        return OrdersWithoutAgent(node, alive)

    def docker(self, node, *words):
        return self.engines[node].must(*words)

    def build(self, node, version):
        """Return the id. Debian's client has BuildKit without a plugin."""
        context = self.folder / "context"
        context.mkdir(exist_ok=True)
        shutil.copy2(shutil.which("busybox"), context)
        (context / "Dockerfile").write_text(DOCKERFILE.format(version=version))
        variables = {**os.environ, "DOCKER_BUILDKIT": "1", "DOCKER_HOST": (self.folder / node).read_text()}
        subprocess.run(["/usr/bin/docker", "build", "--quiet", "--no-cache", f"--tag={NAME}", context], env=variables, check=True)
        return self.read_id(node)

    def read_id(self, node):
        return self.docker(node, "image", "inspect", "--format={{.Id}}", NAME)

    def read_version(self, node, reference=NAME):
        return self.docker(node, "run", "--rm", "--network=none", "--pull=never", reference, "/busybox", "sh", "-c", "echo $VERSION")

    def start(self, node, reference=NAME):
        self.docker(node, "run", "--detach", "--network=none", reference)

    def restore(self, node, reference, is_for_store=False):
        """Do what the node process does."""
        orders = self.enter(node)
        others = [images.open_images("docker", orders, other) for other in self.engines if other != node]
        restore_image(Need("shop/svc/app", "docker", reference, is_for_store, False, ()), images.open_images("docker", orders), others)


@pytest.fixture(scope="module")
def engines():
    dockerd = next(TREE.glob("build/images/trixie-????????/usr/sbin/dockerd"), None)
    if dockerd is None:
        pytest.skip("no Docker with the containerd store: `make test-journey` runs these")
    settings = json.dumps({"features": {"containerd-snapshotter": True}})
    with running_engine(NO_NETWORK) as classic, running_engine(NO_NETWORK, dockerd, settings) as containerd:
        yield {"n1": classic, "n2": containerd}


@pytest.fixture
def nodes(engines, tmp_path, monkeypatch):
    for name, text in (("ssh", SSH), ("answer", ANSWER)):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(image_sources, "NOTES", tmp_path / "notes")
    for node, engine in engines.items():
        (tmp_path / node).write_text(f"unix://{Path(engine.program).parent}/socket")
        engine.remove_containers()
        engine.must("image", "prune", "--all", "--force")
    return Nodes(engines, tmp_path, monkeypatch)


@BOTH_WAYS
def test_a_member_starts_by_the_id_of_the_other_store(nodes, home, other):
    """It would say that this node lacks the image, however often that is copied."""
    nodes.send_real_requests()
    recorded = nodes.build(home, 1)
    images.copy_image("docker", recorded, [other], nodes.enter(home), is_for_store=True)
    host = nodes.enter(other).host
    assert nodes.engines[other].attempt("image", "inspect", recorded).returncode != 0
    assert find_image_trouble(SimpleNamespace(engine="docker", image=recorded), host) == ""
    assert nodes.read_version(other, hold_member_image("docker", recorded, host)) == "1"


@BOTH_WAYS
def test_only_a_build_that_changes_something_is_copied_again(nodes, home, other):
    """A new id alone would have `update` replace every service that is built."""
    orders = nodes.enter(home)
    first = nodes.build(home, 1)
    images.copy_image("docker", NAME, [other], orders)
    assert nodes.build(home, 1) != first
    images.copy_image("docker", NAME, [other], orders)
    assert len(orders.said) == 1
    assert images.is_same_image("docker", first, NAME, orders)
    nodes.build(home, 2)
    assert not images.is_same_image("docker", first, NAME, orders)
    images.copy_image("docker", NAME, [other], orders)
    assert nodes.read_version(other) == "2"


def test_a_copy_that_has_not_arrived_is_an_error(nodes):
    """The import would succeed, and the failover would not."""
    nodes.build("n1", 1)
    (nodes.folder / "ssh").write_text(SSH.replace("\n", '\n[[ "${@: -1}" = *load ]] && exec cat >/dev/null\n', 1))
    with pytest.raises(ApplyError, match="has not arrived on n2"):
        images.copy_image("docker", NAME, ["n2"], nodes.enter("n1"))


def load_foreign_image(nodes, node):
    """Return the file of an image for another architecture, which that node then has."""
    nodes.build("n1", 1)
    saved = nodes.folder / "own.tar"
    nodes.docker("n1", "save", f"--output={saved}", NAME)
    foreign = nodes.folder / "foreign.tar"
    with tarfile.open(saved) as old, tarfile.open(foreign, "w") as new:
        for member in old:
            content = old.extractfile(member).read() if member.isfile() else b""
            if member.name.endswith(".json") and member.name != "manifest.json":
                content = json.dumps({**json.loads(content), "architecture": "s390x"}).encode()
            member.size = len(content)
            new.addfile(member, io.BytesIO(content))
    nodes.docker(node, "load", f"--input={foreign}")
    return foreign


@pytest.mark.parametrize(("is_for_store", "remedy"), [(False, "push it for both architectures"), (True, "nodes of one architecture")])
def test_a_node_keeps_its_image_when_the_other_is_for_another_architecture(nodes, is_for_store, remedy):
    """Its failover would end with `exec format error`."""
    own = nodes.build("n2", 1)
    load_foreign_image(nodes, "n1")
    with pytest.raises(UnsafePlan, match=f"is for s390x, and n2 is .*{remedy}"):
        images.copy_image("docker", NAME, ["n2"], nodes.enter("n1"), is_for_store)
    assert nodes.docker("n2", "images", "--quiet", "--no-trunc") == own


def fetch_saved_image(nodes, node, recorded):
    """Do what a restore does with the file image.tar of a backup."""
    restic = SimpleNamespace(fetch_folder=lambda snapshot, to: nodes.folder)
    opened = SimpleNamespace(restic=restic, snapshots=[SimpleNamespace(host=points.name_image(recorded))])
    image = Image(NAME, recorded, "", "shop/svc/app")
    orders = nodes.enter(node, alive=(node,))
    staging._supply_image(image, opened, nodes.folder, orders)
    staging.name_images(SimpleNamespace(images=[image]), orders)
    return orders


@BOTH_WAYS
def test_a_backup_of_one_store_is_restored_on_the_other(nodes, home, other):
    """After a total loss, the new nodes have a fresh Docker."""
    recorded = nodes.build(home, 1)
    nodes.docker(home, "save", f"--output={nodes.folder}/image.tar", recorded)
    orders = fetch_saved_image(nodes, other, recorded)
    assert nodes.read_version(other) == "1"
    assert images.read_image_id("docker", recorded, orders) == nodes.read_id(other)


def test_a_backup_for_another_architecture_is_refused(nodes):
    """The message would blame the data."""
    load_foreign_image(nodes, "n1").rename(nodes.folder / "image.tar")
    recorded = nodes.read_id("n1")
    nodes.docker("n1", "rmi", NAME)
    with pytest.raises(UnsafePlan, match="is for s390x.*restore on a node of that architecture"):
        fetch_saved_image(nodes, "n1", recorded)


def test_a_digest_that_no_registry_has_does_not_keep_an_image_out_of_the_backups(nodes):
    """A restore would ask a registry for an image that was only built."""
    nodes.build("n2", 1)
    orders = nodes.enter("n2")
    image = images.open_images("docker", orders).find_image(NAME)
    assert image.digests
    assert images.find_pulled_digest("docker", image, orders) is None


@BOTH_WAYS
def test_a_rollback_finds_the_earlier_image_after_a_build_a_prune_and_the_loss_of_its_node(nodes, monkeypatch, home, other):
    """Each node returns to it by itself, whichever id it has there."""
    monkeypatch.setattr(versions, "store_values", lambda *_: None)
    orders = nodes.enter(home)
    earlier = versions.Version("shop/svc/app", {}, {}, {NAME: nodes.build(home, 1)}, {}, 0)
    images.copy_image("docker", NAME, [other], orders)
    nodes.build(home, 2)
    images.copy_image("docker", NAME, [other], orders)
    versions._store_versions({earlier.path: earlier}, orders)
    for node in (other, home):
        nodes.docker(node, "image", "prune", "--force")
        versions.restore_inputs(earlier, nodes.enter(node, alive=(node,)))
        assert nodes.read_version(node) == "1"


@BOTH_WAYS
def test_a_standby_gets_the_image_that_runs_after_a_prune(nodes, home, other):
    """A later build has the name by now, and was never deployed."""
    nodes.build(home, 1)
    images.copy_image("docker", NAME, [other], nodes.enter(home))
    nodes.start(home)
    nodes.build(home, 2)
    nodes.docker(other, "system", "prune", "--all", "--force")
    nodes.restore(other, NAME)
    assert nodes.read_version(other) == "1"


@BOTH_WAYS
def test_a_store_of_an_earlier_release_gets_its_image_on_the_other_store(nodes, home, other):
    """Its service has the id of the node that has imported it."""
    recorded = nodes.build(home, 1)
    nodes.restore(other, recorded, is_for_store=True)
    assert nodes.read_version(other, hold_member_image("docker", recorded, Host())) == "1"


def test_a_standby_pulls_nothing_while_a_node_of_the_last_release_may_have_the_image(nodes):
    """The registry may have another version under that name. The copy is made once that node is upgraded."""
    nodes.send_real_requests()
    nodes.build("n1", 1)
    (nodes.folder / "answer").write_text(OF_LAST_RELEASE)
    with pytest.raises(OtherRelease, match="n1: .*earlier release"):
        nodes.restore("n2", NAME)
    (nodes.folder / "answer").write_text(ANSWER)
    nodes.restore("n2", NAME)
    assert nodes.read_version("n2") == "1"


def test_a_store_with_a_tag_gets_the_id_that_its_other_members_run(nodes):
    """Patroni's members run one id, whatever the tag means on their nodes."""
    agreed = nodes.build("n1", 1)
    nodes.docker("n1", "run", "--detach", "--network=none", "--name=osvc_ha.shop.app.123456", agreed)
    nodes.build("n2", 2)
    nodes.restore("n2", NAME, is_for_store=True)
    assert nodes.read_version("n2", hold_member_image("docker", agreed, Host())) == "1"


def test_the_image_of_a_running_container_gets_back_the_name_that_a_prune_took(nodes):
    """Of several names, the classic store leaves the last."""
    nodes.build("n1", 1)
    nodes.start("n1")
    nodes.docker("n1", "tag", NAME, "localhost:1/shop:latest")
    nodes.docker("n1", "image", "prune", "--all", "--force")
    assert NAME not in nodes.docker("n1", "images", "--format={{.Repository}}:{{.Tag}}")
    nodes.restore("n1", NAME)
    assert nodes.read_version("n1") == "1"


def test_a_member_keeps_its_image_through_a_build_and_a_prune(nodes):
    """Otherwise its next start would fail."""
    recorded = nodes.build("n2", 1)
    nodes.start("n2", hold_member_image("docker", recorded, nodes.enter("n2").host))
    nodes.build("n2", 2)
    nodes.docker("n2", "system", "prune", "--all", "--force")
    assert nodes.read_version("n2", recorded) == "1"


def test_an_image_outlasts_a_build_for_as_long_as_it_runs(nodes, monkeypatch):
    """A rollback needs it. Afterwards it would only fill the disk."""
    monkeypatch.setattr(image_keeper, "UNUSED_SECONDS", 0)
    running = nodes.build("n2", 1)
    nodes.start("n2")
    names = SecondNames(open_engine("docker", nodes.enter("n2").host))
    needs = [Need("shop/svc/app", "docker", NAME, False, True, ())]
    names.renew_names(needs)
    later = nodes.build("n2", 2)
    names.renew_names(needs)
    assert nodes.read_version("n2", running) == "1"
    nodes.engines["n2"].remove_containers()
    names.renew_names(needs)
    assert nodes.docker("n2", "images", "--quiet", "--no-trunc") == later


def describe_deploy(orders, server=None):
    """Return a store with a built image, and the deploy of its project. server: the container of Compose that is to be adopted."""
    store = SimpleNamespace(adopted=True, container=SimpleNamespace(name="db", image=NAME))
    project = SimpleNamespace(document={"services": {"db": {"image": NAME}}})
    result = SimpleNamespace(stores={"shop/svc/db": store}, project=project)
    return store, SimpleNamespace(
        orders=orders, result=result, stores=result.stores if server else {}, server_of=lambda _: server, image_ids={}, current=None
    )


def test_a_store_keeps_its_id_until_a_build_changes_its_image(nodes):
    """Another id restarts its members. The backups get the image that they run."""
    orders = nodes.enter("n2")
    store, deployment = describe_deploy(orders)
    nodes.build("n2", 1)
    first = adopting.choose_image("shop/svc/db", store, deployment)
    images.copy_image("docker", first, ["n1"], orders, is_for_store=True)
    orders.objects["shop/svc/db"] = SimpleNamespace(env={"image": first})
    nodes.build("n2", 1)
    assert adopting.choose_image("shop/svc/db", store, deployment) == first
    changed = nodes.build("n2", 2)
    assert adopting.choose_image("shop/svc/db", store, deployment) == changed
    stores = {"shop/svc/db": SimpleNamespace(values={"image": first})}
    assert recording._list_images([(store.container, "shop/svc/db")], stores, deployment) == [Image(NAME, first, "", "shop/svc/db")]


def test_a_server_whose_image_a_build_has_deleted_is_not_adopted_with_another(nodes):
    """The new image may not be able to read its data."""
    served = nodes.build("n2", 1)
    nodes.start("n2")
    nodes.build("n2", 2)
    store, deployment = describe_deploy(nodes.enter("n2"), ContainerDetails("1", "db", image_id=served))
    with pytest.raises(ConfigError, match="run `docker compose up -d db`"):
        adopting.choose_image("shop/svc/db", store, deployment)
