"""Makes the kernel forget where it leads a client of UDP.

It asks its rules only about a first datagram. A client that keeps sending from one port, as a VPN does, would never follow a change.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from osvc_ha.planner.errors import ApplyError


def forget_flows_to(address: str) -> None:
    """Forget each client that is led to an address of IPv4."""
    with _opening() as kernel:
        for entry in list(kernel.dump_entries(tuple_reply=_match_udp(saddr=address))):
            _delete_entry(entry, kernel)


def forget_flows_past(address: str, port: int, is_ours: Callable[[str], bool]) -> None:
    """Forget each client of a port that is not led to an address of IPv4. is_ours: judges the address that it has called."""
    with _opening() as kernel:
        for entry in list(kernel.dump_entries(tuple_orig=_match_udp(dport=port))):
            if entry.tuple_reply.saddr != address and is_ours(entry.tuple_orig.daddr):
                _delete_entry(entry, kernel)


def _match_udp(**fields: str | int) -> Any:
    """The kernel filters by this. To read all flows of a busy node would take seconds."""
    from pyroute2.netlink.nfnetlink.nfctsocket import NFCTAttrTuple

    return NFCTAttrTuple(proto=socket.IPPROTO_UDP, **fields)


def _delete_entry(entry: Any, kernel: Any) -> None:
    from pyroute2 import NetlinkError

    try:
        kernel.delete(entry)
    except NetlinkError as error:
        if error.code != errno.ENOENT:
            raise


@contextmanager
def _opening() -> Iterator[Any]:
    from pyroute2 import Conntrack, NetlinkError

    try:
        with Conntrack() as kernel:
            yield kernel
    except (NetlinkError, OSError) as error:
        raise ApplyError(f"the kernel keeps the old ways of UDP clients: {error}; load its module nf_conntrack_netlink") from error
