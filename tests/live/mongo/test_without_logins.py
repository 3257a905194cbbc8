"""A member from an image has no socket, so its stop comes from the node's address."""

import subprocess
import sys

import pytest

from osvc_ha.lab.mongo_program import find_mongod
from tests.support.folders.folder_nodes import WHY_NOT

pytestmark = pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)
IN_A_NETWORK = """
import subprocess, sys
from pymongo import MongoClient
from osvc_ha.systems.mongo.client.link import Peer
from osvc_ha.systems.mongo.client.process import _shut_down
subprocess.run("ip link set lo up; ip address add 10.9.0.1/32 dev lo", shell=True, check=True)
options = ["--replSet=docs", "--bind_ip=10.9.0.1", "--nounixsocket", "--wiredTigerCacheSizeGB=0.25", f"--dbpath={sys.argv[2]}"]
with subprocess.Popen([sys.argv[1], *options], stdout=subprocess.DEVNULL) as server:
    try:
        admin = MongoClient("10.9.0.1", directConnection=True, serverSelectionTimeoutMS=60_000).admin
        name = "shutdownTimeoutMillisForSignaledShutdown"
        before = admin.command("getParameter", **{name: 1})[name]
        print(before, _shut_down(Peer("10.9.0.1", 27017), 10, False), admin.command("getParameter", **{name: 1})[name])
    finally:
        server.kill()
"""


def test_the_signal_after_a_denied_shutdown_does_not_wait_for_clients(tmp_path):
    """Otherwise each stop takes 15 s longer."""
    argv = ["unshare", "--net", sys.executable, "-c", IN_A_NETWORK, find_mongod(), tmp_path]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=90, check=False)
    assert done.stdout.split() == ["15000", "False", "0"], done.stderr
