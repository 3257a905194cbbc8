"""The containers of other projects that are in a project's networks. Pure.

Each project has its own bridge, so a neighbour is called at an address that only stands for its name. The caller's node translates that.
The address comes from the name alone. So it stays right in a hosts file or a proxy's memory when the neighbour is made anew, or imported.
A guest is a neighbour that runs under plain Docker. Its node names it in a label, which the agents bring to the other nodes.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from ipaddress import IPv4Network
from typing import NamedTuple

from osvc_ha.cluster.bindings import beside
from osvc_ha.cluster.imported import DIGEST, PROJECT
from osvc_ha.cluster.networks import BYTE, NAME, ONE, PREFIX, Member, Table, has_table, list_tables
from osvc_ha.cluster.types import Cluster

# No network uses this range, and it is large enough that two names do not meet.
ALIASES = IPv4Network("240.0.0.0/5")
# Where a stand-in sends what a guest has sent to it. No name has this address.
FROM_GUEST = str(ALIASES[1])
LABEL = "osvc_ha_guests"
NO_PROJECT = "_"
GUEST = re.compile(rf"({NAME}),({NAME}),((?:{BYTE}\.){{3}}{BYTE}),({NAME}(?:,{NAME})*)", re.ASCII)


class Guest(NamedTuple):
    """Describes a container of plain Docker in one network of its node. project: its name in Compose."""

    network: str
    project: str
    address: str
    names: tuple[str, ...]


class Neighbour(NamedTuple):
    """Describes a container of another project in one network.

    address: where it is; "" while its import has not ended. node: the only one that has that address, or "" if every node reaches it.
    """

    network: str
    names: tuple[str, ...]
    address: str
    node: str = ""


def write_guests(guests: Iterable[Guest]) -> str:
    """Return the value of a node's label."""
    return " ".join(sorted(",".join((one.network, one.project, one.address, *one.names)) for one in guests))


def read_guests(labels: Mapping[str, str]) -> list[Guest]:
    """Return the guests in a node's labels. A word that cannot be read is left out."""
    matches = filter(None, map(GUEST.fullmatch, labels.get(LABEL, "").split()))
    return [Guest(match[1], match[2], match[3], tuple(match[4].split(","))) for match in matches]


def find_alias(network: str, name: str) -> str:
    """Return the address that stands for a name in a network."""
    number = int.from_bytes(hashlib.sha256(f"{network} {name}".encode()).digest()[:8], "big")
    return str(ALIASES[2 + number % (ALIASES.num_addresses - 2)])


def list_neighbours(path: str, table: Table, cluster: Cluster) -> tuple[Neighbour, ...]:
    """Return the neighbours of a network service's members. Each name of a network leads to the first one that has it."""
    found = []
    taken = {(network, name) for member in table.members.values() for network in member.networks for name in member.list_names(network)}
    for neighbour in (*_list_guests(path, table, cluster), *_list_imported(path, table, cluster)):
        names = tuple(name for name in dict.fromkeys(neighbour.names) if (neighbour.network, name) not in taken)
        taken.update((neighbour.network, name) for name in names)
        if names:
            found.append(neighbour._replace(names=names))
    return tuple(found)


def _list_guests(path: str, table: Table, cluster: Cluster) -> Iterator[Neighbour]:
    """They come first, because a container of Compose serves until its import stops it, and again after `leave`."""
    project = cluster.objects[path].env.get(PROJECT)
    for node in cluster.alive():
        for guest in read_guests(cluster.nodes[node].labels):
            if guest.project != project and guest.network in table.networks:
                yield Neighbour(guest.network, guest.names, guest.address, node)


def _list_imported(path: str, table: Table, cluster: Cluster) -> Iterator[Neighbour]:
    """A project and its restored copy have networks of the same name, and share only the `external` ones."""
    if not any(has_table(service) and service.env.get(f"{PREFIX}external") for service in cluster.objects.values()):
        return
    for other, theirs in rank_tables(cluster).items():
        shared = table.networks & {*table.external, *theirs.external} if other != path else set()
        for member in theirs.members.values():
            for network in sorted(member.networks.keys() & shared):
                yield Neighbour(network, member.list_names(network), locate_member(member, other, theirs, cluster))


def rank_tables(cluster: Cluster) -> dict[str, Table]:
    """Return the tables in the order in which their members get a name. A project comes before a copy of it under another name."""
    tables = list_tables(cluster)
    paths = sorted(tables, key=lambda path: (path.partition("/")[0] != cluster.objects[path].env.get(PROJECT), path))
    return {path: tables[path].with_nodes(cluster) for path in paths}


def locate_member(member: Member, path: str, table: Table, cluster: Cluster) -> str:
    """Return the address at which this node reaches a member for others; "" while a failed import could still set its data aside."""
    service = cluster.objects.get(beside(path, member.service))
    if service is None or (member.kind == ONE and DIGEST not in service.env) or cluster.local not in table.nodes:
        return ""
    return table.find_address(member, cluster.local)


def list_names(table: Table, networks: Collection[str], node: str, neighbours: Iterable[Neighbour]) -> list[tuple[str, list[str]]]:
    """Return each address with its names, for a caller in these networks on this node. A name of its own project comes first."""
    rows = list(table.list_names(networks, node))
    taken = {name for _, names in rows for name in names}
    for neighbour in (neighbour for neighbour in neighbours if neighbour.network in networks):
        for name in neighbour.names:
            names = [one for one in (name, f"{name}.{neighbour.network}") if one not in taken]
            taken.update(names)
            if names:
                rows.append((find_alias(neighbour.network, name), names))
    return rows


def render_hosts(rows: Iterable[tuple[str, list[str]]]) -> str:
    """Return addresses and their names as the lines of a hosts file."""
    return "".join(f"{address} {' '.join(names)}\n" for address, names in rows)
