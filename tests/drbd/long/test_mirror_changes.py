"""A folder changes its method by its keyword. The tests go on with the same nodes."""

import sys

import pytest

from tests.support.folders.folder_nodes import DATA, HOME, LISTING
from tests.support.folders.mirror_nodes import MirrorLab

pytestmark = pytest.mark.timeout(900)
FILES = "mkdir old; echo kept >old/file; ln -s /etc old/link; chown 7:8 old/file; chmod 2750 old; echo a >old/changed; echo b >old/removed"
CHANGES = "echo c >old/changed; rm old/removed; echo d >old/added"
AHEAD = """import json, sys
from osvc_ha.cluster.snapshot import cluster_from_snapshot
from osvc_ha.host import Host
from osvc_ha.plugins.copies import load_copies
load_copies().prepare_method("prod/svc/files", sys.argv[1], cluster_from_snapshot(json.load(open(sys.argv[2]))), Host())
"""


@pytest.fixture(scope="module")
def lab():
    with MirrorLab("headroom=200") as nodes:
        nodes.boot()
        yield nodes


def copy_ahead(lab, name, method):
    """As an update does it."""
    (lab.nodes[name].shared / "ahead.py").write_text(AHEAD)
    lab.sh(name, f"{sys.executable} /ctl/ahead.py {method} {lab.write_snapshot(name)}")


def list_files(lab, name):
    return lab.write(name, f"cd old; {LISTING}")


def test_copies_become_a_mirror_with_what_was_written_after_the_copy_ahead(lab):
    """The copies go on meanwhile, and the service may start on another node."""
    lab.do("n1", "start", "method=copies")
    lab.write("n1", FILES)
    with lab.far_away("n3"):
        copy_ahead(lab, "n1", "mirror")
    lab.write("n1", CHANGES)
    before = list_files(lab, "n1")
    lab.do("n1", "stop", "method=copies")
    lab.do("n2", "start")
    assert list_files(lab, "n2") == before
    lab.await_holders("n1", "n2")
    lab.expect("no old copy", lambda: not any("record.json" in lab.sh(name, f"ls {HOME}") for name in lab.names))


def test_a_mirror_becomes_snapshots_only_with_all_nodes(lab):
    """A node that had missed that would later start on its old mirror."""
    copy_ahead(lab, "n2", "snapshots")
    lab.write("n2", "echo e >old/changed")
    before = list_files(lab, "n2")
    lab.do("n2", "stop")
    assert "every node has to give up the mirror (n3 is down)" in lab.attempt("n2", "start", "method=snapshots", lost=["n3"]).err
    lab.do("n2", "start", "method=snapshots")
    assert list_files(lab, "n2") == before and "btrfs" in lab.sh("n2", f"stat -fc %T {DATA}/")
    assert not any("cs:" in lab.nodes[name].read("/proc/drbd") for name in lab.names)


def test_snapshots_become_a_mirror_without_a_copy_ahead(lab):
    """As after a rollback. The node that starts has to fetch the newest snapshot first."""
    lab.write("n2", "echo f >old/changed")
    before = list_files(lab, "n2")
    lab.do("n2", "stop", "method=snapshots")
    lab.do("n3", "start")
    assert list_files(lab, "n3") == before and "drbd" in lab.sh("n3", f"findmnt -no SOURCE -T {DATA}/")
    lab.expect("two copies", lambda: len(lab.read_holders("n3")) == 2)
