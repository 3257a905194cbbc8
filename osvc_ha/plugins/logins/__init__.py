"""The logins of stores and of their bindings. Each kind of store has a module here."""

from __future__ import annotations

import importlib
from collections.abc import Callable
from typing import Protocol, cast

from osvc_ha.agents import service_login
from osvc_ha.cluster.bindings import Access, Binding, Login
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.connect import reach
from osvc_ha.machine.output import note
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.records import DamagedRecord, Format

# The key of a binding's sec object that has its Login.
RECORD = "osvc_ha"
LOGIN_FORMAT = Format(Login, 1, in_status=True)
AGAIN_SECONDS = 0.5
ANSWER_SECONDS = 3.0


class Dialect(Protocol):
    """What the module of each kind of store offers. admin: the administrator's password. Each call may be repeated.

    ApplyError: the store did not answer, and may later. ConfigError: only a person can help.
    """

    def find_refusal(self, store: Store, user: str, password: str, database: str, host: Host) -> str:
        """Log in through the listener. Return the store's words if it refuses, else ""."""

    def grant_login(self, access: Access, user: str, password: str, admin: str, host: Host) -> None:
        """Make the databases, unless one is somebody else's, and a user with the rights of the binding."""

    def revoke_login(self, access: Access, user: str, admin: str, host: Host) -> None:
        """Remove a user if the binding has made it, and end its sessions."""

    def drop_database(self, access: Access, admin: str, host: Host) -> None:
        """Delete the data of one database if it is marked as the owner's."""


def load_dialect(store: Store) -> Dialect:
    """Import the client for a store, so that a node needs only the libraries of the stores in use."""
    return cast(Dialect, importlib.import_module(f"{__package__}.{store.kind.clients.scheme}_logins"))


def read_admin_password(store: Store, host: Host) -> str:
    """Return the store's own password. The agents have a generated one also on nodes where the store does not run."""
    if store.password_file not in service_login.files_of(store.path):
        return read_password(store.password_file, host)
    generated = service_login.Sec(service_login.kept_at(store.path), host).read(service_login.PASSWORD)
    if not generated:
        raise ApplyError("it has no password yet, because it has never started")
    return generated


def read_login(binding: Binding, host: Host) -> Login | None:
    """Return the login in a binding's sec object; None without a readable one."""
    return read_record(binding.sec, host)


def read_record(sec: str, host: Host) -> Login | None:
    """Return the login in a sec object, whichever binding it is of; None without a readable one."""
    try:
        login = LOGIN_FORMAT.load(service_login.Sec(sec, host).read_plain(RECORD), sec)
    except DamagedRecord:
        return None
    note(login.password)
    return login


def try_login(access: Access, login: Login, host: Host) -> str:
    """Return the store's words if it refuses a binding's login, else "". ApplyError if it does not answer."""
    return load_dialect(access.store).find_refusal(
        access.store, access.binding.user(login.generation), login.password, access.database, host
    )


def find_silence(store: Store) -> str:
    """Return why a store does not answer through the listener; "" if it does."""
    try:
        with reach(*store.at, distance.allow(ANSWER_SECONDS, 2, *(address for address, _ in store.members.values()))) as connection:
            connection.sendall(store.kind.clients.greeting)
            return "" if connection.recv(1) else "its listener has no leader"
    except OSError as error:
        return error.strerror or "no answer in time"


def repeat_action(path: str, action: Callable[[], None], seconds: float, host: Host) -> None:
    """Repeat an action on an object until it succeeds. ApplyError with its last failure."""
    give_up = host.monotonic() + seconds
    while True:
        try:
            return action()
        except (ApplyError, ObserveError) as error:
            if host.monotonic() >= give_up:
                raise ApplyError(f"{path} has failed for {seconds:g} s: {error}; `osvc-ha status` shows whether it serves") from error
        host.sleep(AGAIN_SECONDS)
