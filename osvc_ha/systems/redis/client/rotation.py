"""A new password on this node. An ACL user can have several, so nobody is locked out at any moment."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping

from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.blocking import call, change_users
from osvc_ha.plugins.sentinel.connections import Command
from osvc_ha.plugins.sentinel.protocol import Reply
from osvc_ha.systems.redis.plan.steps import at_sentinel, at_server
from osvc_ha.systems.redis.state import Desired

from .peers import server_peer
from .settings import set_login

SECONDS = 10.0


def _tell(desired: Desired, host: Host, *commands: Command) -> list[Reply]:
    peer = server_peer(desired.config, desired.server_at(desired.local), host)
    return [call(peer, SECONDS, *command) for command in commands]


def _check(desired: Desired, password: str, host: Host) -> None:
    if desired.config.sentinel_password_file == desired.config.password_file:
        raise UnsafePlan("password_file is the Sentinels' too; give sentinel_password_file a copy of it first")
    _tell(desired, host, ("ACL", "WHOAMI"))


def _set_user(desired: Desired, password: str, host: Host, *rules: str) -> None:
    """By its hash, because Redis quotes a rule that it refuses."""
    rule = f"#{hashlib.sha256(password.encode()).hexdigest()}"
    peer = server_peer(desired.config, desired.server_at(desired.local), host)
    change_users(peer, SECONDS, ("ACL", "SETUSER", desired.config.username or "default", *rules, rule))


def _use(desired: Desired, password: str, host: Host) -> None:
    for what, at in (("server", at_server), ("sentinel", at_sentinel)):
        set_login(desired.config, Step("set-login", desired.local, "", (("what", what), *at(desired, desired.local))), host)


def _retire(desired: Desired, password: str, host: Host) -> None:
    if not desired.config.username:
        _tell(desired, host, ("CONFIG", "SET", "requirepass", password))
    _set_user(desired, password, host, "resetpass")


STEPS: Mapping[str, Callable[[Desired, str, Host], None]] = {"check": _check, "accept": _set_user, "use": _use, "retire": _retire}
