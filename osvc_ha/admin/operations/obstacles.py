"""What would fail the copy of folders. Each node tries it with the code, the account and the environment of the real run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Dict, List

from osvc_ha import PROGRAM
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import SMALLEST_IMAGE, SNAPSHOTS
from osvc_ha.cluster.reading import parse_json
from osvc_ha.machine.accounts import plain_environment
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.values import bytes_of

from .filling import Filling
from .folders import SENT, way_of

# For the file system's own needs, and for the first changes.
ROOM = 1.2
FOLDERS = "/var/lib/osvc_ha/folders"


def find_unreached(orders: Orders) -> List[str]:
    """Return a sentence for each node that root does not reach from this one."""
    tries = of_each(lambda node: orders.attempt(["true"], node), orders.read().alive())
    remedy = "`osvc-ha doctor --fix --yes` sets up ssh"
    return [
        f"root does not reach {node} by ssh: {done.words.splitlines()[-1].strip(' .')}; {remedy}"
        for node, done in tries.items()
        if done.code
    ]


def ask_node(node: str, words: Sequence[str], orders: Orders) -> Dict[str, Any]:
    """Return the JSON of a command of osvc-ha on a node. It gets a sender's variables, and none of the shell that has typed the import."""
    variables = map("=".join, plain_environment("root").items())
    done = orders.attempt(["env", "-i", *variables, PROGRAM, *words, "--format=json"], node)
    try:
        found = dict(parse_json(done.out, node))
    except ObserveError:
        found = {"error": {"message": done.words}}
    if "error" in found:
        raise ApplyError(f"{node}: `osvc-ha {words[0]}` fails: {found['error']['message']}; each node needs this version of osvc_ha")
    return found


def read_free_bytes(folder: str, node: str, orders: Orders) -> int:
    """Return the room that a node has for a folder, which need not exist yet."""
    script = 'folder=$0; until test -d "$folder"; do folder=$(dirname "$folder"); done; df -B1 --output=avail "$folder" || echo 0'
    return int(orders.run(["sh", "-c", script, folder], node).split()[-1])


def find_obstacles(fillings: Sequence[Filling], orders: Orders) -> List[str]:
    """Return what would fail these fillings, after trying on each node what they need."""
    cluster = orders.read()
    found = []
    needed = dict.fromkeys(cluster.alive(), 0.0)
    users: Dict[str, List[Filling]] = {node: [] for node in cluster.alive()}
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
        for node in filling.folder["env"]["nodes"].split() if size else cluster.alive():
            needed[node] += room
            users[node].append(filling)
    of_nodes = of_each(lambda node: _examine_node(node, users[node], needed[node], orders), filter(users.get, users)).values()
    found += (obstacle for several in of_nodes for obstacle in several)
    return found


def _examine_node(node: str, fillings: Sequence[Filling], needed: float, orders: Orders) -> List[str]:
    found: List[str] = []
    ways = {way_of(filling.folder).partition(":")[0] for filling in fillings}
    if ways - {*SENT}:
        checks = ask_node(node, ("doctor", "--template=folder-copies", "--template=folder-drbd"), orders)["checks"]
        found += (f"{node}: {check['found']} ({check['fix']})" for check in checks if check["verdict"] == "fail")
    free = read_free_bytes(FOLDERS, node, orders)
    if needed > free:
        found.append(f"{node} has {free >> 20} MB free in {FOLDERS}, and the files need {needed / 2**20:.1f} MB; make room")
    for filling in fillings:
        found += filling.find_newer_files(node)
    for way in sorted(ways & {*SENT}):
        peers = (f"--to={peer}" for peer in orders.read().alive() if peer != node)
        # Earlier versions know only copies, and not the option.
        errors = ask_node(node, ("import", "try-senders", *peers, *(["--snapshots"] if way == SNAPSHOTS else [])), orders)["errors"]
        found += (f"{node} could not send files to {peer}: {why}" for peer, why in errors.items() if why)
    return found
