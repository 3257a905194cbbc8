"""Which TCP ports are taken on this machine, and by which process.

psutil reads every connection, which behind a busy proxy are tens of thousands. So a check that needs no process asks the kernel
for the listening sockets only, as `ss -l` does (sock_diag(7)).
"""

from __future__ import annotations

import ipaddress
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any

lazy import psutil

from osvc_ha.planner.errors import ObserveError

Listening = tuple[str, int]

NETLINK_SOCK_DIAG = 4
SOCK_DIAG_BY_FAMILY = 20
REQUEST_DUMP = 0x301
ERROR = 2
DONE = 3
TCP_LISTEN = 10
HEADER = struct.Struct("=IHHII")  # nlmsghdr: length, type, flags, sequence, port
QUESTION = struct.Struct("=BBBxI48x")  # inet_diag_req_v2: family, protocol, extensions, states, any socket
PORT = struct.Struct("!H")  # in inet_diag_msg at byte 4, its address at byte 8, both in network order
LARGEST = 1 << 16


def ask_kernel(seconds: float) -> frozenset[Listening]:
    """Return (address, port) of every listening TCP socket; ``*`` for any address.

    OSError where the kernel does not answer such questions.
    """
    found: set[Listening] = set()
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, NETLINK_SOCK_DIAG) as kernel:
        kernel.settimeout(seconds)
        for family, width in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
            question = QUESTION.pack(family, socket.IPPROTO_TCP, 0, 1 << TCP_LISTEN)
            kernel.send(HEADER.pack(HEADER.size + len(question), SOCK_DIAG_BY_FAMILY, REQUEST_DUMP, family, 0) + question)
            found.update((_address(body[8 : 8 + width]), PORT.unpack_from(body, 4)[0]) for body in _answers(kernel))
    return frozenset(found)


def _answers(kernel: socket.socket) -> Iterator[bytes]:
    while True:
        packet = kernel.recv(LARGEST)
        while packet:
            length, kind, *_ = HEADER.unpack_from(packet)
            if kind == DONE:
                return
            if kind == ERROR:
                number = -struct.unpack_from("=i", packet, HEADER.size)[0]
                raise OSError(number, os.strerror(number))
            yield packet[HEADER.size : length]
            packet = packet[(length + 3) & ~3 :]


def sockets(pid: int = 0) -> list[tuple[Listening, int]]:
    """List the listening TCP sockets of this network, or of one process, each with a process that has it (0 if only root can see which).

    ObserveError when the kernel's tables cannot be read.
    """
    try:
        rows: Sequence[Any] = psutil.Process(pid).net_connections("tcp") if pid else psutil.net_connections("tcp")
    except psutil.Error:
        return []
    except OSError as error:
        raise ObserveError(f"{error.filename}: {error.strerror}; which ports are taken cannot be told") from error
    return [((_address(row.laddr.ip), row.laddr.port), pid or row.pid or 0) for row in rows if row.status == psutil.CONN_LISTEN]


@lru_cache(maxsize=256)
def _address(raw: bytes | str) -> str:
    """A thousand listeners have few addresses."""
    address = ipaddress.ip_address(raw)
    mapped = getattr(address, "ipv4_mapped", None)
    return "*" if address.is_unspecified else str(mapped or address)
