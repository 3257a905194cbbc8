"""The faults of a drill: when each is refused, how it is made on its node, and how it is undone."""

from __future__ import annotations

import ctypes
import os
import select
import signal
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Collection
from contextlib import ExitStack, suppress
from functools import partial
from typing import NamedTuple

from osvc_ha.admin.drill.delay_line import open_device
from osvc_ha.admin.install.settings import is_guarded
from osvc_ha.admin.operations.switchover import switch
from osvc_ha.agents.om import daemon_pid
from osvc_ha.agents.om_calls import start_daemon
from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.agent_words import DAEMON_PIDS
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError, UnsafePlan
from osvc_ha.plugins.rolling import stop_instance
from osvc_ha.plugins.target import Resource, Target

# Faults of this node's network towards some addresses. Each ends by itself if its process is killed. ssh stays as it is, for the drill.
#
# The delay needs no netem, which would replace the device's own queue, and which many kernels lack. nft marks the outgoing packets, a
# routing rule leads them into a TUN device, and a thread sends them on later. The device goes with its process, and so does its route.

DELAY = 0.2
TABLE = "inet osvc_ha_drill"
DEVICE = "osvc-ha-drill"
# The marks of a packet before and after its delay. The first is also the number of the routing table.
HELD = 1216
FREED = 1217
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


def cut_links(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack) -> None:
    """Lose every packet, for so many seconds at most."""
    _load_rules(host, addresses, seconds, undo, "")


def slow_links(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack) -> None:
    """Add DELAY to each round trip, and lose one packet in a hundred, for so many seconds at most."""
    try:
        device = open_device(DEVICE)
    except OSError as error:
        raise ApplyError(f"--fault slow needs a TUN device: {error}; load the module tun, or choose another fault") from None
    undo.callback(os.close, device)
    _run_command(host, f"ip link set {DEVICE} mtu 65535 txqueuelen 10000 up")
    for family in {"-6" if ":" in address else "-4" for address in addresses}:
        rule = f"priority 1 fwmark {HELD} lookup {HELD}"
        # That of a drill that was killed.
        host.run(f"ip {family} rule delete {rule}".split())
        _run_command(host, f"ip {family} route add default dev {DEVICE} table {HELD}")
        _run_command(host, f"ip {family} rule add {rule}")
        undo.callback(_run_command, host, f"ip {family} rule delete {rule}")
    ended = threading.Event()
    thread = threading.Thread(target=_send_later, args=(device, ended), daemon=True)
    thread.start()
    undo.callback(thread.join)
    undo.callback(ended.set)
    _load_rules(host, addresses, seconds, undo, "numgen random mod 100 0", HOLD)


def _load_rules(host: Host, addresses: Collection[str], seconds: int, undo: ExitStack, share: str, more: str = "") -> None:
    ssh = os.environ.get("SSH_CONNECTION", "22").split()[-1]
    rules = RULES.format(table=TABLE, seconds=seconds, share=share, ssh=ssh, device=DEVICE, mark=HELD) + more
    rules += "".join(f"add element {TABLE} {'ip6' if ':' in address else 'ip'}_peers {{ {address} }}\n" for address in addresses)
    remove = f"add table {TABLE}\ndelete table {TABLE}\n"
    _run_command(host, "nft -f -", remove + rules)
    undo.callback(_run_command, host, "nft -f -", remove)


def _run_command(host: Host, command: str, text: str = "") -> None:
    done = host.run(command.split(), text=text)
    if done.code:
        raise ApplyError(f"{command}: {done.words}")


def _send_later(device: int, ended: threading.Event) -> None:
    held: deque[tuple[float, bytes]] = deque()
    while held or not ended.is_set():
        wait = max(0.0, held[0][0] - time.monotonic()) if held else DELAY
        readable, _, _ = select.select([device], [], [], wait)
        if readable:
            packet = os.read(device, 65535)
            if not ended.is_set():
                held.append((time.monotonic() + DELAY, packet))
        while held and held[0][0] <= time.monotonic():
            _send_packet(held.popleft()[1])


def _send_packet(packet: bytes) -> None:
    is_ipv4 = packet[0] >> 4 == 4
    family = socket.AF_INET if is_ipv4 else socket.AF_INET6
    target = packet[16:20] if is_ipv4 else packet[24:40]
    # One that cannot be sent is lost, as on any link.
    with suppress(OSError), socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_RAW) as raw:
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, FREED)
        raw.sendto(packet, (socket.inet_ntop(family, target), 0))


RB_AUTOBOOT = 0x01234567


class Order(NamedTuple):
    """Says which fault a drill makes, and where.

    kind: of FAULTS. node: the victim. peers: the other side of a fault of the network. seconds: the patience for each recovery.
    """

    kind: str
    node: str
    peers: tuple[str, ...]
    seconds: int

    def __str__(self) -> str:
        return FAULTS[self.kind].words.format(node=self.node, peers=" and ".join(self.peers))


class Fault(NamedTuple):
    """Describes one kind of fault. lasts: seconds, at least. of_node: it hits all services of the node. fatal: the node may reboot."""

    words: str
    make: Callable[[Target, Order, ExitStack], None]
    lasts: float = 0.0
    of_node: bool = False
    fatal: bool = False


