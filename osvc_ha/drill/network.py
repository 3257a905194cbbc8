"""Faults of this node's network towards some addresses. Each ends by itself if its process is killed. ssh stays as it is, for the drill.

The delay needs no netem, which would replace the device's own queue, and which many kernels lack. nft marks the outgoing packets, a
routing rule leads them into a TUN device, and a thread sends them on later. The device goes with its process, and so does its route.
"""

from __future__ import annotations

import os
import select
import socket
import threading
import time
from collections import deque
from collections.abc import Collection
from contextlib import ExitStack, suppress
from typing import Deque, Tuple

from osvc_ha.drill.delay_line import open_device
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

DELAY = 0.2
TABLE, DEVICE = "inet osvc_ha_drill", "osvc-ha-drill"
# The marks of a packet before and after its delay. The first is also the number of the routing table.
HELD, FREED = 1216, 1217
# The addresses expire.
RULES = """
table {table} {{
  set ip_peers {{ type ipv4_addr; timeout {seconds}s; }}
  set ip6_peers {{ type ipv6_addr; timeout {seconds}s; }}
  chain spare {{ tcp sport {ssh} accept; tcp dport {ssh} accept; meta l4proto ipv6-icmp accept; }}
  chain lose {{ jump spare; oifname "{device}" accept; {share} drop; }}
  chain hold {{ jump spare; meta mark 0 meta mark set {mark}; }}
  chain inward {{ type filter hook prerouting priority -400; ip saddr @ip_peers jump lose; ip6 saddr @ip6_peers jump lose; }}
  chain outward {{ type filter hook postrouting priority 400; ip daddr @ip_peers jump lose; ip6 daddr @ip6_peers jump lose; }}
}}
"""
HOLD = f"""
table {TABLE} {{
  chain late {{ type route hook output priority -140; ip daddr @ip_peers jump hold; ip6 daddr @ip6_peers jump hold; }}
}}
"""


def cut(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack) -> None:
    """Lose every packet, for so many seconds at most."""
    _filter(host, addresses, seconds, undo, "")


def slow(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack) -> None:
    """Add DELAY to each round trip, and lose one packet in a hundred, for so many seconds at most."""
    try:
        device = open_device(DEVICE)
    except OSError as error:
        raise ApplyError(f"--fault slow needs a TUN device: {error}; load the module tun, or choose another fault") from None
    undo.callback(os.close, device)
    _must(host, f"ip link set {DEVICE} mtu 65535 txqueuelen 10000 up")
    for family in {"-6" if ":" in one else "-4" for one in addresses}:
        rule = f"priority 1 fwmark {HELD} lookup {HELD}"
        # That of a drill that was killed.
        host.run(f"ip {family} rule delete {rule}".split())
        _must(host, f"ip {family} route add default dev {DEVICE} table {HELD}")
        _must(host, f"ip {family} rule add {rule}")
        undo.callback(_must, host, f"ip {family} rule delete {rule}")
    ended = threading.Event()
    thread = threading.Thread(target=_send_later, args=(device, ended), daemon=True)
    thread.start()
    undo.callback(thread.join)
    undo.callback(ended.set)
    _filter(host, addresses, seconds, undo, "numgen random mod 100 0", HOLD)


def _filter(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack, share: str, more: str = "") -> None:
    ssh = os.environ.get("SSH_CONNECTION", "22").split()[-1]
    rules = RULES.format(table=TABLE, seconds=seconds, share=share, ssh=ssh, device=DEVICE, mark=HELD) + more
    rules += "".join(f"add element {TABLE} {'ip6' if ':' in one else 'ip'}_peers {{ {one} }}\n" for one in addresses)
    remove = f"add table {TABLE}\ndelete table {TABLE}\n"
    _must(host, "nft -f -", remove + rules)
    undo.callback(_must, host, "nft -f -", remove)


def _must(host: Host, command: str, text: str = "") -> None:
    done = host.run(command.split(), text=text)
    if done.code:
        raise ApplyError(f"{command}: {done.words}")


def _send_later(device: int, ended: threading.Event) -> None:
    held: Deque[Tuple[float, bytes]] = deque()
    while held or not ended.is_set():
        if select.select([device], [], [], max(0.0, held[0][0] - time.monotonic()) if held else DELAY)[0]:
            packet = os.read(device, 65535)
            held.extend([] if ended.is_set() else [(time.monotonic() + DELAY, packet)])
        while held and held[0][0] <= time.monotonic():
            _send(held.popleft()[1])


def _send(packet: bytes) -> None:
    family, target = (socket.AF_INET, packet[16:20]) if packet[0] >> 4 == 4 else (socket.AF_INET6, packet[24:40])
    # One that cannot be sent is lost, as on any link.
    with suppress(OSError), socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, FREED)
        raw.sendto(packet, (socket.inet_ntop(family, target), 0))
