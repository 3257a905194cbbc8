"""Copies existing files into a service's replicated folder. The originals are only read."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Mapping
from contextlib import closing
from pathlib import Path

from osvc_ha.cluster.types import Sections, short_name
from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import NotConverged, UnsafePlan
from osvc_ha.systems.drbd.config import bytes_of
from osvc_ha.systems.folder.client.disk import Disk
from osvc_ha.systems.folder.client.link import LONGEST, Link
from osvc_ha.systems.folder.config import parse

from .folders import COPIES, data_of, way_of
from .orders import Orders

MARKS = Path("/var/lib/osvc_ha/imports")
# For the file system's own needs, and for the first changes.
ROOM = 1.2


class Mark:
    """Says on this node that a target holds nothing but an unfinished import, which the next run may replace."""

    def __init__(self, path: str, part: str, host: Host) -> None:
        self._file, self._host = MARKS / short_name(path) / part, host

    def read(self) -> str:
        """Return the mark's text; "" without the mark."""
        return self._host.read(self._file) or ""

    def write(self, text: str = "begun") -> None:
        """Set the mark."""
        self._host.replace(self._file, text, 0o600, 0o700)

    def remove(self) -> None:
        """Remove the mark."""
        self._host.remove(self._file)

    @staticmethod
    def remove_all(path: str, host: Host) -> None:
        """Remove the marks of a service, before an application may write to it."""
        for part in host.names(MARKS / short_name(path)):
            Mark(path, part, host).remove()


def links_leaving(source: str) -> Iterator[str]:
    """Yield the symbolic links whose targets will not be replicated."""
    for folder, folders, files in os.walk(source):
        links = filter(os.path.islink, (os.path.join(folder, name) for name in (*folders, *files)))
        for link in (link for link in links if not f"{os.path.realpath(link)}/".startswith(f"{source}/")):
            yield f"{link!r} is a link that leaves the folder; it is copied, and its target is not"


def obstacles(path: str, folder: Sections, sources: Mapping[str, str], orders: Orders) -> Iterator[str]:
    """Yield what would fail ``fill``. folder: its config. sources: name in the folder -> original, or "" for none."""
    cluster, size = orders.read(), way_of(folder).partition(":")[2]
    used = (orders.run(["du", "-sB1", source], seconds=LONGEST).split()[0] for source in sources.values() if source)
    needed = ROOM * sum(map(int, used))
    if size:
        if needed > (whole := bytes_of(size)):
            yield f"{path}: its files need {needed / 2**20:.0f}M, and the size is {size}; choose a larger one"
        needed = 0 if path in cluster.objects and way_of(cluster.objects[path].config) else whole
    for node in folder["env"]["nodes"].split() if size else cluster.alive():
        for program in ("rsync", "drbdadm") if size else ("rsync",):
            if orders.attempt(["sh", "-c", f"command -v {program}"], node).code == 1:
                yield f"{node} lacks {program}; install it"
        if needed > int(orders.run(["df", "-B1", "--output=avail", "/var/lib"], node).split()[-1]):
            yield f"{node} lacks {needed / 2**20:.0f} MB in /var/lib for {path}; make room"
        for name in (name for name, source in sources.items() if source and not Mark(path, f"folder.{name}", orders.host).read()):
            if _has_files(f"{data_of(path)}/{name}", node, orders):
                yield f"{node} has files in {data_of(path)}/{name}, which may be newer; move them away, or the original"


def _has_files(target: str, node: str, orders: Orders) -> bool:
    return bool(orders.run(["sh", "-c", 'test ! -e "$0" || find "$0" -not -type d -print -quit', target], node))


def fill(path: str, sources: Mapping[str, str], orders: Orders) -> None:
    """Copy the originals to the node where the folder is up, and wait until the other nodes have them."""
    service = orders.read().object(path)
    node = service.placed()[0]
    for name, source in sources.items():
        target, mark = f"{data_of(path)}/{name}", Mark(path, f"folder.{name}", orders.host)
        if not source:
            orders.run(["sh", "-c", 'test -e "$0" || mkdir "$0"', target], node)
            continue
        if not mark.read() and _has_files(target, node, orders):
            raise UnsafePlan(f"{node} has files in {target}, which may be newer; move them away, or the original")
        mark.write()
        orders.say(f"copying {source} to {target} on {node}")
        ends = (source + "/" * os.path.isdir(source), target if node == orders.local else f"{node}:{target}")
        orders.run(["rsync", "-aAXSI", "--numeric-ids", "--delete", f"--rsh={shlex.join(ssh_to(node)[:-1])}", *ends], seconds=LONGEST)
    orders.run(["sync", "--file-system", data_of(path)], node, LONGEST)
    filled = orders.host.monotonic()

    def has_it(other: str) -> bool:
        if way_of(service.config) != COPIES:
            return orders.attempt(["drbdadm", "dstate", short_name(path)], other).out.startswith("UpToDate")
        since, config = orders.host.monotonic() - filled, parse({"path": path})
        if other == orders.local:
            record = Disk(config, orders.host).read()
        else:
            with closing(Link(other, config, orders.host)) as link:
                record = link.ask("show", LONGEST)
        return bool(record.copy) and record.age < since

    orders.say(f"{path}: waiting until the other nodes have the files")
    if not orders.host.wait(lambda: all(has_it(other) for other in service.scope if other != node), orders.seconds, 2.0):
        raise NotConverged(f"{path}: a node lacks the files after {orders.seconds:g} s; see `osvc-ha status {path}`, or raise --within")
