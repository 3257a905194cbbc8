"""A new password for osvc_ha's user. It is set with the keyfile, so it does not matter which one the user has now."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.mongo.state import Desired

from .link import session
from .peers import member_peer

SECONDS = 60.0


def set_password(desired: Desired, password: str, host: Host) -> None:
    """Set the password at the primary that this node's member knows. Sessions that have logged in go on."""
    config = desired.config
    with session(member_peer(config, desired.member_at(desired.local), host), SECONDS) as talk:
        primary = talk.hello().get("primary")
    if not primary:
        raise ApplyError(f"{config.path} has no primary")
    with session(member_peer(config, primary, host), SECONDS) as talk:
        talk.ask("updateUser", config.username, config.auth_source, pwd=password, writeConcern={"w": "majority"})


STEPS = {"accept": set_password}
