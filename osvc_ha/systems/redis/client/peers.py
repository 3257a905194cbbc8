"""How to reach the servers and Sentinels of a group: addresses, passwords, TLS, deadlines."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.machine.daemon import Refused
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.plugins.sentinel.connections import Command, Peer, Silence, links
from osvc_ha.plugins.sentinel.protocol import Refusal, Reply
from osvc_ha.systems.redis.config import Config

LOOK_SECONDS = 2.0
ACT_SECONDS = 2.0
# Refusals that end by themselves.
PASSING = ("LOADING", "BUSY")


def server_peer(config: Config, at: str, host: Host) -> Peer:
    """Convert ``host:port`` of a redis-server -> whom to ask, with the password read from its file."""
    return _peer(config, at, config.username, _password(config.password_file, host))


def sentinel_peer(config: Config, at: str, host: Host) -> Peer:
    """Return the same for a Sentinel."""
    return _peer(config, at, config.sentinel_username, _password(config.sentinel_password_file, host))


def _password(file: str, host: Host) -> str:
    """For asking. A file that is not there yet, or not any more, hides no server that does not run; one that does will say NOAUTH."""
    try:
        return read_password(file, host)
    except HaError:
        return ""


def _peer(config: Config, at: str, username: str, password: str) -> Peer:
    # As it was given: Sentinel takes a name in another spelling for another server.
    name, _, port = at.rpartition(":")
    tls = config.tls_files
    return Peer(name.strip("[]"), int(port), username, password, tls)


def tell(peer: Peer, *commands: Command, seconds: float = ACT_SECONDS) -> list[Reply]:
    """Send commands; ApplyError with Redis' words for silence or for the first refusal."""
    answer = links().ask({peer: commands}, seconds)[peer]
    if isinstance(answer, Silence):
        raise ApplyError(f"{peer}: {answer.words}")
    for command, reply in zip(commands, answer):
        if isinstance(reply, Refusal):
            error = ApplyError if reply.code in PASSING else Refused
            raise error(f"{peer}: {' '.join(command[:2])}: {reply.words}")
    return answer
