"""Nodes whose address is a name. HAProxy resolves it once for each worker, so a name that is known later, or has moved, needs a reload."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Collection, Mapping

from osvc_ha.host import Host
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import unreached_names, worker_in

# A slow resolver must not hold up the follower. Its answer counts at the next check.
RESOLVE_SECONDS = 0.3
_FOUND: dict[str, tuple[str, ...]] = {}
_ASKING: dict[str, threading.Thread] = {}


def changed_names(config: Config, answer: str, text: str, host: Host) -> tuple[Mapping[str, str], tuple[str, ...]]:
    """Map each name to its addresses, where the worker has none of them; and the names of which nobody has an address.

    answer: HAProxy's report. text: its config.
    """
    has = unreached_names(answer, text)
    found = _resolved(has, host)
    # An HAProxy in a container may resolve otherwise than we do. One reload shows that, and more would only end sessions.
    tried = (host.read(config.names_file, lossy=True) or "").splitlines() if has else []
    differ = {name: " ".join(now) for name, now in found.items() if now and has[name] not in now}
    moved = {name: now for name, now in differ.items() if _line(answer, name, now) not in tried}
    return moved, tuple(name for name, address in has.items() if not address and name not in moved)


def remember(config: Config, answer: str, moved: Mapping[str, str], host: Host) -> None:
    """Record that the worker of this report was started for these names."""
    before = [line.split(" ", 2)[1:] for line in (host.read(config.names_file, lossy=True) or "").splitlines()]
    known = {**{words[0]: words[1] for words in before if len(words) == 2}, **moved}
    host.replace(config.names_file, "".join(f"{_line(answer, name, now)}\n" for name, now in known.items()))


def _line(answer: str, name: str, addresses: str) -> str:
    return f"{worker_in(answer)} {name} {addresses}"


def _resolved(wanted: Collection[str], host: Host) -> dict[str, tuple[str, ...]]:
    for name in wanted:
        if name not in _ASKING or not _ASKING[name].is_alive():
            _ASKING[name] = threading.Thread(target=_look_up, args=(name,), daemon=True)
            _ASKING[name].start()
    host.wait(lambda: not any(_ASKING[name].is_alive() for name in wanted), RESOLVE_SECONDS, 0.002)
    return {name: _FOUND.get(name, ()) for name in wanted}


def _look_up(name: str) -> None:
    found: tuple[str, ...] = ()
    with contextlib.suppress(OSError, UnicodeError):
        found = tuple(sorted({str(row[4][0]) for row in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)}))
    _FOUND[name] = found
