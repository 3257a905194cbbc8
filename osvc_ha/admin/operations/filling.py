"""Copies existing files into a replicated folder: most while the application runs, the rest after its stop. Originals are only read."""

from __future__ import annotations

import json
import os
import stat
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

from osvc_ha.agents.orders import AT_ONCE, Orders
from osvc_ha.cluster.conventions import COPIES, MIRROR, MIRROR_DISK, OPEN_FOLDER, SNAPSHOT_DISK, SNAPSHOTS
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.types import Sections, short_name
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import Unreached, answerable
from osvc_ha.machine.untrusted import leaves_folder, walk_entries
from osvc_ha.planner.errors import ApplyError, NotConverged, UnsafePlan
from osvc_ha.plugins.copies import load_copies

from .file_copies import DATE_SLACK, copy_changes, run_rsync
from .folders import SENT, data_of, way_of

MARKS = Path("/var/lib/osvc_ha/imports")
PROGRESS_SECONDS = 10.0
DRBD_SECONDS = 60.0
# A sender repeats a failed copy after a second. One that fails again has no passing trouble.
FAILURES = 2


class Mark:
    """Says on this node that a target holds nothing but an unfinished import, which the next run may replace."""

    def __init__(self, path: str, part: str, host: Host) -> None:
        self._file = MARKS / short_name(path) / part
        self._host = host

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


def mark_begun(marks: Iterable[Mark], orders: Orders) -> None:
    """Let the next run replace these targets. This undoes ``Mark.remove_all``."""
    for mark in marks:
        mark.write()


def describe_leaving_links(source: str) -> Iterator[str]:
    """Yield the symbolic links whose targets will not be replicated."""
    for name, facts in walk_entries(Path(source)):
        link = f"{source}/{name}"
        if stat.S_ISLNK(facts.st_mode) and leaves_folder(link, source):
            yield f"{link!r} is a link that leaves the folder; it is copied, and its target is not"


@answerable
def is_drbd_current(host: Host, resource: str) -> bool:
    """Does this node's disk of a DRBD resource have all data?"""
    return host.run(["drbdadm", "dstate", resource], DRBD_SECONDS).out.startswith("UpToDate")


