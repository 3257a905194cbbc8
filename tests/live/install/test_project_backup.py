"""A project's backup is out of any install's reach, so today's code opens it as the release has left it."""

import json
import shlex
import shutil
import sys

import pytest

from osvc_ha import PROGRAM
from osvc_ha.cluster.imported import PROJECT
from tests.support.inputs import stored_records
from tests.support.inputs.released import PREVIOUS_RELEASE
from tests.support.nodes import namespaces
from tests.support.nodes.released_node import SNAPSHOT

pytestmark = [
    pytest.mark.timeout(300),
    pytest.mark.skipif(bool(namespaces.why_not()), reason=namespaces.why_not()),
    pytest.mark.skipif(not shutil.which("restic"), reason="apt-get install restic"),
]
# Begins a program for the code in a folder. The snapshot and files stand in for the agent.
WITHOUT_AGENT = f"""#!{sys.executable}
import runpy, sys
from pathlib import Path
sys.path.insert(0, "%s")
kit = type("Kit", (), runpy.run_path("{stored_records.__file__}"))
orders = kit.keep_secs_in(Path("/root"))
kit.find_module("agents.orders", "operations.orders").Orders.store = lambda own, *given: orders.quietly().store(*given)
source = kit.find_module("agents.sources.cluster", "sources.cluster").Source
begin = source.__init__
source.__init__ = lambda own, snapshot, *given: begin(own, Path("{SNAPSHOT}"), *given)
"""
COMMAND = "from osvc_ha.cli import main; main()"
DEPLOY = """
from osvc_ha.projects.records import Place, Record
places = [Place(f"/root/shop/{name}", "web", f"/{name}", "", f"/root/shop/{name}") for name in ("uploads", "notes.txt")]
files = {"/root/shop/compose.yml": ("services: {}", 0o640, "0:0")}
kit.store_project(Record("shop", "n1", "/root/shop", "/root/shop/opensvc", list(files), [], files, ["web"], places, []), orders)
"""
FETCH = """
from osvc_ha.agents.orders import Orders
from osvc_ha.project.backup import repositories, settings, staging
orders = Orders(60, lambda line: None, kit.HOST)
opened, _ = repositories.open_repositories(settings.find_settings("shop", kit.HOST).list_repositories("shop"), orders)
chosen, point = repositories.choose_point(opened, "", "shop")
manifest = repositories.read_manifest(chosen, point)
assert manifest.record.files == {"/root/shop/compose.yml": ("services: {}", 0o640, "0:0")}
Path("/root/staged").mkdir()
for place, path in staging.fetch_point(chosen, point, manifest.record, manifest.parts, Path("/root/staged"), orders).paths.items():
    path.rename(place.current)
"""
LIST_FILES = "cd /root/shop; find uploads notes.txt -printf '%p %y %m %U:%G %l\\n' | sort; cat notes.txt uploads/a/picture"


def test_a_backup_of_the_previous_release_restores_and_gets_a_successor(node):
    """Its own command has taken it. The files come back with their owners, and today's backup goes into the same repository."""
    node.install_release(PREVIOUS_RELEASE)
    node.declare({"env": {PROJECT: "shop"}}, "shop/svc/web")
    released = WITHOUT_AGENT % "/root/release"
    today = WITHOUT_AGENT % "/nowhere"
    node.sh("mkdir -p /root/shop/uploads/a; cd /root/shop; echo one >notes.txt; echo two >uploads/a/picture")
    node.sh("cd /root/shop; chown -R 33:33 uploads; chmod 750 uploads/a; ln -s a/picture uploads/link")
    before = node.sh(LIST_FILES)
    node.install_program(released + COMMAND)
    node.sh(shlex.join([sys.executable, "-c", released + DEPLOY]))
    old = json.loads(node.sh(f"{PROGRAM} backup shop --format json"))["backup"]
    node.sh("rm -r /root/shop/*")

    node.install_program(today + COMMAND)
    assert f"{old} restores" in node.sh(f"{PROGRAM} backup shop --verify")
    node.sh(shlex.join([sys.executable, "-c", today + FETCH]))
    assert node.sh(LIST_FILES) == before
    new = json.loads(node.sh(f"{PROGRAM} backup shop --format json"))["backup"]
    assert [row["backup"] for row in json.loads(node.sh(f"{PROGRAM} backup shop --list --format json"))["backups"]] == [old, new]
