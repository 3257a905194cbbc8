"""The drill's fault `slow`, between two network namespaces."""

import contextlib
import json
import os
import socket
import subprocess
import sys
import time

import pytest

from osvc_ha.admin.drill.faults import DELAY, slow_links
from osvc_ha.host import Host
from osvc_ha.lab import far_lab
from osvc_ha.lab.apart import apart
from osvc_ha.lab.processes import wait_until

pytestmark = pytest.mark.skipif(bool(far_lab.why_not()), reason=far_lab.why_not())
PEERS = ("10.1.0.2", "fd00::2")


def test_every_round_trip_is_delayed_but_those_of_ssh_and_nothing_is_left():
    """With a strict filter for the reverse path, and both versions of IP."""
    seen = apart(__file__, [], print)
    assert [[seconds >= DELAY for seconds in seen[when]] for when in ("slow", "ssh", "after")] == [[True] * 2, [False] * 2, [False] * 2]
    assert seen["left"] == ""


def round_trips(port):
    """The shortest of some refusals by each address."""
    found = {}
    for peer in PEERS * 3:
        began = time.monotonic()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((peer, port), 30)
        found[peer] = min(found.get(peer, 30), time.monotonic() - began)
    return list(found.values())


def shell(lines):
    return subprocess.run(["sh", "-ec", lines], check=True, capture_output=True, text=True).stdout


def main():
    plug = "ip link set lo up; ip link set {0} up; ip address add 10.1.0.{1}/24 dev {0}; ip address add fd00::{1}/64 dev {0} nodad"
    with subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE) as peer:
        wait_until("its network", lambda: os.readlink(f"/proc/{peer.pid}/ns/net") != os.readlink("/proc/self/ns/net"))
        shell(f"ip link add here type veth peer there netns {peer.pid}; {plug.format('here', 1)}")
        shell(f"echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter; nsenter --net --target {peer.pid} sh -ec '{plug.format('there', 2)}'")
        with contextlib.ExitStack() as undo:
            slow_links(Host(), PEERS, 60, undo)
            seen = {"slow": round_trips(1), "ssh": round_trips(22)}
        left = shell("nft list tables; (ip -4 rule; ip -6 rule; ip link) | grep -E 'fwmark|drill' || true")
        json.dump({**seen, "after": round_trips(1), "left": left}, sys.stdout)


if __name__ == "__main__":
    os.environ.pop("SSH_CONNECTION", None)
    main()
