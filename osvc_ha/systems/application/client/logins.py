"""A binding's login: in its store, and in its sec object. The store gets a login first, so a published login always works."""

from __future__ import annotations

import importlib
import json
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace
from typing import Dict, Optional, Protocol, cast

from osvc_ha.agents import service_login
from osvc_ha.cluster.bindings import Access, Binding
from osvc_ha.cluster.stores import Store
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.secret_files import read_password
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Bound, Desired, Login, rendering

RECORD = "osvc_ha"
AGAIN_SECONDS = 0.5


class Dialect(Protocol):
    """What the module of each kind of store offers. admin: the administrator's password. Each call may be repeated.

    ApplyError: the store did not answer, and may later. ConfigError: only a person can help.
    """

    def refusal(self, store: Store, user: str, password: str, database: str, host: Host) -> str:
        """Log in through the listener. Return the store's words if it refuses, else ""."""

    def grant(self, access: Access, user: str, password: str, admin: str, host: Host) -> None:
        """Make the databases, unless one is somebody else's, and a user with the rights of the binding."""

    def revoke(self, access: Access, user: str, admin: str, host: Host) -> None:
        """Remove a user if the binding has made it, and end its sessions."""

    def drop(self, access: Access, admin: str, host: Host) -> None:
        """Delete the data of one database if it is marked as the owner's."""


def dialect(store: Store) -> Dialect:
    """Import the client for a store, so that a node needs only the libraries of the stores in use."""
    return cast(Dialect, importlib.import_module(f"{__package__}.{store.kind.scheme}_logins"))


def admin_password(store: Store, host: Host) -> str:
    """Return the store's own password. The agents have a generated one also on nodes where the store does not run."""
    generated = store.password_file in service_login.files_of(store.path)
    kept = generated and service_login.Sec(service_login.kept_at(store.path), host).read(service_login.PASSWORD)
    if generated and not kept:
        raise ApplyError("it has no password yet, because it has never started")
    return kept or read_password(store.password_file, host)


def observe(desired: Desired, tried: bool, host: Host) -> Dict[str, Bound]:
    """Read each binding's sec object. tried: log in too."""

    def bound(binding: Binding) -> Bound:
        sec, access, login = service_login.Sec(binding.sec, host), desired.accesses.get(binding.name), read(binding, host)
        found = Bound(login, {key: sec.read_plain(key) for key in rendering.KEYS})
        try:
            return found._replace(refused=_refusal(access, login, host)) if tried and access and login else found
        except ApplyError as error:
            return found._replace(silent=str(error))

    return {binding.name: found for binding, found in of_each(bound, desired.bindings).items()}


def read(binding: Binding, host: Host) -> Optional[Login]:
    """Return the login in a binding's sec object; None without a readable one."""
    try:
        known = json.loads(service_login.Sec(binding.sec, host).read_plain(RECORD))
        login = Login(**{name: known[name] for name in Login.__dataclass_fields__})
    except (ValueError, TypeError, KeyError):
        return None
    note(login.password)
    return login


def _refusal(access: Access, login: Login, host: Host) -> str:
    return dialect(access.store).refusal(access.store, access.binding.user(login.generation), login.password, access.database, host)


def establish(access: Access, login: Login, config: Config, host: Host) -> None:
    """Make a login in the store, try it, and publish it."""
    note(login.password)

    def grant() -> None:
        dialect(access.store).grant(access, access.binding.user(login.generation), login.password, admin_password(access.store, host), host)
        # A failover may have lost the change.
        if refusal := _refusal(access, login, host):
            raise ApplyError(refusal)

    patiently(access.store.path, grant, config.ready_timeout, host)
    publish(access, replace(login, granted=access.digest), config, host)


def retire(access: Access, generation: int, config: Config, host: Host) -> None:
    """End the login of one generation in the store."""
    store, user = access.store, access.binding.user(generation)
    patiently(store.path, lambda: dialect(store).revoke(access, user, admin_password(store, host), host), config.ready_timeout, host)


def publish(access: Access, login: Login, config: Config, host: Host) -> None:
    """Write the keys of the sec object, the login first."""
    sec = service_login.Sec(access.binding.sec, host)
    keys = {RECORD: json.dumps(asdict(login)), **rendering.published(access, login, config)}
    # The newest copy of the object replaces all others, so a key that the agent shows from a peer's copy is written too.
    unwritten = set(filter(keys.get, keys))

    def write() -> None:
        for key, value in keys.items():
            if key in unwritten or sec.read_plain(key) != value:
                sec.put(key, value)
                unwritten.discard(key)
        # Another node may have written the object at the same moment.
        if any(sec.read_plain(key) != value for key, value in keys.items()):
            raise ApplyError("the agent does not show the new keys")

    # Every agent 2.1 evaluates the object after each key, so on busy nodes one pass can take all of SETTLE_SECONDS.
    patiently(sec.path, write, service_login.SETTLE_SECONDS + config.ready_timeout, host)


def patiently(path: str, action: Callable[[], None], seconds: float, host: Host) -> None:
    """Repeat an action on an object until it succeeds. ApplyError with its last failure."""
    give_up = host.monotonic() + seconds
    while True:
        try:
            return action()
        except (ApplyError, ObserveError) as error:
            if host.monotonic() >= give_up:
                raise ApplyError(f"{path} has failed for {seconds:g} s: {error}; `osvc-ha status` shows whether it serves") from error
        host.sleep(AGAIN_SECONDS)


def _grant(config: Config, step: Step, host: Host) -> None:
    """Two nodes may start at once, so the first password is computed, as that of a store is."""
    access = step.context.accesses[step.on]
    binding, secret = access.binding, service_login.Sec(access.binding.sec, host).cluster_secret()
    first = Login(binding.key, service_login.computed(binding.label, binding.path, step.context.identity, secret))
    establish(access, read(binding, host) or first, config, host)


def _publish(config: Config, step: Step, host: Host) -> None:
    access = step.context.accesses[step.on]
    if login := read(access.binding, host):
        publish(access, login, config, host)


def _drop_database(access: Access, config: Config, host: Host) -> None:
    store = access.store
    patiently(store.path, lambda: dialect(store).drop(access, admin_password(store, host), host), config.ready_timeout, host)


def _revoke(config: Config, step: Step, host: Host) -> None:
    """Without an Access the store is gone, or the binding is wrong now. Only the sec object can be removed then."""
    desired: Desired = step.context
    if access := desired.accesses.get(step.on):
        for generation in (0, 1):
            retire(access, generation, config, host)
        for part in access.parts if step.on in desired.dropped else ():
            _drop_database(part, config, host)
    sec = service_login.Sec(next(binding.sec for binding in desired.bindings if binding.name == step.on), host)
    patiently(sec.path, sec.delete, service_login.SETTLE_SECONDS, host)
    host.wait(lambda: not sec.read_plain(RECORD), service_login.SETTLE_SECONDS, AGAIN_SECONDS)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"grant": _grant, "publish": _publish, "revoke": _revoke}
