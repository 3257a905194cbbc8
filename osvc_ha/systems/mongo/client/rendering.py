"""mongod.conf as this node needs it now: what the certificate may be used for, and whether names lead to IPv6 alone."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from itertools import product
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.certificates import for_clients
from osvc_ha.planner.errors import ObserveError
from osvc_ha.plugins.settings_files import read_sections
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state.mongod_conf import Tree, bind, render_mongod

from .link import Aside

RESOLVE_SECONDS = 1.0
_HISTORIES = tuple(product((False, True), (False, True), (False, True)))


def rendered(config: Config, name: str, others: Iterable[str], host: Host) -> str:
    """Return the whole file. name: this node's member's, without port. others: those of the other members."""
    names = {name, *others, *bind(config, name).split(",")} - {"localhost"}
    return render_mongod(config, name, ipv6=_any_ipv6_alone(names), withhold=not presentable(config, host), given=read_given(config, host))


def is_rendered(text: str, config: Config, name: str, given: Tree | None = None) -> bool:
    """Is it what these keywords made, with any certificate, names and RECONNECTS? A mongod keeps the file of its start."""
    return any(text == render_mongod(config, name, *then, given=given) for then in _HISTORIES)


def read_given(config: Config, host: Host) -> Tree:
    """Return the file of the keyword `settings`. ConfigError for a mistake in it."""
    return read_sections("settings", config.settings, "mongod.conf", host) if config.settings else {}


def presentable(config: Config, host: Host) -> bool:
    """May mongod and osvc_ha show ``tls_cert_key`` to the mongods that they connect to?"""
    if not config.tls:
        return True
    try:
        return for_clients(host.read(Path(config.tls_cert_key)) or "")
    except ObserveError:
        # Whoever loads it says why it cannot be read.
        return True


def _any_ipv6_alone(names: Iterable[str]) -> bool:
    """Without net.ipv6 mongod neither listens at such a name nor finds a member there. No where the resolver is slow."""
    aside = Aside()
    try:
        return aside.do(lambda: any(_ipv6_alone(name) for name in names), RESOLVE_SECONDS)
    except TimeoutError:
        return False
    finally:
        aside.end()


def _ipv6_alone(name: str) -> bool:
    try:
        found = {family for family, *_ in socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)}
    except OSError, UnicodeError:
        return False
    return found == {socket.AF_INET6}
