"""Ownership of RRsets on servers without comments: one TXT record per RRset, in a separate subtree. Pure.

The RRset ``redis.example.com A`` in the zone example.com is marked by the TXT ``a.redis._osvc-ha.example.com``. A wildcard's ``*`` is
written ``_any``. The mark is not at the record's own name, for three reasons: a name with any record is no longer covered by a wildcard
(RFC 4592 4.1), MongoDB drivers reject a seed list with a second TXT, and a CNAME allows no other record.

An RRset is owned as a whole: it has one TTL and is answered as one. A value that somebody adds to an RRset of ours is therefore
removed again. An existing RRset without a mark is taken over only for the name of a project.
"""

from __future__ import annotations

from collections.abc import Iterable

from . import Owner

SUBTREE = "_osvc-ha"
MARK = "osvc-ha:"
ANY = "_any"
# The maximum length of a name on the wire, in bytes (RFC 1035 3.1).
LONGEST_NAME = 255

Key = tuple[str, str]


def mark(cluster_id: str) -> str:
    """Return the text of the TXT that marks this cluster's RRsets."""
    return f"{MARK}{cluster_id}"


def registry_name(name: str, type: str, zone: str) -> str:
    """Return the name of the TXT that marks the RRset ``name type``."""
    inside = name[: -len(zone)].rstrip(".") if name != zone else ""
    labels = [type.lower(), *(_hidden(label) for label in inside.split(".") if label), SUBTREE, zone]
    return ".".join(labels)


def registered(name: str, type: str, zone: str) -> Key | None:
    """Return the (name, type) that a registry entry marks; None for any other RRset."""
    inside = name[: -len(f".{SUBTREE}.{zone}")]
    if type != "TXT" or not in_registry(name, zone) or not inside:
        return None
    type, *labels = inside.split(".")
    return ".".join([*(_plain(label) for label in labels), zone]), type.upper()


def in_registry(name: str, zone: str) -> bool:
    """Does the name belong to the registry?"""
    return name == f"{SUBTREE}.{zone}" or name.endswith(f".{SUBTREE}.{zone}")


def owner_of(texts: Iterable[str], cluster_id: str) -> Owner:
    """Return the owner from a mark's TXT values (without quotes). Two different marks are never ours."""
    found = set(texts)
    if found == {mark(cluster_id)}:
        return Owner.OURS
    return Owner.OTHER if any(text.startswith(MARK) for text in found) else Owner.FOREIGN


def too_long(name: str, type: str, zone: str) -> bool:
    """Is the name of the mark too long?"""
    return max(len(name), len(registry_name(name, type, zone))) + 2 > LONGEST_NAME


def _hidden(label: str) -> str:
    # A label that is really called _any, or _any_, gets another _, so that each name has a mark of its own.
    if label == "*":
        return ANY
    return f"{label}_" if label.rstrip("_") == ANY else label


def _plain(label: str) -> str:
    if label == ANY:
        return "*"
    return label[:-1] if label.rstrip("_") == ANY else label
