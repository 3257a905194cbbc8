"""Keeps a copy of each folder that a revision mounts on every node. So any node can give it to another, and a rollback brings it back."""

from __future__ import annotations

import os
import stat
import tempfile
from collections.abc import Collection
from pathlib import Path

from osvc_ha.admin.operations.file_copies import run_rsync
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import TRAEFIK_TLS
from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.machine.untrusted import walk_entries
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.ledger.files import FOLDER, PROJECTS, make_folder
from osvc_ha.project.plan.revision import Files
from osvc_ha.project.translate.project import digest

TREES = "trees"
CONTENT = "content"


def sum_tree(path: str) -> str:
    """Return what changes with each edit of a file or a folder. It reads no file, so an update without a change is quick."""
    entries = [("", os.stat(path)), *walk_entries(Path(path))]
    facts = [(name, one.st_mode, one.st_uid, one.st_gid) for name, one in entries]
    edits = [(name, one.st_size, one.st_mtime_ns) for name, one in entries if not stat.S_ISDIR(one.st_mode)]
    return digest(repr((path.rpartition("/")[2], sorted(facts), sorted(edits))), 16)


def locate_tree(project: str, total: str) -> Path:
    """Return where each node has the copy with this sum."""
    return PROJECTS / project / TREES / total / CONTENT


def keep_tree(project: str, total: str, source: str, node: str, orders: Orders) -> None:
    """Give a node its copy of a file or folder of this node. It gets its name when it is whole."""
    peer = orders.reach(node, LONGEST)
    if part := peer.ask(begin_tree, project, total):
        run_rsync(source, part, CONTENT, node, orders, "--delete")
        peer.ask(finish_tree, project, total)


@answerable
def begin_tree(host: Host, project: str, total: str) -> str | None:
    """Return the folder for a new copy; None if this node has that copy."""
    whole = locate_tree(project, total).parent
    if whole.exists():
        return None
    make_folder(project, host)
    whole.with_suffix(".part").mkdir(FOLDER, parents=True, exist_ok=True)
    return str(whole.with_suffix(".part"))


@answerable
def finish_tree(host: Host, project: str, total: str) -> None:
    """Give a whole copy its name."""
    whole = locate_tree(project, total).parent
    node_files.flush_file_system(host, str(whole.parent))
    host.move(whole.with_suffix(".part"), whole)


@answerable
def send_tree(host: Host, project: str, total: str, node: str) -> bool:
    """Give another node a copy. False if this one lacks it."""
    source = locate_tree(project, total)
    if source.exists():
        keep_tree(project, total, os.path.realpath(source), node, Orders(LONGEST, lambda line: None, host))
    return source.exists()


@answerable
def send_shared(host: Host, path: str, node: str) -> bool:
    """Give another node a file or a folder that it lacks. False if this one lacks it too."""
    if not os.path.exists(path):
        return False
    orders = Orders(LONGEST, lambda line: None, host)
    folder, name = os.path.split(path)
    peer = orders.reach(node)
    peer.ask(node_files.make_folders, [folder])
    run_rsync(os.path.realpath(path), folder, f".{name}.part", node, orders, "--delete")
    peer.ask(finish_shared, Path(folder, f".{name}.part"), Path(path))
    return True


@answerable
def finish_shared(host: Host, part: Path, path: Path) -> None:
    """Give a whole copy its name."""
    node_files.flush_file_system(host, str(part.parent))
    host.move(part, path)


def fetch_files(project: str, files: Files, orders: Orders) -> None:
    """Copy what this node lacks from another."""
    others = [orders.reach(node, LONGEST) for node in orders.read().alive() if node != orders.local] if files.trees or files.shared else []
    for tree in files.trees:
        is_lacking = tree.sum and not locate_tree(project, tree.sum).exists()
        if is_lacking and not any(peer.ask(send_tree, project, tree.sum, orders.local) for peer in others):
            raise ApplyError(f"no living node has the files of {tree.name}; run `osvc-ha update {project} --yes` where the project is")
    for path in (path for path in files.shared if not os.path.exists(path)):
        # A store that has no settings of its own has no such file.
        any(peer.ask(send_shared, path, orders.local) for peer in others)


def install_files(project: str, files: Files, orders: Orders) -> None:
    """Let this node's containers see these files. A container goes on seeing the old file where one is not written in place."""
    host = orders.host
    if files.trees and not files.texts:
        # The originals may lie below a folder that only root enters.
        node_files.close_folder(host, Path(files.root))
    node_files.make_folders(host, files.folders)
    for tree in files.trees:
        if tree.sum:
            source = os.path.realpath(locate_tree(project, tree.sum))
            run_rsync(source, files.root, tree.name, orders.local, orders, "--inplace", "--update" if tree.keeps_newer else "--delete")
        else:
            node_files.make_folders(host, [f"{files.root}/{tree.name}"])
    if files.texts:
        with tempfile.TemporaryDirectory() as staged:
            for name, (text, mode) in files.texts.items():
                host.replace(Path(staged, name), text, mode)
            run_rsync(os.path.realpath(staged), files.root, "", orders.local, orders, "--inplace", "--checksum")
        # A running Traefik reads its certificates again after any change in this folder.
        node_files.touch_file(host, Path(files.root, TRAEFIK_TLS))
    if files.root:
        node_files.flush_file_system(host, files.root)


def remove_unused(project: str, used: Collection[str], host: Host) -> None:
    """Remove the copies that no kept revision has."""
    folder = PROJECTS / project / TREES
    for name in {*host.names(folder)} - {*used}:
        host.remove_tree(folder / name)
