"""Which process serves a FUSE mount."""

import subprocess

from osvc_ha.systems.volumes.client.touch import client_of
from tests.support.nodes.signals import started


def test_the_client_of_an_earlier_mount_is_not_taken_for_this_one(tmp_path):
    """It may still be ending. Its command line names another folder, so the new mount would be refused as somebody else's."""

    def client(folder):
        argv = ["ceph-fuse", "-c", "echo; read line", str(tmp_path), "-r", folder]
        return started(argv, executable="/bin/sh", stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    with client("/") as old, client("/shop") as new:
        assert old.stdout.readline() and new.stdout.readline()
        found = client_of(str(tmp_path), "ceph-fuse")
        assert (found["pid"], found["argv"][-1]) == (new.pid, "/shop")
    assert client_of(str(tmp_path), "ceph-fuse") == {"pid": 0, "argv": []}
