"""What would fail the copy of folders. Each node tries it with the code, the account and the environment of the real run."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace

from osvc_ha.admin.doctor.planned import list_failed_checks
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import MIRROR, SMALLEST_IMAGE, SNAPSHOTS
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.distance import PROBE_SECONDS, probe_round_trip
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import OtherRelease, Unreached, answerable, greet
from osvc_ha.planner.values import bytes_of
from osvc_ha.plugins.copies import load_copies

from .filling import Filling
from .folders import SENT, advise_delay, way_of

# For the file system's own needs, and for the first changes.
ROOM = 1.2
# The data, ext4's journal, and the end of its transaction.
TRIPS_OF_A_COMMIT = 3
FOLDERS = "/var/lib/osvc_ha/folders"


def find_unreached(orders: Orders) -> list[str]:
    """Return a sentence for each node that does not answer this one."""

    def find_obstacle(node: str) -> str | None:
        try:
            orders.reach(node).ask(greet)
        except OtherRelease as error:
            return str(error)
        except Unreached as error:
            return f"root does not reach {node} by ssh{str(error).removeprefix(node)}"
        return None

    return [obstacle for obstacle in of_each(find_obstacle, orders.read().alive()).values() if obstacle]


def find_obstacles(fillings: Sequence[Filling], orders: Orders) -> list[str]:
    """Return what would fail these fillings, after trying on each node what they need."""
    cluster = orders.read()
    found = []
    needed = dict.fromkeys(cluster.alive(), 0.0)
    users: dict[str, list[Filling]] = {node: [] for node in cluster.alive()}
    for filling in fillings:
        path = filling.path
        size = way_of(filling.folder).partition(":")[2]
        room = ROOM * filling.measure_originals()
        if way_of(filling.folder) == SNAPSHOTS:
            room = max(room, SMALLEST_IMAGE)
        if size:
            if room > bytes_of(size):
                found.append(f"{path}: its files need {room / 2**20:.0f}M, and the size is {size}; choose a larger one")
            room = 0 if path in cluster.objects and way_of(cluster.objects[path].config) else bytes_of(size)
        nodes = filling.folder["env"]["nodes"].split() if size else cluster.alive()
        for node in (node for node in nodes if node in needed):
            needed[node] += room
            users[node].append(filling)
    used_nodes = [node for node in users if users[node]]
    of_nodes = of_each(lambda node: _examine_node(node, users[node], needed[node], orders), used_nodes).values()
    found += (obstacle for several in of_nodes for obstacle in several)
    if any(way_of(filling.folder) == MIRROR for filling in fillings):
        found += find_mirror_obstacles(orders)
    return found


def find_mirror_obstacles(orders: Orders) -> list[str]:
    """Return a sentence for each node that cannot have a mirror, and then the other ways."""
    cluster = orders.read()
    lacks = of_each(lambda node: orders.reach(node).ask(explain_mirror_lack), cluster.alive())
    found = [f"{node} cannot have a mirror: {lack}" for node, lack in lacks.items() if lack]
    return [*found, f"Or, {advise_delay(cluster.agent)}"] if found else []


def describe_mirror_cost(cluster: Cluster) -> list[str]:
    """Return a sentence on what a commit will take longer, at the distance of the nearest node; none if no node answers."""
    others = (node for node in cluster.alive() if node != cluster.local)
    addresses = {node: address for node in others if (address := cluster.node(node).address or cluster.resolved.get(node))}
    trips = of_each(lambda node: probe_round_trip(addresses[node]), addresses)
    nearest = min(trips, key=trips.__getitem__, default=None)
    if nearest is None or trips[nearest] >= PROBE_SECONDS:
        return []
    milliseconds = 1000 * trips[nearest]
    cost = f"a commit in a mirror will take at least {math.ceil(TRIPS_OF_A_COMMIT * milliseconds)} ms more"
    return [
        f"{cost}, because {nearest} is {milliseconds:.1f} ms away; `--replicate snapshots` does not wait, and can lose the last seconds"
    ]


@answerable
def explain_mirror_lack(host: Host) -> str:
    """Load DRBD, and return what this node lacks for a mirror; "" if nothing."""
    return load_copies().explain_lack(host)


def _examine_node(node: str, fillings: Sequence[Filling], needed: float, orders: Orders) -> list[str]:
    found: list[str] = []
    ways = {way_of(filling.folder).partition(":")[0] for filling in fillings}
    # With a sender's variables, and none of the shell that has typed the import.
    peer = replace(orders.reach(node), variables=plain_environment("root"))
    if ways - {*SENT}:
        found += (f"{node}: {failure}" for failure in peer.ask(list_failed_checks, ["folder-copies", "folder-drbd"]))
    free = orders.reach(node).ask(node_files.read_free_bytes, FOLDERS)
    if needed > free:
        found.append(f"{node} has {free >> 20} MB free in {FOLDERS}, and the files need {needed / 2**20:.1f} MB; make room")
    for filling in fillings:
        found += filling.find_newer_files(node)
    for way in sorted(ways & {*SENT}):
        others = [other for other in orders.read().alive() if other != node]
        found += (f"{node} could not send files to {other}: {why}" for other, why in peer.ask(try_senders, others, way).items() if why)
    return found


@answerable
def try_senders(host: Host, nodes: list[str], method: str) -> dict[str, str]:
    """Send a scratch folder to each node, and return why that has failed; "" where it has not."""
    return of_each(lambda node: load_copies().try_sending(node, method, host), nodes)
