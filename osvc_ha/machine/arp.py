"""Sends single ARP frames. Each bridge that a frame passes learns on which of its ports the sender is."""

from __future__ import annotations

import select
import socket
import struct
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager

from osvc_ha.planner.errors import ApplyError

ARP = 0x0806
REQUEST = 1
REPLY = 2
EVERYBODY = b"\xff" * 6
NO_ADDRESS = "0.0.0.0"  # noqa: S104
# Ethernet: target, source, type. ARP: two types, two lengths, the operation, and both addresses of the sender and of the target.
FRAME = struct.Struct("!6s6sH HHBBH 6s4s6s4s")
# A link may lose a packet.
COPIES = 3


def announce_addresses(devices: Iterable[str], macs: Mapping[str, str]) -> None:
    """Tell the other ends of these interfaces that the addresses are here now. macs: address -> hardware address."""
    for device in devices:
        with _opening(device) as wire:
            for address, text in (*macs.items(),) * COPIES:
                mac = bytes.fromhex(text.replace(":", ""))
                wire.send(_make_request(mac, mac, address, address))


def call_addresses(bridge: str, addresses: Iterable[str]) -> None:
    """Have the owners of these addresses answer to everybody. An address that nobody has changes nothing."""
    with _opening(bridge) as wire:
        for address in addresses:
            wire.send(_make_request(wire.getsockname()[4], EVERYBODY, NO_ADDRESS, address))


def find_unanswered(bridge: str, addresses: Collection[str], seconds: float) -> set[str]:
    """Return the addresses that answer none of a few requests within this time."""
    missing = set(addresses)
    with _opening(bridge) as wire:
        own = wire.getsockname()[4]
        for _ in range(COPIES):
            for address in missing:
                wire.send(_make_request(own, own, NO_ADDRESS, address))
            give_up = time.monotonic() + seconds / COPIES
            while missing and (left := give_up - time.monotonic()) > 0 and select.select([wire], [], [], left)[0]:
                *_, operation, _, sender, _, _ = FRAME.unpack(wire.recv(FRAME.size).ljust(FRAME.size))
                missing -= {socket.inet_ntoa(sender)} if operation == REPLY else set()
    return missing


def _make_request(source: bytes, answer_to: bytes, sender: str, target: str) -> bytes:
    ends = answer_to, socket.inet_aton(sender), bytes(6), socket.inet_aton(target)
    return FRAME.pack(EVERYBODY, source, ARP, 1, 0x0800, 6, 4, REQUEST, *ends)


@contextmanager
def _opening(device: str) -> Iterator[socket.socket]:
    try:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
            wire.bind((device, ARP))
            yield wire
    except OSError as error:
        raise ApplyError(f"the interface {device} takes no frame: {error.strerror}") from error
