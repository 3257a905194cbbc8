"""Hears the containers' beats outside of the nodes.

Each node has a cable of its own for them. Over the nodes' network, a container on a node that is cut off would run unheard.
"""

from __future__ import annotations

import socket
import struct
import threading
import time
from pathlib import Path

from tests.soak.runs import SILENCE, Stretch, add_beat
from tests.support.clusters.held_lab import OUTSIDE, HeldLab, LabError

# As in tests/support/sites/tally/serving.py.
ADDRESS = "10.78.0.254"
PORT = 7000
IP_PKTINFO = 8
CABLE = "witness"


def plug_witness(lab: HeldLab, node: str, process: int) -> None:
    """Give a running node its cable to the witness. The cable has no address there, so the cluster does not use it."""
    outer = f"{CABLE}-{node}"
    lines = (
        f"ip address replace {ADDRESS}/32 dev lo",
        f"ip link delete {outer} || true",
        f"ip link add {outer} up type veth peer name {CABLE} netns {process}",
        f"echo 0 | tee /proc/sys/net/ipv4/conf/{{all,{outer}}}/rp_filter",
    )
    lab.shell(OUTSIDE, "set -e; " + "; ".join(lines))
    lab.shell(node, f"ip link set {CABLE} addrgenmode none; ip link set {CABLE} up && ip route add {ADDRESS} dev {CABLE}")


class Witness:
    """Make it in the network between the nodes. log: gets each beat."""

    def __init__(self, log: Path) -> None:
        self._stretches: list[Stretch] = []
        self._log = log
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
        try:
            self._socket.bind((ADDRESS, PORT))
        except OSError as error:
            raise LabError(f"the witness cannot listen on {ADDRESS}:{PORT}: {error.strerror}; end the other soak on this lab") from error
        threading.Thread(target=self._listen, daemon=True).start()

    def list_stretches(self) -> list[Stretch]:
        return list(self._stretches)

    def list_running(self, name: str) -> list[str]:
        """Return the node of each run of that container that beats now."""
        return [one.node for one in self.list_stretches() if one.name == name and one.last > time.monotonic() - SILENCE]

    def find_last_node(self, name: str) -> str:
        return max((one for one in self.list_stretches() if one.name == name), key=lambda one: one.last).node

    def _listen(self) -> None:
        with self._log.open("w", buffering=1) as log:
            while True:
                beat, [(_, _, arrival)], _, _ = self._socket.recvmsg(200, 100)
                try:
                    node = socket.if_indextoname(*struct.unpack_from("i", arrival)).removeprefix(f"{CABLE}-")
                except OSError:
                    # The cable has gone with its node.
                    continue
                name, run, at = beat.decode().split()
                add_beat(self._stretches, name, run, node, float(at))
                print(time.strftime("%T"), at, name, node, run, file=log)
