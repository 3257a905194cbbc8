"""A binding's login: in its store, and in its sec object. The store gets a login first, so a published login always works."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from osvc_ha.agents import service_login
from osvc_ha.cluster.bindings import Access, Binding, Login
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.logins import (
    AGAIN_SECONDS,
    LOGIN_FORMAT,
    RECORD,
    find_silence,
    load_dialect,
    read_admin_password,
    read_login,
    repeat_action,
    try_login,
)
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Bound, Desired, rendering


def observe(desired: Desired, tried: bool, host: Host) -> dict[str, Bound]:
    """Read each binding's sec object. tried: log in too."""

    def bound(binding: Binding) -> Bound:
        access = desired.accesses.get(binding.name)
        if not binding.login:
            return Bound(silent=find_silence(access.store) if tried and access else "")
        sec = service_login.Sec(binding.sec, host)
        login = read_login(binding, host)
        found = Bound(login, {key: sec.read_plain(key) for key in rendering.KEYS})
        try:
            return found._replace(refused=try_login(access, login, host)) if tried and access and login else found
        except ApplyError as error:
            return found._replace(silent=str(error))

    return {binding.name: found for binding, found in of_each(bound, desired.bindings).items()}


def establish(access: Access, login: Login, config: Config, host: Host) -> None:
    """Make a login in the store, try it, and publish it."""
    note(login.password)
    store = access.store
    user = access.binding.user(login.generation)

    def grant() -> None:
        load_dialect(store).grant_login(access, user, login.password, read_admin_password(store, host), host)
        # A failover may have lost the change.
        if refusal := try_login(access, login, host):
            raise ApplyError(refusal)

    repeat_action(store.path, grant, config.ready_timeout, host)
    earlier = login.stores if login.granted == access.digest else read_stores(access.binding, login, host)
    stores = tuple(dict.fromkeys((*earlier, store.path)))
    publish(access, replace(login, granted=access.digest, stores=stores), config, host)


def read_stores(binding: Binding, login: Login, host: Host) -> tuple[str, ...]:
    """Return the stores that may have a login. Where its record names none, the scheme in its URI stands for them."""
    if login.stores or not login.granted:
        return login.stores
    return (service_login.Sec(binding.sec, host).read_plain("uri").partition(":")[0],)


def retire(access: Access, generation: int, config: Config, host: Host) -> None:
    """End the login of one generation in the store."""
    store = access.store
    user = access.binding.user(generation)

    def revoke() -> None:
        load_dialect(store).revoke_login(access, user, read_admin_password(store, host), host)

    repeat_action(store.path, revoke, config.ready_timeout, host)


def publish(access: Access, login: Login, config: Config, host: Host) -> None:
    """Write the keys of the sec object, the login first."""
    sec = service_login.Sec(access.binding.sec, host)
    keys = {RECORD: LOGIN_FORMAT.dump(login), **rendering.published(access, login, config)}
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
    repeat_action(sec.path, write, service_login.SETTLE_SECONDS + config.ready_timeout, host)


def _grant(config: Config, step: Step, host: Host) -> None:
    """Two nodes may start at once, so the first password is computed, as that of a store is."""
    access = step.context.accesses[step.on]
    binding = access.binding
    secret = service_login.Sec(access.binding.sec, host).cluster_secret()
    first = Login(binding.key, service_login.computed(binding.label, binding.path, step.context.identity, secret))
    establish(access, read_login(binding, host) or first, config, host)


def _publish(config: Config, step: Step, host: Host) -> None:
    access = step.context.accesses[step.on]
    if login := read_login(access.binding, host):
        publish(access, login, config, host)


def _drop_database(access: Access, config: Config, host: Host) -> None:
    def drop() -> None:
        load_dialect(access.store).drop_database(access, read_admin_password(access.store, host), host)

    repeat_action(access.store.path, drop, config.ready_timeout, host)


def _revoke(config: Config, step: Step, host: Host) -> None:
    """Without an Access the store is gone, or the binding is wrong now. Only the sec object can be removed then."""
    desired: Desired = step.context
    if access := desired.accesses.get(step.on):
        for generation in (0, 1):
            retire(access, generation, config, host)
        for part in access.parts if step.on in desired.dropped else ():
            _drop_database(part, config, host)
    sec = service_login.Sec(next(binding.sec for binding in desired.bindings if binding.name == step.on), host)
    repeat_action(sec.path, sec.delete, service_login.SETTLE_SECONDS, host)
    host.wait(lambda: not sec.read_plain(RECORD), service_login.SETTLE_SECONDS, AGAIN_SECONDS)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"grant": _grant, "publish": _publish, "revoke": _revoke}
