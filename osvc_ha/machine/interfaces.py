"""Reads a network interface by netlink. To run `ip` for it would be a third of an application's status check."""

from __future__ import annotations

import errno
import fcntl
import os
import socket
import struct
import sys
from typing import NamedTuple

from osvc_ha.machine.ports import ERROR, HEADER, LARGEST
from osvc_ha.planner.errors import ObserveError

SECONDS = 5.0
GET_LINK = 18
REQUEST = 1
# ifinfomsg, of which all fields may be 0; and rtattr: length, type.
LINK_BYTES = 16
ATTRIBUTE = struct.Struct("=HH")
NAME = 3
MASTER = 10
ALIAS = 20
# SIOCGIFADDR, and its ifreq: the name, the family and port, the address.
GET_ADDRESS = 0x8915
ADDRESS_REQUEST = struct.Struct("16s4x4s16x")


class Interface(NamedTuple):
    """Describes one interface. master: the name of its bridge, or ""."""

    master: str
    alias: str


def read_interface(name: str) -> Interface | None:
    """Return an interface of this network namespace; None if there is none. ObserveError when the kernel does not say."""
    try:
        fields = _ask_kernel(name)
        master = socket.if_indextoname(int.from_bytes(fields[MASTER], sys.byteorder)) if MASTER in fields else ""
    except OSError as error:
        if error.errno in (errno.ENODEV, errno.ENXIO):
            return None
        raise ObserveError(f"the network interface {name} cannot be read: {error}") from error
    return Interface(master, os.fsdecode(fields.get(ALIAS, b"").rstrip(b"\0")))


def read_address(name: str) -> str:
    """Return the first IPv4 address of an interface; "" if there is none."""
    with socket.socket(type=socket.SOCK_DGRAM) as kernel:
        try:
            answer = fcntl.ioctl(kernel, GET_ADDRESS, ADDRESS_REQUEST.pack(os.fsencode(name), b""))
        except OSError as error:
            if error.errno in (errno.ENODEV, errno.EADDRNOTAVAIL):
                return ""
            raise ObserveError(f"the address of {name} cannot be read: {error}") from error
    return socket.inet_ntoa(ADDRESS_REQUEST.unpack(answer)[1])


def _ask_kernel(name: str) -> dict[int, bytes]:
    value = os.fsencode(name) + b"\0"
    question = bytes(LINK_BYTES) + ATTRIBUTE.pack(ATTRIBUTE.size + len(value), NAME) + value + bytes(-len(value) % 4)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.settimeout(SECONDS)
        kernel.send(HEADER.pack(HEADER.size + len(question), GET_LINK, REQUEST, 0, 0) + question)
        packet = kernel.recv(LARGEST)
    end, kind, *_ = HEADER.unpack_from(packet)
    if kind == ERROR:
        number = -struct.unpack_from("=i", packet, HEADER.size)[0]
        raise OSError(number, os.strerror(number))
    fields = {}
    start = HEADER.size + LINK_BYTES
    while start < end:
        length, kind = ATTRIBUTE.unpack_from(packet, start)
        fields[kind] = packet[start + ATTRIBUTE.size : start + length]
        start += length + -length % 4
    return fields
