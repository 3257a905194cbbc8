"""Finds and ends the logins of bindings that were removed, or that have another store now. Their data stays."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace

from osvc_ha.agents import service_login
from osvc_ha.cluster.bindings import Access, Binding, Login, may_be_sec_of
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.our_resources import is_of
from osvc_ha.cluster.stores import BY_CHECK, Store, store_listeners, store_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.output import note
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.logins import (
    AGAIN_SECONDS,
    LOGIN_FORMAT,
    RECORD,
    load_dialect,
    read_admin_password,
    read_login,
    read_record,
    repeat_action,
)
from osvc_ha.systems.application.config import Config
from osvc_ha.systems.application.state import Bound, Desired, Leftover

from .logins import read_stores

LOG = logging.getLogger("osvc_ha.application")


def find_leftovers(desired: Desired, bound: Mapping[str, Bound], cluster: Cluster, host: Host) -> tuple[Leftover, ...]:
    """Return the application's earlier logins. There is none while a label is wrong, or while the labels may be old or unread."""
    service = cluster.objects.get(desired.config.path)
    is_read = service is not None and any(is_of("application", keys) for keys in service.config.values())
    if not is_read or desired.mistakes or not cluster.has_majority():
        return ()
    found = []
    for binding, login in _read_removed(desired, host):
        # ConfigError: a store cannot be described now. The record stays for a later start.
        with suppress(ConfigError):
            found.append(Leftover(binding, _describe_stores(read_stores(binding, login, host), cluster), removed=True))
    for name, access in desired.with_login.items():
        current = bound[name].login
        if current is None or current.key != access.binding.key or current.granted != access.digest:
            continue
        with suppress(ConfigError):
            earlier = tuple(path for path in current.stores if path != access.store.path)
            stores = tuple(store for store in _describe_stores(earlier, cluster) if store.path != access.store.path)
            if stores:
                found.append(Leftover(access.binding, stores, removed=False))
    return tuple(found)


def _read_removed(desired: Desired, host: Host) -> Iterator[tuple[Binding, Login]]:
    """Yield each login in a sec object of this application that no label asks for."""
    path = desired.config.path
    in_use = {access.binding.sec for access in desired.with_login.values()}
    for sec in service_login.list_secs(path.partition("/")[0], host):
        if sec in in_use or not may_be_sec_of(sec, path):
            continue
        login = read_record(sec, host)
        if login is None:
            continue
        binding = Binding(path, login.key.rpartition(":")[2], "")
        if binding.key == login.key and binding.sec == sec:
            yield binding, login


def _describe_stores(names: tuple[str, ...], cluster: Cluster) -> tuple[Store, ...]:
    """Return those stores of ``Login.stores`` that still exist."""
    if not names:
        return ()
    listeners = store_listeners(list_listeners(cluster))
    of_kind = [path for path, listener in listeners.items() if BY_CHECK[listener.check.name].clients.scheme in names]
    paths = sorted(cluster.objects.keys() & {*names, *of_kind})
    stores = (store_of(path, cluster, listeners) for path in paths)
    # No binding gets a login in a store that asks for a certificate.
    return tuple(store for store in stores if not store.needs_certificate)


def _revoke_everywhere(left: Leftover, host: Host) -> None:
    """Remove both of the binding's users from each store, and record that. A store that fails does not keep the others from it."""
    sec = service_login.Sec(left.binding.sec, host)
    database = sec.read_plain("database")
    failures = {}
    for store in left.stores:
        access = Access(left.binding, store, database, left.binding.path)
        try:
            admin = read_admin_password(store, host)
            for generation in (0, 1):
                load_dialect(store).revoke_login(access, left.binding.user(generation), admin, host)
        except HaError as error:
            failures[store.path] = error
    login = read_login(left.binding, host)
    if login:
        sec.put(RECORD, LOGIN_FORMAT.dump(_record_revocation(login, left, tuple(failures))))
    for path, failure in failures.items():
        raise ApplyError(f"{path}: {failure}")


def _record_revocation(login: Login, left: Leftover, failed: tuple[str, ...]) -> Login:
    if not left.removed:
        return replace(login, stores=(left.binding.store, *failed))
    # A binding that comes back must not bring the revoked password back.
    password = secrets.token_hex(20)
    note(password)
    return Login(login.key, password, stores=failed)


def _retire(config: Config, step: Step, host: Host) -> None:
    """An earlier store must not keep the application from starting. The status warns until a later start succeeds."""
    try:
        _revoke_everywhere(step.context, host)
    except HaError as error:
        LOG.warning("%s: the earlier login of %s stays: %s", config.path, step.context.binding.label, error)


def _forget(config: Config, step: Step, host: Host) -> None:
    """A purge needs the stores of the present bindings only, so an earlier one is tried once."""
    left: Leftover = step.context
    if left.stores:
        _retire(config, step, host)
    if left.removed:
        sec = service_login.Sec(left.binding.sec, host)
        repeat_action(sec.path, sec.delete, service_login.SETTLE_SECONDS, host)
        host.wait(lambda: not sec.read_plain(RECORD), service_login.SETTLE_SECONDS, AGAIN_SECONDS)


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"retire": _retire, "forget": _forget}