def refuse_harmful(target: Target, order: Order) -> None:
    """Raise HaError for a fault that is not what the drill's user can have meant."""
    cluster = target.read()
    fault = FAULTS[order.kind]
    if order.node not in cluster.object(target.path).placed():
        raise ConfigError(f"--on {order.node}: {target.path} does not run there; name a node where it does")
    for peer in order.peers:
        if peer == order.node or peer not in cluster.nodes:
            raise ConfigError(f"--from {peer}: is no other node of the cluster; name one")
    if fault.of_node and target.recorded:
        raise UnsafePlan(f"--fault {order.kind} hits a whole machine, and a snapshot may be of another; run it without --snapshot")
    if fault.fatal and order.node == cluster.local:
        raise UnsafePlan(f"--fault {order.kind} on {order.node} would hit the drill itself; run it on another node")
    for path, service in cluster.objects.items():
        if service.topology == "failover" and service.orchestrate == "ha" and len(service.scope) > 1:
            missed = set(service.placed()) & _list_taken_for_dead(order, cluster)
            if missed:
                remedy = "that needs cluster.quorum, and three nodes with one version of osvc_ha; or use --fault power"
                raise UnsafePlan(f"{path} runs on {min(missed)}, and nothing keeps OpenSVC from starting it a second time; {remedy}")


def _list_taken_for_dead(order: Order, cluster: Cluster) -> set[str]:
    """Return the nodes whose services go on while another node's daemon misses them, and would start them.

    Arbitrators can leave both sides of a split their quorum, which only two nodes need.
    """
    if is_guarded(cluster) and (order.kind == "daemon" or len(cluster.nodes) > 2):
        return set()
    if order.kind == "partition":
        return {order.node, *order.peers}
    return {order.node} if order.kind == "daemon" else set()


def _move_service(target: Target, order: Order, undo: ExitStack) -> None:
    if target.read().object(target.path).topology == "flex":
        stop_instance(target, undo)
        return
    switch(target, "", order.seconds)
    undo.callback(switch, target, order.node, order.seconds)
    undo.callback(target.host.wait, lambda: not target.state()[1], order.seconds, 1.0)


def _signal_servers(number: int, target: Target, order: Order, undo: ExitStack) -> None:
    if target.system is None:
        raise ConfigError(f"{target.path} has no database whose processes osvc_ha knows; choose another --fault")
    _signal_resource(number, target, (target.system, target.config), undo)


def _kill_haproxy(target: Target, order: Order, undo: ExitStack) -> None:
    _signal_resource(signal.SIGKILL, target, target.resource("haproxy"), undo)


def _signal_resource(number: int, target: Target, resource: Resource, undo: ExitStack) -> None:
    system, config = resource
    pids = system.failover.servers(system.observe(config, target.read(), target.host)) if system.failover.servers else ()
    if not pids or not all(pids):
        raise ApplyError(f"the processes of {system.name} are unknown; choose --fault move or manual")
    for pid in pids:
        undo.callback(target.host.kill, pid, signal.SIGCONT)
        target.host.kill(pid, number)


def _kill_daemon(target: Target, order: Order, undo: ExitStack) -> None:
    host = target.host
    pid = daemon_pid(host)
    if not pid:
        raise ApplyError(f"{DAEMON_PIDS[0]} names no daemon; choose --fault manual")
    undo.callback(start_daemon, host)
    host.kill(pid, signal.SIGKILL)


def _disturb_network(make: Callable[[Host, Collection[str], int, ExitStack], None], target: Target, order: Order, undo: ExitStack) -> None:
    cluster = target.read()
    addresses = set[str]()
    # Heartbeats go to a node's name, and the servers' traffic to its address.
    for name in (*order.peers, *(address_of(cluster.node(peer), cluster.resolved) for peer in order.peers)):
        with suppress(OSError):
            addresses.update(str(found[4][0]) for found in socket.getaddrinfo(name, None))
    make(target.host, addresses, 2 * order.seconds, undo)


def _cut_power(target: Target, order: Order, undo: ExitStack) -> None:
    """Reboot this node a moment later, so that the drill still gets the answer.

    Unlike sysrq, reboot(2) in a container ends only that container.
    """
    threading.Timer(0.1, ctypes.CDLL(None).reboot, (RB_AUTOBOOT,)).start()


FAULTS = {
    "move": Fault("OpenSVC stops the instance on {node}, and starts it again", _move_service),
    "kill": Fault("the servers on {node} get SIGKILL", partial(_signal_servers, signal.SIGKILL)),
    "pause": Fault("the servers on {node} get SIGSTOP, and SIGCONT afterwards", partial(_signal_servers, signal.SIGSTOP)),
    "haproxy": Fault("HAProxy on {node} gets SIGKILL", _kill_haproxy, of_node=True),
    "daemon": Fault(
        "OpenSVC's daemon on {node} gets SIGKILL, and is started again; its failover services may move", _kill_daemon, 10.0, True
    ),
    "slow": Fault(
        "{node} is 200 ms farther from {peers}, and 1 % of the packets is lost", partial(_disturb_network, slow_links), 10.0, True
    ),
    "partition": Fault(
        "{node} is cut off from {peers}, and without a majority it gives up its failover services",
        partial(_disturb_network, cut_links),
        10.0,
        True,
        True,
    ),
    "power": Fault("{node} reboots at once, without writing anything to its disks", _cut_power, 0.0, True, True),
    "manual": Fault("you make the fault, such as a power cut of {node}", lambda *_: None),
}
