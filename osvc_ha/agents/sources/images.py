"""Finds an image on this node, also by the id that it has on another one.

Services and backups record the id of the node that made them. A copy may get another id, so each copy leaves a note: a file that is
named after one id, and lists the others.
"""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from osvc_ha.agents.engines import open_engine
from osvc_ha.cluster.images import ID, Image, strip_algorithm
from osvc_ha.host import Host

NOTES = Path("/var/lib/osvc_ha/images")
LOCK_SECONDS = 60.0


def _locate_note(image_id: str) -> Path:
    return NOTES / strip_algorithm(image_id)


def _read_other_ids(reference: str, host: Host) -> list[str]:
    if not ID.match(reference):
        return []
    text = host.read(_locate_note(reference), lossy=True) or ""
    return [word for word in text.split() if ID.match(word)]


def note_ids(ids: Collection[str], host: Host) -> None:
    """Note that these ids all mean one image."""
    with host.lock(NOTES / ".lock", LOCK_SECONDS):
        for image_id in ids:
            known = sorted({*ids, *_read_other_ids(image_id, host)})
            host.replace(_locate_note(image_id), "".join(f"{other}\n" for other in known), 0o644)


def find_image(engine: str, reference: str, host: Host) -> Image | None:
    """Return the image that a name or an id means here; None if this node lacks it, or the engine does not answer."""
    for name in (reference, *_read_other_ids(reference, host)):
        if found := open_engine(engine, host).find_image(name):
            return found
    return None


def translate_reference(engine: str, reference: str, host: Host) -> str:
    """Return the word for an image that this node's engine understands."""
    if _read_other_ids(reference, host) and (found := find_image(engine, reference, host)):
        return found.id
    return reference
