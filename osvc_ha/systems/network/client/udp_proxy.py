"""A program that serves visitors by UDP and IPv6, which HAProxy cannot. It returns when it listens. state/visitors.py has their way.

It faces the internet, so it runs as nobody, apart from the node process, and with the standard library alone.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import resource
import socket
import struct
import zlib
from collections import OrderedDict
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

NOBODY = 65534
# A new visitor then takes the place of the one that has been silent for longest.
MOST_VISITORS = 4000
LARGEST = 65535
# These are Linux's.
IPV6_ORIGDSTADDR = 74
IPV6_TRANSPARENT = 75
# sockaddr_in6, for its port and its address.
CALLED = struct.Struct("!2xH4x16s4x")
# The two ports, the length, and the checksum, which the kernel fills in.
UDP_HEADER = struct.Struct("!4H")
CHECKSUM_OFFSET = 6


class Call(NamedTuple):
    """Describes one visitor's flow. visitor: its socket's address. node, port: what it has called."""

    visitor: tuple[str, int, int, int]
    node: bytes
    port: int


class Proxy:
    """Passes datagrams on. first, count: the addresses of IPv4 that stand for visitors, as numbers."""

    def __init__(self, hidden: str, port: int, gateway: str, first: int, count: int) -> None:
        self._gateway = gateway
        self._first = first
        self._count = count
        self._flows: OrderedDict[Call, socket.socket] = OrderedDict()
        self._door = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._door.setsockopt(socket.IPPROTO_IPV6, IPV6_TRANSPARENT, 1)
        self._door.setsockopt(socket.IPPROTO_IPV6, IPV6_ORIGDSTADDR, 1)
        self._door.bind((hidden, port))
        # An answer has to come from the port that was called. A usual socket there would keep Compose from taking it back.
        self._answers = socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_UDP)
        self._answers.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_CHECKSUM, CHECKSUM_OFFSET)
        self._answers.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 0)

    async def serve_visitors(self) -> None:
        """Work until a signal ends the process."""
        asyncio.get_running_loop().add_reader(self._door, self._pass_request)
        await asyncio.Event().wait()

    def _pass_request(self) -> None:
        """What cannot be sent is lost, as anywhere on its way."""
        with suppress(OSError):
            datagram, [(_, _, called)], _, visitor = self._door.recvmsg(LARGEST, socket.CMSG_SPACE(CALLED.size))
            port, node = CALLED.unpack(called)
            call = Call(visitor, node, port)
            if call not in self._flows:
                self._open_flow(call)
            self._flows.move_to_end(call)
            self._flows[call].send(datagram)

    def _choose_address(self, visitor: str) -> str:
        """As HAProxy does, so that a visitor has one address for both protocols."""
        network = socket.inet_pton(socket.AF_INET6, visitor)[:8] + bytes(8)
        return socket.inet_ntoa((self._first + zlib.crc32(network) % self._count).to_bytes(4))

    def _open_flow(self, call: Call) -> None:
        loop = asyncio.get_running_loop()
        if len(self._flows) >= MOST_VISITORS:
            _, oldest = self._flows.popitem(last=False)
            loop.remove_reader(oldest)
            oldest.close()
        flow = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        flow.bind((self._gateway, 0))
        # Nobody else may send answers through it.
        flow.connect((self._choose_address(call.visitor[0]), call.port))
        self._flows[call] = flow
        loop.add_reader(flow, self._pass_answer, flow, call)

    def _pass_answer(self, flow: socket.socket, call: Call) -> None:
        address, port, _, scope = call.visitor
        source = (socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, call.node + bytes(4))
        with suppress(OSError):
            datagram = flow.recv(LARGEST)
            header = UDP_HEADER.pack(call.port, port, UDP_HEADER.size + len(datagram), 0)
            self._answers.sendmsg([header, datagram], [source], 0, (address, 0, 0, scope))


def detach_process(pid_file: Path) -> None:
    """Go on in a child, as nobody."""
    if child := os.fork():
        pid_file.write_text(f"{child}\n")
        os._exit(0)
    os.setsid()
    os.chdir("/")
    nothing = os.open(os.devnull, os.O_RDWR)
    for stream in range(3):
        os.dup2(nothing, stream)
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)


def main() -> None:
    """Take the same options as HAProxy."""
    parser = argparse.ArgumentParser()
    parser.add_argument("-f", dest="settings", type=Path)
    parser.add_argument("-p", dest="pid_file", type=Path)
    given = parser.parse_args()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    proxy = Proxy(**json.loads(given.settings.read_text()))
    detach_process(given.pid_file)
    asyncio.run(proxy.serve_visitors())


if __name__ == "__main__":
    main()
