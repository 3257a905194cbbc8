"""Brings up the network service of an import, and says what would fail it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from functools import partial

from osvc_ha.agents.guests import announce_guests, choose_guests, find_attached, is_announced, list_projects
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.neighbours import LABEL
from osvc_ha.cluster.networks import PORT, UDP, list_tables, read_table
from osvc_ha.cluster.types import Object, Sections
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.tunnels import find_unreached_nodes
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.translate.meaning import is_accepted
from osvc_ha.project.translate.network import Network

from .deploying import Deployment
from .pausing import start_frozen

PACKAGES = {"nft": "nftables", "dnsmasq": "dnsmasq-base", "iptables": "iptables", "haproxy": "haproxy"}
# A node may still be making its tunnels.
REACH_SECONDS = 20.0


def find_obstacles(network: Network, deployment: Deployment) -> Iterator[str]:
    """Yield what a node lacks for the network."""
    orders = deployment.orders
    for several in of_each(partial(_examine_node, network, orders), orders.read().alive()).values():
        yield from several


def find_lacking_packages(orders: Orders, node: str) -> list[str]:
    """Return a sentence if a node lacks programs that every network needs."""
    lacking = orders.reach(node).ask(list_lacking_programs, list(PACKAGES))
    if not lacking:
        return []
    return [f"{node} lacks {' and '.join(lacking)}; run `apt-get install {' '.join(PACKAGES[name] for name in lacking)}` there"]


def _examine_node(network: Network, orders: Orders, node: str) -> list[str]:
    found = find_lacking_packages(orders, node)
    peer = orders.reach(node)
    ports = [port.outer for member in network.table.members.values() for port in member.ports if port.protocol == UDP]
    if ports:
        for port in peer.ask(list_taken_udp_ports, ports, is_home=peer.is_local):
            found.append(f"{node}: a program has the UDP port {port}, which the project would take there; end it, or publish another port")
    return found


@answerable
def list_lacking_programs(host: Host, names: list[str]) -> list[str]:
    """Return those of these programs that this node does not have."""
    folders = f"{host.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    return [name for name in names if not shutil.which(name, path=folders)]


@answerable
def list_taken_udp_ports(host: Host, ports: list[int], is_home: bool) -> list[int]:
    """Return those of these ports that a program has on this node. On the project's home, a container of Compose gives its port up."""
    done = host.run(["ss", "-Hlunp"])
    if done.code:
        raise ApplyError(f"ss: {done.words}")
    taken = []
    for row in done.out.splitlines():
        address, _, port = row.split()[3].rpartition(":")
        is_shared = not is_loopback(address.partition("%")[0].strip("[]"))
        if port in map(str, ports) and is_shared and not (is_home and '"docker' in row):
            taken.append(int(port))
    return taken


@answerable
def try_tunnels(host: Host, path: str) -> list[str]:
    """Return the nodes that do not answer this one through the tunnels of a network service."""
    return find_unreached_nodes(path, Source(None, "", host).read())


def find_parted_networks(deployment: Deployment) -> Iterator[str]:
    """Yield an obstacle for each network whose other containers the project would no longer reach, unless an option accepts that."""
    project = deployment.result.project
    ours = {old.id for several in deployment.old.values() for old in several}
    for key, fields in project.document.get("networks", {}).items():
        network = Docker(deployment.orders.host).find_network(fields["name"]) if "name" in fields else None
        option = f"networks.{key}.external"
        if network is None or network.is_routed or is_accepted(option, deployment.result.choices.accept):
            continue
        others = sorted(other for identity, other in network.containers.items() if identity not in ours)
        if others or fields.get("external"):
            lost = ", ".join(others) or "what else is there"
            why = f"the network {fields['name']} is internal or no bridge, so the project would no longer reach {lost}"
            yield f"{why}; use a plain bridge, or add `--accept {option}`"


def _await_guests(orders: Orders) -> None:
    """A container gets its neighbours' names at its start, so the nodes have to know them before."""
    projects = list_projects(orders.read())
    guests = choose_guests(find_attached(projects, orders.host), projects)
    if is_announced(guests, orders.read()):
        return
    announce_guests(guests, orders.read(), orders.host)
    if not orders.host.wait(lambda: is_announced(guests, orders.read()), REACH_SECONDS, 0.3):
        raise ApplyError(f"the agent of {orders.local} does not report its label {LABEL}; repeat this command")


def start_network(path: str, config: Sections, orders: Orders) -> None:
    """Run the service on every node, and try its tunnels. Nothing else notices that. One that runs keeps its config."""
    wanted = read_table(Object(path, (), {}, config=config))
    table = list_tables(orders.read()).get(path)
    if table is None or table.subnet != wanted.subnet:
        orders.stop_and_configure(path, config)
    elif orders.read().object(path).placed() and table.nodes == wanted.nodes:
        return
    start_frozen(path, orders.read().alive(), orders)
    _await_guests(orders)

    def find_unreached() -> list[str]:
        answers = of_each(lambda node: orders.reach(node).ask(try_tunnels, path), orders.read().alive())
        return [f"{node} to {peer}" for node, unreached in answers.items() for peer in unreached]

    if not orders.host.wait(lambda: not find_unreached(), REACH_SECONDS, 1.0) and (links := find_unreached()):
        raise ApplyError(f"the containers' packets do not pass from {', '.join(links)}; let UDP port {PORT} pass between the nodes")


def update_network(path: str, config: Sections, orders: Orders) -> None:
    """Give the running service its new members and bindings. No container is stopped for that."""

    def has_loaded() -> bool:
        return orders.read().object(path).env.get(DIGEST) == config["env"].get(DIGEST)

    if has_loaded():
        return
    orders.extend(path, config)
    orders.await_copied(path, orders.read().alive())
    orders.host.wait(has_loaded, orders.seconds, 0.2)
    # A config that is replaced freezes this node's instance.
    orders.act(path, "thaw_instance")
