"""Gives a container on a project's network the names of its peers and the size of the packets that reach them, and holds it to its address.

Agent 3 sets `ndots` in each container, and Docker's resolver then passes on no name without a dot. So a container gets a hosts file before
its start. Once it runs, what it asks Docker's resolver goes to the project's. That is for later peers, and for programs such as nginx that
read no hosts file.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from ipaddress import IPv4Interface
from pathlib import Path

from osvc_ha.cluster.conventions import LOCALHOST
from osvc_ha.cluster.neighbours import list_names, list_neighbours, render_hosts
from osvc_ha.cluster.networks import NAME, PEER_MTU, Joined, read_table
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.machine.processes import text_of
from osvc_ha.machine.routes import SECONDS
from osvc_ha.planner.errors import ApplyError

REDIRECTION = """table ip osvc_ha
delete table ip osvc_ha
table ip osvc_ha {{
  chain guard {{ type filter hook prerouting priority -300; iif != lo ip daddr 127.0.0.0/8 drop; }}
  chain ask {{ type nat hook output priority -110; ip daddr 127.0.0.11 meta l4proto {{ tcp, udp }} th dport 53 dnat to {resolver}; }}
  chain leave {{ type nat hook postrouting priority 90; ip saddr 127.0.0.0/8 ip daddr {resolver} masquerade; }}
}}
"""
# A question leaves with a loopback address. The chain `guard` closes what that setting would open.
ROUTE_LOCALNET = "/proc/sys/net/ipv4/conf/all/route_localnet"
# Docker gives a container NET_RAW, with which it could write any sender into a frame. Only NET_ADMIN removes these rules.
OWN_ADDRESSES = """table netdev osvc_ha
delete table netdev osvc_ha
table netdev osvc_ha {{
  chain send {{ type filter hook egress device eth0 priority 0; policy drop;
    ether saddr {mac} ip saddr {address} accept
    ether saddr {mac} arp saddr ether {mac} arp saddr ip {{ {address}, 0.0.0.0 }} accept
  }}
}}
"""
FIRST_WITH_EGRESS = (5, 16)
NET_ADMIN = 1 << 12


def write_hosts_file(container: Joined, network: str, cluster: Cluster, host: Host) -> None:
    """Write the file of a container that does not run. It may change that file, as under Compose. network: the path of that service."""
    node = cluster.local
    table = read_table(cluster.object(network)).with_nodes(cluster)
    if (own := table.find_member(container, node)) is None:
        raise ApplyError(f"{container.name}: its address is not in the project's network; repeat the import")
    extra = (entry.partition(":") for entry in container.options.get("--add-host", ()))
    lines = "".join(f"{at.replace('host-gateway', table.find_gateway(node)).strip('[]')} {name}\n" for name, _, at in extra)
    rows = list_names(table, own.networks, node, list_neighbours(network, table, cluster))
    host.replace(Path(container.hosts), LOCALHOST + lines + render_hosts(rows), 0o644)


def adjust_container(container: ContainerDetails, hosts: str, resolver: str, host: Host) -> None:
    """Set up a running container. resolver: "" leaves the questions to Docker's."""
    if container.network_mode not in container.addresses:
        raise ApplyError(f"{container.name} has no address in the network {container.network_mode}; restart it")
    address = IPv4Interface(str(container.addresses[container.network_mode]))
    _run_inside(container, f"ip route replace {address.network} dev eth0 proto kernel src {address.ip} mtu {PEER_MTU}".split(), host)
    if resolver:
        _redirect_questions(container, str(address.ip), hosts, resolver, host)
    if _can_hold_address(container, host):
        own = container.addresses[container.network_mode]
        _run_inside(container, ["nft", "-f", "-"], host, OWN_ADDRESSES.format(mac=own.mac, address=own.ip))


def _can_hold_address(container: ContainerDetails, host: Host) -> bool:
    """A container with NET_ADMIN, such as a router, is meant to have other addresses."""
    granted = re.search(r"(?m)^CapBnd:\s*(\w+)", text_of(container.pid or 0, "status", host))
    kernel = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    return granted is not None and not int(granted[1], 16) & NET_ADMIN and kernel >= FIRST_WITH_EGRESS


def _redirect_questions(container: ContainerDetails, address: str, hosts: str, resolver: str, host: Host) -> None:
    name = container.host_name
    try:
        # Only Docker's resolver has known the host name.
        with open(hosts, "a", encoding="utf-8") as file:
            file.write(f"{address} {name}\n" if re.fullmatch(NAME, name, re.ASCII) else "")
    except OSError as error:
        raise ApplyError(f"{hosts}: cannot be written: {error.strerror}") from error
    _run_inside(container, ["nft", "-f", "-"], host, REDIRECTION.format(resolver=resolver))
    _run_inside(container, ["tee", ROUTE_LOCALNET], host, "1\n")


def _run_inside(container: ContainerDetails, argv: Sequence[str], host: Host, text: str = "") -> None:
    done = host.run(["nsenter", "--net", f"--target={container.pid}", *argv], SECONDS, text)
    if done.code:
        raise ApplyError(done.words)
