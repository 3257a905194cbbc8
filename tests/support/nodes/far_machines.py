"""Nodes whose packets to each other pass a delay line on the switch. An outsider reaches them without delay."""

import itertools
import subprocess
import sys

from osvc_ha.admin.drill import delay_line
from tests.support.nodes.namespaces import OUTSIDER, Machines

# Each packet comes back on another device, and a redirect would tell its sender the direct way.
ROUTER = "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/rp_filter conf/*/send_redirects"


class FarMachines(Machines):
    """round_trip: in seconds. loss: a share of the packets. rest: for another kind of Machines, in a class that inherits from both."""

    def __init__(self, count, round_trip, *rest, loss=0):
        super().__init__(count, *rest)
        argv = self.outside([sys.executable, delay_line.__file__, str(count + 1)])
        self._line = subprocess.Popen(argv, stdin=subprocess.PIPE, text=True, bufsize=1)
        assert self._host.wait(lambda: f"far{count}" in self._host.run(self.outside(["ip", "link"])).out, 30), "no delay line"
        subprocess.run(self.outside(["sh", "-ec", ROUTER]), check=True, stdout=subprocess.DEVNULL)
        for number, address in enumerate(self.addresses.values(), 1):
            self._ip(f"link set far{number} txqueuelen 5000 up")
            self._ip(f"route add default dev far{number} table {number}")
            self._ip(f"rule add iif bridge0 from {address} lookup {number}")
        for source, target in itertools.permutations(range(1, count + 1), 2):
            print(source, target, round_trip / 2, loss, file=self._line.stdin)

    def close(self):
        self._line.communicate()
        super().close()

    def _connect(self, name):
        super()._connect(name)
        # The node has a new hardware address.
        self._ip(f"neighbour flush to {self.addresses[name]}")
        for peer in set(self.names) - {name}:
            # The routes of ``part`` come first.
            self._ip(f"route add {self.addresses[peer]} via {OUTSIDER} metric 10", name)
