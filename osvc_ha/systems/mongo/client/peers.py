"""How to reach the mongods of a set: host and port, login, TLS; and the short forms that steps use."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import Tls
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.state import Desired
from osvc_ha.systems.mongo.state.setconfig import same_host

from .link import Peer, Trouble, is_writable, session
from .rendering import presentable


def peer_at(config: Config, at: str, host: Host) -> Peer:
    """Convert ``host:port`` -> whom to ask, and as whom."""
    name, _, port = at.rpartition(":")
    return _with_login(Peer(name.strip("[]"), int(port), auth_source=config.auth_source, tls=_tls(config, host)), config, host)


def _tls(config: Config, host: Host) -> Tls | None:
    """Leave out a certificate that is for servers only, because mongod refuses a client that shows it."""
    return Tls(config.tls_ca) if config.tls and not presentable(config, host) else config.tls_files


def _with_login(peer: Peer, config: Config, host: Host) -> Peer:
    """With the password as its file has it now. If that file is missing or empty, with the keyfile: a STOP has to hand over all the same.
    START and the status say what is wrong with the file."""
    if not config.username:
        return peer
    try:
        return replace(peer, username=config.username, password=read_password(config.password_file, host))
    except (ConfigError, ObserveError) as error:
        no_login = f"password_file={error}, the same as on the other nodes"
        return keyfile_peer(config, peer, host) or replace(peer, username=config.username, no_login=no_login)


def socket_peer(config: Config, host: Host) -> Peer:
    """Return this node's own mongod by its unix socket, where it wants TLS as well."""
    return _with_login(Peer(config.socket, 0, auth_source=config.auth_source, tls=_tls(config, host)), config, host)


def keyfile_peer(config: Config, peer: Peer, host: Host) -> Peer | None:
    """Return the same, logging in as members do among themselves: as long as a set has no user, nobody else is let in from another node.

    The user __system, whose password is the keyfile without its white space (the manual, "Internal Authentication").
    """
    if not config.keyfile:
        return None
    keys = keys_in(host.read(Path(config.keyfile), lossy=True) or "")
    return replace(peer, username="__system", password=keys[0], auth_source="local", no_login="") if keys else None


def keys_in(text: str) -> list[str]:
    """A keyfile has one key in base64, or a YAML list of them."""
    keys = re.findall(r"[A-Za-z0-9+/=]+", re.sub(r"#.*|\s", "", text))
    note(*keys)
    return keys


def member_peer(config: Config, at: str, host: Host) -> Peer:
    """Return a peer with the keyfile's rights, where there is one."""
    peer = peer_at(config, at, host)
    return keyfile_peer(config, peer, host) or peer


def own_peer(config: Config, at: str, host: Host) -> Peer:
    """Return this node's own mongod: by its socket where there is one, since the localhost exception holds there; else by its name."""
    folder = Path(config.socket).parent
    return socket_peer(config, host) if config.launch and Path(config.socket).name in host.names(folder) else peer_at(config, at, host)


# ``hello``, the one question that needs no login, asked of many members at once: who is there, and who says that it is primary.

HELLO_SECONDS = 1.0


def members(config: Config, step: Step, host: Host) -> dict[str, Peer]:
    """Map each node to how to reach its member, of the scope."""
    wanted: Desired = step.context
    return {node: peer_at(config, wanted.member_at(node), host) for node in wanted.scope}


def writable(peers: dict[str, Peer]) -> str:
    """Return which of ``peers`` says it takes writes; "" when none does. Of two, the one elected later. See ``hellos``."""
    found = {node: reply for node, reply in hellos(peers).items() if is_writable(reply)}
    return max(found, key=lambda node: str(found[node].get("electionId", ""))) if found else ""


def hellos(peers: dict[str, Peer]) -> dict[str, Mapping[str, Any]]:
    """Return what each of them says within a second, {} of one that does not answer.

    Whom they name the primary and is none of them, a person's own member elsewhere, joins ``peers`` as its host:port.
    """
    replies = ask(peers)
    known = [*(str(peer) for peer in peers.values()), *(str(reply.get("me", "")) for reply in replies.values())]
    for name in {str(reply.get("primary", "")) for reply in replies.values()} - {""}:
        if not any(same_host(name, member) for member in known):
            host, _, port = name.rpartition(":")
            peers[name] = replace(next(iter(peers.values())), host=host.strip("[]"), port=int(port))
            replies.update(ask({name: peers[name]}))
    return replies


def ask(peers: Mapping[str, Peer]) -> dict[str, Mapping[str, Any]]:
    """Return all of them at once."""
    return of_each(lambda place: _hello(peers[place]), peers)


def _hello(peer: Peer) -> Mapping[str, Any]:
    try:
        with session(peer, HELLO_SECONDS, login=False) as talk:
            return talk.hello()
    except Trouble:
        return {}
