"""Does a mongod's port take connections? That also measures how far it is."""

from __future__ import annotations

import errno
import socket
import time
from collections.abc import Sequence
from typing import Any, List, Optional, Tuple

from osvc_ha.machine import distance

from .aside import Aside
from .parts import Fault, Peer, Trouble


def listens(peer: Peer, seconds: float = 0.5) -> bool:
    """Does anything accept connections there?"""
    trouble = unreached(peer, seconds)
    return trouble is None or trouble.fault not in (Fault.REFUSED, Fault.UNRESOLVED)


def unreached(peer: Peer, seconds: float = 0.5) -> Optional[Trouble]:
    """Why no connection gets there; None when one does."""
    aside = Aside()
    try:
        knock(peer, aside, time.monotonic() + seconds)
    except Trouble as trouble:
        return trouble
    finally:
        aside.end()
    return None


def knock(peer: Peer, aside: Aside, give_up: float) -> None:
    """A connection, and its end; of several addresses the first that takes one. Trouble when there is none by then."""
    began = time.monotonic()
    try:
        places = aside.do(lambda: _addresses(peer), give_up - began)
    except TimeoutError as late:
        words = f"{peer}: no answer within {give_up - began:.3g} s: the name {peer.host} does not resolve here"
        raise Trouble(Fault.UNRESOLVED, words) from late
    give_up = distance.allow(give_up, 1.5, peer.host)
    try:
        aside.do(lambda: _connect(peer, places, give_up), give_up - time.monotonic())
    except TimeoutError as late:
        raise Trouble(Fault.SILENT, f"{peer}: timed out") from late


def _addresses(peer: Peer) -> List[Tuple[int, Any]]:
    """(family, where) for a socket."""
    if peer.host.startswith("/"):
        return [(socket.AF_UNIX, peer.host)]
    try:
        return [(family, where) for family, _, _, _, where in socket.getaddrinfo(peer.host, peer.port, type=socket.SOCK_STREAM)]
    except (socket.gaierror, UnicodeError) as error:
        words = error.strerror if isinstance(error, OSError) else error
        raise Trouble(Fault.UNRESOLVED, f"{peer}: {words}: the name {peer.host} does not resolve here") from error


def _connect(peer: Peer, places: Sequence[Tuple[int, Any]], give_up: float) -> None:
    refused: Optional[OSError] = None
    for number, (family, where) in enumerate(places):
        try:
            with socket.socket(family) as probe:
                # So that one which leads nowhere leaves time for the next.
                probe.settimeout(max(0.01, (give_up - time.monotonic()) / (len(places) - number)))
                probe.connect(where)
                distance.note(peer.host, distance.of_connection(probe))
                return
        except OSError as error:
            refused = error
    assert refused is not None
    # A host without the port refuses; a host that is gone, or a firewall, says nothing or that there is no way.
    fault = Fault.REFUSED if refused.errno in (errno.ECONNREFUSED, errno.ENOENT) else Fault.SILENT
    raise Trouble(fault, f"{peer}: {refused.strerror or refused}") from refused
