"""A router with delay, jitter and loss, as a program. It needs no netem, which many kernels lack: it passes packets between TUN devices.

Its argument is the number of devices. far0, far1, … belong to the addresses that end with 254, 1, …. Each line on standard input sets one
direction: ``FROM TO SECONDS LOSS``. Packets of one direction keep their order, as in a tunnel. It ends when its standard input does.
"""

from __future__ import annotations

import contextlib
import fcntl
import heapq
import itertools
import os
import random
import select
import struct
import sys
import time

DEVICE = "/dev/net/tun"
# linux/if_tun.h: TUNSETIFF, and IFF_TUN | IFF_NO_PI.
SET_INTERFACE = 0x400454CA
FLAGS = 0x1001
OBSERVER = 254
# Of the delay.
JITTER = 0.05
Way = tuple[int, int]


def open_device(name: str) -> int:
    """Return a new TUN device, which lasts until this descriptor is closed."""
    end = os.open(DEVICE, os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(end, SET_INTERFACE, struct.pack("16sH22x", name.encode(), FLAGS))
    return end


class Line:
    """The devices, and the packets on their way."""

    def __init__(self, count: int) -> None:
        self._ends = [open_device(f"far{number}") for number in range(count)]
        self._ways: dict[Way, tuple[float, float]] = {}
        self._last: dict[Way, float] = {}
        self._packets: list[tuple[float, int, int, bytes]] = []
        self._order = itertools.count()

    def run(self) -> None:
        """Run until the standard input ends."""
        unread = b""
        while True:
            wait = max(0.0, self._packets[0][0] - time.monotonic()) if self._packets else None
            for ready in select.select([0, *self._ends], [], [], wait)[0]:
                if ready:
                    self._queue_packets(self._ends.index(ready))
                    continue
                read = os.read(0, 4096)
                if not read:
                    return
                *lines, unread = (unread + read).split(b"\n")
                for source, target, seconds, loss in map(bytes.split, lines):
                    self._ways[int(source), int(target)] = float(seconds), float(loss)
            while self._packets and self._packets[0][0] <= time.monotonic():
                _, _, end, packet = heapq.heappop(self._packets)
                # A device that is down loses it.
                with contextlib.suppress(OSError):
                    os.write(end, packet)

    def _queue_packets(self, source: int) -> None:
        with contextlib.suppress(BlockingIOError):
            while packet := os.read(self._ends[source], 2048):
                target = 0 if packet[19] == OBSERVER else packet[19]
                way = (source, target)
                seconds, loss = self._ways.get(way, (0.0, 0.0))
                if packet[0] >> 4 == 4 and target < len(self._ends) and random.random() >= loss:
                    self._last[way] = max(self._last.get(way, 0.0), time.monotonic() + seconds * random.uniform(1 - JITTER, 1 + JITTER))
                    heapq.heappush(self._packets, (self._last[way], next(self._order), self._ends[target], packet))


if __name__ == "__main__":
    Line(int(sys.argv[1])).run()
