"""Brings up the network service of an import, and says what would fail it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from functools import partial

from osvc_ha.admin.operations.undoing import Undoing
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster import bindings
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.networks import PORT
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine.engine.sdk import Docker
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.tunnels import find_unreached_nodes
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.translate.network import Network, list_tables

from .deploying import Deployment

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
    ports = [outer for member in network.table.members.values() for outer, _ in member.udp]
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


def list_outsiders(deployment: Deployment) -> Iterator[str]:
    """Yield a warning for each network that has containers of other projects."""
    project = deployment.result.project
    ours = {old.id for several in deployment.old.values() for old in several}
    for name in (fields["name"] for fields in project.document.get("networks", {}).values() if "name" in fields):
        network = Docker(deployment.orders.host).find_network(name)
        if network and (others := sorted(other for identity, other in network.containers.items() if identity not in ours)):
            remedy = "import both as one project, or use published ports"
            yield f"! the project and {', '.join(others)} will no longer reach each other on the network {name}; {remedy}"


def start_network(network: Network, orders: Orders) -> None:
    """Run the service on every node, and try its tunnels. Nothing else notices that.

    A new one has no bindings yet, because those tell the next run that a store's data has moved.
    """
    if (table := list_tables(orders.read()).get(network.path)) is None or table.subnet != network.table.subnet:
        earlier = orders.read().objects.get(network.path)
        env = {key: value for key, value in network.config["env"].items() if key != DIGEST and not key.startswith(bindings.PREFIX)}
        env.update({key: value for key, value in (earlier.env if earlier else {}).items() if key.startswith(bindings.PREFIX)})
        orders.stop_and_configure(network.path, {**network.config, "env": env})
    orders.start(network.path)

    def find_unreached() -> list[str]:
        answers = of_each(lambda node: orders.reach(node).ask(try_tunnels, network.path), orders.read().alive())
        return [f"{node} to {peer}" for node, unreached in answers.items() for peer in unreached]

    if not orders.host.wait(lambda: not find_unreached(), REACH_SECONDS, 1.0) and (links := find_unreached()):
        raise ApplyError(f"the containers' packets do not pass from {', '.join(links)}; let UDP port {PORT} pass between the nodes")


def update_network(network: Network, orders: Orders, undoing: Undoing) -> None:
    """Give the running service its new members and bindings. No container is stopped for that."""
    earlier = orders.read().object(network.path).config
    if earlier["env"].get(DIGEST) != network.config["env"][DIGEST]:
        undoing.note(partial(_replace_config, network.path, earlier))
        _replace_config(network.path, network.config, orders)


def _replace_config(path: str, config: Sections, orders: Orders) -> None:
    def has_loaded() -> bool:
        return orders.read().object(path).env.get(DIGEST) == config["env"].get(DIGEST)

    orders.extend(path, config)
    orders.await_copied(path, orders.read().alive())
    orders.host.wait(has_loaded, orders.seconds, 0.2)
    # A config that is replaced freezes this node's instance.
    orders.act(path, "thaw_instance")
