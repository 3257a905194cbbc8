"""Reads and writes the zone through its provider. No decisions here.

Each process keeps one provider per zone: what it has learnt (the zone's id, the budget, the answer to its last write) saves calls.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Dict, List, Tuple
from weakref import WeakKeyDictionary

from osvc_ha.cluster.seedlist import Seedlist, seedlist_file, told_seedlist
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.extras import missing
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.dns.config import Config
from osvc_ha.systems.dns.plan import desired, keys_wanted, writer_of
from osvc_ha.systems.dns.state import Actual, Do, change_of, origin_of

from . import writer
from .addresses import local_addresses
from .cloudflare_budget import FILE, Budget
from .provider import Provider

LOG = logging.getLogger("osvc_ha.dns")
CHANGES = frozenset(one.value for one in Do)
LOCK_SECONDS = 60.0
_PROVIDERS: WeakKeyDictionary[Host, Dict[Tuple[Config, str], Provider]] = WeakKeyDictionary()


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """The mark file and, on the node that writes, the zone. Other nodes contact no provider. ObserveError when the mark cannot be read.

    A provider that does not answer is reported as ``trouble`` and is not an error, because STOP needs no provider. Without a service
    (a command by hand) there is no STOP, so then it is an error.
    """
    held = bool(config.path) and writer.holds(config, host)
    if (config.path and not held) or not writer_of(config, cluster, Verb.START)[0] or _is_leaving(config, cluster):
        return Actual(holds=held)
    # Read this before the zone: a write in between then makes the look outdated.
    before = writer.written(config, host)
    actual = Actual(held, None, "", host.now(), local_addresses(host), writer.recall(config, host), before, _told(config, host))
    if config.provider == "cloudflare":
        actual = replace(actual, calls_left=Budget(config.runtime_dir / FILE, config.budget, host).left())
    identity = cluster.id or cluster.name

    try:
        listing = provider_of(config, identity, host).listing(lambda: keys_wanted(actual, desired(config, cluster, Verb.START)))
    except (ObserveError, ConfigError) as error:
        _forget(config, identity, host)
        if not config.path:
            raise ObserveError(str(error)) from error
        return replace(actual, trouble=str(error))
    return replace(actual, listing=listing)


def _told(config: Config, host: Host) -> Dict[str, Seedlist]:
    """The members of replica sets, as their services report them on this node."""
    files = {seed.service: seedlist_file(config.seedlists, seed.service) for seed in config.mongo if seed.service}
    found = {service: told_seedlist(host.read(file, lossy=True)) for service, file in files.items()}
    return {service: seeds for service, seeds in found.items() if seeds is not None}


def _is_leaving(config: Config, cluster: Cluster) -> bool:
    """Is OpenSVC stopping the service here? Then nothing is written, so that a slow provider does not delay the stop."""
    owner = cluster.objects.get(config.path)
    here = owner.instances.get(cluster.local) if owner is not None else None
    return here is not None and here.leaving


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError contains the provider's message."""
    apply_all(config, (step,), host)


def apply_all(config: Config, plan: Plan, host: Host) -> None:
    """The steps on this node's files one by one, and all changes of the zone in one call of the provider.

    ApplyError contains the provider's message. Changes are skipped when another process of this node has written since they were
    planned: the next look plans again.
    """
    changes: List[Step] = []
    for step in plan:
        if step.do == "hold":
            writer.take(config, host)
        elif step.do == "release":
            writer.leave(config, host)
        elif step.do == "remember":
            host.replace(config.memory_file, step.payload)
        elif step.do == "read":
            _read(config, step.payload, host)
        elif step.do in CHANGES:
            changes.append(step)
        else:
            raise ApplyError(f"{step.do} {step.on}: unknown step")
    if changes:
        _write(config, changes, host)


def _read(config: Config, cluster: str, host: Host) -> None:
    """Read the zone again, so that the error is the current one."""
    try:
        provider_of(config, cluster, host).listing()
    except (ObserveError, ConfigError) as error:
        raise ApplyError(str(error)) from error


def _write(config: Config, steps: List[Step], host: Host) -> None:
    cluster, look = origin_of(steps[0])
    with host.lock(writer.lock_file(config), LOCK_SECONDS):
        if config.path and not writer.holds(config, host):
            raise ApplyError(
                f"nothing was written: {config.mark_file} was removed in the meantime, because OpenSVC stopped the writer on this node"
            )
        if writer.written(config, host) != look:
            LOG.info("%s: another process of this node has written in the meantime; reading the zone again", config.zone)
            return
        writer.count(config, host)
        try:
            provider_of(config, cluster, host).write([change_of(step) for step in steps])
        except HaError:
            _forget(config, cluster, host)
            raise


def provider_of(config: Config, cluster: str, host: Host) -> Provider:
    """The provider of this zone, created on first use. ConfigError or ObserveError when that fails."""
    known = _PROVIDERS.setdefault(host, {})
    if (config, cluster) not in known:
        known[config, cluster] = _make(config, cluster, host)
    return known[config, cluster]


def _make(config: Config, cluster: str, host: Host) -> Provider:
    try:
        if config.provider == "rfc2136":
            from .rfc2136 import Rfc2136

            return Rfc2136(config, cluster, host)
        from .cloudflare import Cloudflare

        return Cloudflare(config, cluster, host)
    except ImportError as error:
        raise ObserveError(f"provider={config.provider}: {missing(error)}") from error


def _forget(config: Config, cluster: str, host: Host) -> None:
    """Create the provider anew after a failure: its token or key may have been replaced."""
    _PROVIDERS.get(host, {}).pop((config, cluster), None)
