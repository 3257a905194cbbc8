"""A config as text: its fragments, digest, servers and ports. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Optional, Tuple

from osvc_ha.planner.diff import diff

from .parts import MARK, Server, digest_of
from .shared_ports import share, unshare

DIGEST_LINE = "    description osvc_ha "
ANY = frozenset({"*", "0.0.0.0", "::"})


def split_fragments(text: str) -> Tuple[str, Tuple[str, ...]]:
    """A config -> its preamble and its fragments. Each fragment begins with a mark."""
    head, *rest = text.split("\n" + MARK)
    return head + "\n", tuple(unshare(MARK + part.rstrip("\n") + "\n" for part in rest))


def join_fragments(preamble: str, fragments: Iterable[str]) -> str:
    """The whole config, with its own digest as the description, which ``show info`` reports."""
    body = preamble + "".join(share(fragments))
    return body.replace("global\n", f"global\n{DIGEST_LINE}{digest_of(body)}\n", 1)


def changes(before: str, after: str) -> str:
    """Which fragments differ between two configs, in a few words."""
    old, new = ({_title(part): part for part in split_fragments(text)[1]} for text in (before, after))
    found = diff(old, new)
    rows = (
        ("new", [key for key, _ in found.create]),
        ("changed", [key for key, _, _ in found.update]),
        ("gone", [key for key, _ in found.delete]),
    )
    parts = [f"{word}: {', '.join(keys[:3])}{f' and {len(keys) - 3} more' if len(keys) > 3 else ''}" for word, keys in rows if keys]
    return "; ".join(parts) or "settings"


def _title(fragment: str) -> str:
    return fragment.partition("\n")[0][len(MARK) :]


def loaded_digest(text: Optional[str]) -> str:
    """The digest in a config, empty when it has none: it is not ours, or there is no config."""
    _, _, rest = (text or "").partition(DIGEST_LINE)
    return rest.partition("\n")[0]


def servers_in(text: str) -> Iterator[Server]:
    """Every server line of a config, in order, except those without a check: they have no state of their own."""
    backend = ""
    for line in text.split("\n"):
        if line.startswith("backend "):
            backend = line[8:]
        elif line.startswith("    server ") and " no-check" not in line:
            _, name, target, _ = (line + " ").lstrip().split(" ", 3)
            address, _, port = target.rpartition(":")
            yield Server(backend, name, address.strip("[]"), int(port))


def binds_in(text: Optional[str]) -> frozenset[Tuple[str, int]]:
    """Every (address, port) on which a config listens."""
    return frozenset(_binds(text or ""))


@lru_cache(maxsize=2048)
def addresses_in(text: str) -> Tuple[str, ...]:
    """The addresses on which a listener's fragment listens, in its order."""
    return tuple(address for address, _ in _binds(text))


def _binds(text: str) -> Iterator[Tuple[str, int]]:
    for part in text.split("\n    bind ")[1:]:
        address, _, port = part.partition("\n")[0].split(" ", 1)[0].rpartition(":")
        if port.isdecimal():
            yield address.strip("[]"), int(port)


def taken(binds: Iterable[str], port: int, busy: frozenset[Tuple[str, int]], ours: frozenset[Tuple[str, int]]) -> str:
    """The first of our addresses on which another process already has this port; empty when it is free."""
    held = {"*" if address in ANY else address for address, at in ours if at == port}
    foreign = {address for address, at in busy if at == port} - held
    for bind in binds:
        if foreign and (bind, port) not in ours and (bind in ANY or bind in foreign or "*" in foreign):
            return bind
    return ""


def section(key: str) -> str:
    """A listener's key in the characters that HAProxy allows in section names (letters, digits, - _ . :).

    The slash becomes a colon, not a dot: names may have dots, and prod/svc/a.b with group c must differ from prod/svc/a with group b.c.
    """
    return key.replace("/", ":")