class Filling:
    """Fills one service's folder. folder: its config. sources: name in the folder -> original, or "" for none."""

    def __init__(self, path: str, folder: Sections, sources: Mapping[str, str], orders: Orders) -> None:
        self.path = path
        self.folder = folder
        self.sources = sources
        self._orders = orders
        self.marks = {name: Mark(path, f"folder.{name}", orders.host) for name in sources}
        # Resolved once, so that a link which takes the place of one later is refused.
        self._originals = {name: os.path.realpath(source) if source else None for name, source in sources.items()}
        self._begun: dict[str, float] = {}
        self._filled = 0.0

    def measure_originals(self) -> int:
        """Return their bytes."""
        sizes = (node_files.measure_trees(self._orders.host, [source]) for source in self.sources.values() if source)
        return sum(sum(size.values()) for size in sizes)

    def list_original_folders(self) -> list[str]:
        """Return those originals that are folders, without links."""
        return [path for path in self._originals.values() if path and os.path.isdir(path)]

    def _measure_copy(self, node: str) -> int:
        """Return the bytes that a node has got. That is only for the progress, so a silent node has none."""
        directory = os.path.dirname(data_of(self.path))
        peer = self._orders.reach(node, LONGEST)
        with suppress(Unreached):
            if way_of(self.folder) == SNAPSHOTS:
                return peer.ask(node_files.read_used_bytes, f"{directory}/{SNAPSHOT_DISK}")
            return sum(peer.ask(node_files.measure_trees, [directory], [f"{directory}/{MIRROR_DISK}"]).values())
        return 0

    def find_newer_files(self, node: str) -> Iterator[str]:
        """Yield a sentence for each target on a node that has files which no import has put there."""
        for name, source in self.sources.items():
            if not source or self.marks[name].read():
                continue
            target = f"{data_of(self.path)}/{name}"
            if self._orders.reach(node).ask(node_files.has_files, target):
                yield f"{node} has files in {target}, which may be newer; move them away, or the original"

    def copy_ahead(self) -> None:
        """Copy while the application runs. An active folder passes the files on by itself; for any other one, each node gets them."""
        cluster = self._orders.read()
        service = cluster.objects.get(self.path)
        if service and PROJECT in self.folder["env"]:
            of_each(self._close_directory, set(service.scope) & set(cluster.alive()))
        if service and way_of(service.config) and service.placed():
            self._copy(service.placed()[:1])
            self.await_standbys()
        elif way_of(self.folder) == COPIES and not (service and way_of(service.config)):
            self._copy(cluster.alive())
        elif way_of(self.folder) in (SNAPSHOTS, MIRROR) and not (service and way_of(service.config)):
            others = [node for node in cluster.alive() if node != cluster.local]
            with load_copies().lend_folder(self.path, way_of(self.folder), cluster, self._orders.host):
                self._copy([cluster.local])
                if way_of(self.folder) == SNAPSHOTS:
                    self._orders.say(f"{self.path}: sending the snapshot to {', '.join(others) or 'no other node'}")
            self._begun = dict.fromkeys(cluster.alive(), self._begun[cluster.local])

    def _close_directory(self, node: str) -> None:
        """Keep the node's users from a container's setuid files, as the engine does with its volumes."""
        self._orders.reach(node).ask(node_files.close_folder, Path(data_of(self.path)).parent)

    def copy_rest(self) -> None:
        """Copy what has changed since, to the node where the folder is active."""
        self._copy(self._orders.read().object(self.path).placed()[:1])

    def _copy(self, nodes: Sequence[str]) -> None:
        orders = self._orders
        for node in nodes:
            newer = next(self.find_newer_files(node), None)
            if newer:
                raise UnsafePlan(newer)
        if not self._begun:
            for mark in self.marks.values():
                mark.write()
        orders.say(f"{self.path}: copying {', '.join(filter(None, self.sources.values())) or 'no files'} to {', '.join(nodes)}")
        self._show_progress(lambda: of_each(self._copy_to, nodes), nodes)
        self._filled = orders.host.monotonic()

    def _copy_to(self, node: str) -> None:
        orders = self._orders
        since = self._begun.get(node)
        begun = time.time() - DATE_SLACK
        data = data_of(self.path)
        peer = orders.reach(node, LONGEST)

        def copy_folder(name: str) -> None:
            source = self._originals[name]
            if source is None:
                peer.ask(node_files.make_folders, [f"{data}/{name}"])
            elif since is None or not os.path.isdir(source):
                # A write through mmap changes a file's date only once between two flushes.
                node_files.flush_file_system(orders.host, source)
                run_rsync(source, data, name, node, orders, "--sparse", "--delete", "--ignore-times")
            else:
                copy_changes(source, data, name, node, orders, since, "--sparse")

        if since is None:
            peer.ask(node_files.make_folders, [os.path.dirname(data)], OPEN_FOLDER)
            peer.ask(node_files.make_folders, [data])
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(copy_folder, self.sources))
        peer.ask(node_files.flush_file_system, data)
        self._begun.setdefault(node, begun)

    def _show_progress(self, work: Callable[[], object], nodes: Sequence[str]) -> None:
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(work)
            whole = 0
            while wait([result], PROGRESS_SECONDS).not_done:
                whole = whole or self.measure_originals()
                sizes = (f"{node} has {min(whole, self._measure_copy(node)) >> 20}" for node in nodes)
                self._orders.say(f"{self.path}: {', '.join(sizes)} of {whole >> 20} MB")
        result.result()

    def await_standbys(self) -> None:
        """Wait until the other nodes have the files. ApplyError as soon as a sender fails for good."""
        orders = self._orders
        cluster = orders.read()
        service = cluster.object(self.path)
        active = next(iter(service.placed()), None)
        lacking = [node for node in service.scope if node != active and node in cluster.alive()]
        if way_of(service.config) == MIRROR and active and lacking:
            # Only one of them gets a copy, and the active node knows when.
            lacking = [active]

        def have_files() -> bool:
            if active and way_of(service.config) in SENT:
                self._refuse_failed_senders(active, lacking)
            has_files = of_each(lambda node: self._has_files(node, service.config), lacking)
            lacking[:] = [node for node, has in has_files.items() if not has]
            return not lacking

        def await_files() -> None:
            if not orders.host.wait(have_files, orders.seconds, 1.0):
                remedy = f"see `osvc-ha status {self.path}`, or raise --within"
                who = "its partner" if active in lacking else ", ".join(lacking)
                raise NotConverged(f"{self.path}: {who} lacks the files after {orders.seconds:g} s; {remedy}")

        awaited = "its second copy" if active in lacking else f"the copies on {', '.join(lacking) or 'no other node'}"
        orders.say(f"{self.path}: waiting for {awaited}")
        self._show_progress(await_files, tuple(lacking))

    def _refuse_failed_senders(self, active: str, standbys: Sequence[str]) -> None:
        for node in standbys:
            text = None
            # The wait for the files has its own end.
            with suppress(Unreached):
                text = self._orders.reach(active).ask(node_files.read_file, load_copies().locate_report(self.path, node))
            report = json.loads(text or "{}")
            if report.get("failures", 0) >= FAILURES:
                raise ApplyError(
                    f"{self.path}: {active} cannot send its files to {node}: {report['error']}; fix that, and repeat this command"
                )

    def _has_files(self, node: str, config: Sections) -> bool:
        orders = self._orders
        if way_of(config) not in SENT:
            with suppress(Unreached):
                return orders.reach(node).ask(is_drbd_current, short_name(self.path))
            return False
        since = orders.host.monotonic() - self._filled
        age = load_copies().read_age(self.path, way_of(config), "" if node == orders.local else node, orders.host)
        return age is not None and age < since
