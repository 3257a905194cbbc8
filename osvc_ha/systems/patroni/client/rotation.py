"""A new password for the superuser and for replication. Sessions that have logged in go on, the replicas' among them."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from osvc_ha.host import Host
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError, UnsafePlan
from osvc_ha.systems.patroni.state import Desired

from .members import login

SECONDS = 30.0
# The statements hold the password.
QUIET = ("log_statement=none", "log_min_error_statement=panic", "log_min_duration_statement=-1", "pg_stat_statements.track_utility=off")


def _ask(desired: Desired, who: Login, statement: str, host: Host) -> str:
    return who.ask(desired.addresses[desired.local], desired.config.port, statement, host, SECONDS)


def _takes(desired: Desired, password: str, host: Host) -> bool:
    with suppress(ApplyError):
        return bool(_ask(desired, replace(login(desired.config, host), password=password), "SELECT 1", host))
    return False


def _check(desired: Desired, password: str, host: Host) -> None:
    if not desired.config.launch:
        raise UnsafePlan("with launch=false the container has the passwords; change them there")
    if not _takes(desired, password, host):
        _ask(desired, login(desired.config, host), "SELECT 1", host)


def _accept(desired: Desired, password: str, host: Host) -> None:
    """On the leader. A replica may get the change between any two logins."""
    roles = "".join(f"ALTER ROLE \"{role}\" PASSWORD '{password}';" for role in (desired.config.role, desired.config.replicator))
    change = "".join(f"SET {setting};" for setting in QUIET) + f"SET password_encryption='scram-sha-256'; BEGIN; {roles} COMMIT;"
    try:
        _ask(desired, login(desired.config, host), f"SELECT NOT pg_is_in_recovery() AS leads \\gset\n\\if :leads\n{change}\n\\endif", host)
    except ApplyError:
        if not _takes(desired, password, host):
            raise


def _store(desired: Desired, password: str, host: Host) -> None:
    if not host.wait(lambda: _takes(desired, password, host), SECONDS, 0.2):
        raise ApplyError("PostgreSQL has not got the new password from a leader")


STEPS = {"check": _check, "accept": _accept, "store": _store}
