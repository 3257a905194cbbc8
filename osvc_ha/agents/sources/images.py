"""Finds an image on this node, also by the id that it has on another one.

Services and backups record the id of the node that made them. A copy may get another id, so each copy leaves a note: a file that is
named after one id, and lists the others.
"""

from __future__ import annotations

from pathlib import Path
from typing import List, Optional

from osvc_ha.cluster.images import ID, Image, parse_image, strip_algorithm
from osvc_ha.host import Host

from .containers import inspect

NOTES = Path("/var/lib/osvc_ha/images")


def locate_note(image_id: str) -> Path:
    """Return the file with the other ids of an image."""
    return NOTES / strip_algorithm(image_id)


def parse_note(text: str) -> List[str]:
    """Return the ids in a note."""
    return [word for word in text.split() if ID.match(word)]


def _read_other_ids(reference: str, host: Host) -> List[str]:
    if not ID.match(reference):
        return []
    return parse_note(host.read(locate_note(reference), lossy=True) or "")


def find_image(engine: str, reference: str, host: Host) -> Optional[Image]:
    """Return the image that a name or an id means here; None if this node lacks it, or the engine does not answer."""
    for name in (reference, *_read_other_ids(reference, host)):
        if described := inspect(engine, "image", name, host):
            return parse_image(described)
    return None


def translate_reference(engine: str, reference: str, host: Host) -> str:
    """Return the word for an image that this node's engine understands."""
    if _read_other_ids(reference, host) and (found := find_image(engine, reference, host)):
        return found.id
    return reference
