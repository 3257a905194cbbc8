"""The writer on a node of the lab (writer.py): begun, ended, and what it wrote, as the host sees it."""

from __future__ import annotations

from osvc_ha.lab.uml.guest import python
from osvc_ha.lab.uml.node import Node

END = "kill -9 $(cat /run/writer.pid)"


def begin(node: Node, folder: str, first: int, pause: float = 0.0) -> None:
    """Write rising numbers with fsync, in a file of this folder of the node. pause: seconds between two writes."""
    argv = f"{python('lab.uml.writer', 'setsid')} {folder}/numbers /ctl/acknowledged {first} {pause:g}"
    node.must(f"{argv} >/ctl/writer.log 2>&1 & echo $! >/run/writer.pid")


def acknowledged(node: Node) -> frozenset[int]:
    """Return the numbers that were acknowledged to the writer there, also while the node is off."""
    try:
        text = (node.shared / "acknowledged").read_text()
    except FileNotFoundError:
        return frozenset()
    # A last line without its end is half written.
    return frozenset(map(int, text[: text.rfind("\n") + 1].split()))


def held(node: Node, folder: str) -> frozenset[int]:
    """Return the numbers that the file system mounted there has."""
    return frozenset(map(int, filter(str.isdigit, node.must(f"cat {folder}/numbers").split("\n"))))
