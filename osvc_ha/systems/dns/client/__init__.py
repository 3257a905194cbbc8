"""Reads and writes the zone through its provider. No decisions here.

Each process keeps one provider per zone: what it has learnt (the zone's id, the budget, the answer to its last write) saves calls.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv6Address
from pathlib import Path
from weakref import WeakKeyDictionary

from osvc_ha.cluster.seedlist import Seedlist, parse_seedlist, seedlist_file
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.extras import missing
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.systems.dns.config import Config
from osvc_ha.systems.dns.plan import desired, keys_wanted, writer_of
from osvc_ha.systems.dns.plan.flapping import parse
from osvc_ha.systems.dns.state import Actual, Do, Turn, change_of, origin_of

from .cloudflare_budget import FILE, Budget
from .provider import Provider

# Files of the node that writes: its mark, its memory, and its write counter. They are in /run, so a reboot removes them.


def holds(config: Config, host: Host) -> bool:
    """Does this node write? START creates the mark, STOP removes it. ObserveError when it cannot be read."""
    return host.read(config.mark_file) is not None


def take(config: Config, host: Host) -> None:
    """Create the mark."""
    host.replace(config.mark_file, f"{config.path}\n")


def leave(config: Config, host: Host) -> None:
    """Remove the mark and the memory, which would be outdated when the writer returns."""
    host.remove(config.mark_file)
    host.remove(config.memory_file)


def recall(config: Config, host: Host) -> Mapping[str, Turn]:
    """Read the memory of nodes that went and came back."""
    return parse(host.read(config.memory_file, lossy=True) or "")


def written(config: Config, host: Host) -> str:
    """Return the write counter. All processes of this node share it, because the follower and a START may run at the same time."""
    return (host.read(_written_file(config), lossy=True) or "").strip()


def count(config: Config, host: Host) -> None:
    """Increment the write counter."""
    before = written(config, host)
    host.replace(_written_file(config), str(int(before) + 1 if before.isdecimal() else 1))


def lock_file(config: Config) -> Path:
    """Return the lock that is held during a write."""
    return config.runtime_dir / "write.lock"


def _written_file(config: Config) -> Path:
    return config.runtime_dir / "writes"


# This machine's addresses on the interface of its default route.

ROUTES_4 = Path("/proc/net/route")
ROUTES_6 = Path("/proc/net/ipv6_route")
ADDRESSES_6 = Path("/proc/net/if_inet6")
# linux/if_addr.h: IFA_F_TEMPORARY (changes daily), IFA_F_DEPRECATED, IFA_F_TENTATIVE, IFA_F_DADFAILED.
UNSTABLE = 0x01 | 0x20 | 0x40 | 0x08
ANY_6 = "0" * 32
REJECT = 0x0200


def local_addresses(host: Host) -> tuple[str, ...]:
    """List this node's addresses, IPv4 first, in the kernel's order. Empty without a default route, or without psutil."""
    try:
        import psutil
    except ImportError:
        return ()
    names = default_interfaces(_text(ROUTES_4, host), _text(ROUTES_6, host))
    unstable = unstable_addresses(_text(ADDRESSES_6, host))
    found = psutil.net_if_addrs()
    return tuple(
        address
        for family in (2, 10)
        for name in names
        for address in (
            interface_address.address.partition("%")[0]
            for interface_address in found.get(name, ())
            if int(interface_address.family) == family
        )
        if address not in unstable
    )


def default_interfaces(routes_4: str, routes_6: str) -> tuple[str, ...]:
    """Return the interfaces with a default route in the tables of /proc/net, the lowest metric first."""
    found = []
    for words in (line.split() for line in routes_4.splitlines()[1:]):
        if len(words) > 7 and words[1] == words[7] == "00000000":
            found.append((int(words[6]), words[0]))
    for words in (line.split() for line in routes_6.splitlines()):
        # On every machine, `lo` has a default route that rejects.
        if len(words) > 9 and words[0] == ANY_6 and words[1] == "00" and not int(words[8], 16) & REJECT:
            found.append((int(words[5], 16), words[9]))
    return tuple(dict.fromkeys(name for _, name in sorted(found)))


def unstable_addresses(table: str) -> frozenset[str]:
    """Return the IPv6 addresses in /proc/net/if_inet6 that must not be published."""
    rows = [line.split() for line in table.splitlines()]
    return frozenset(str(IPv6Address(int(row[0], 16))) for row in rows if len(row) > 5 and int(row[4], 16) & UNSTABLE)


def _text(path: Path, host: Host) -> str:
    try:
        return host.read(path, lossy=True) or ""
    except ObserveError:
        return ""


LOG = logging.getLogger("osvc_ha.dns")
CHANGES = frozenset(action.value for action in Do)
LOCK_SECONDS = 60.0
_PROVIDERS: WeakKeyDictionary[Host, dict[tuple[Config, str], Provider]] = WeakKeyDictionary()


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the mark file and, on the node that writes, the zone.

    Other nodes contact no provider. ObserveError when the mark cannot be read.
    A provider that does not answer is reported as ``trouble`` and is not an error, because STOP needs no provider. Without a service
    (a command by hand) there is no STOP, so then it is an error.
    """
    held = bool(config.path) and holds(config, host)
    if (config.path and not held) or not writer_of(config, cluster, Verb.START)[0] or _is_leaving(config, cluster):
        return Actual(holds=held)
    # Read this before the zone: a write in between then makes the check outdated.
    before = written(config, host)
    actual = Actual(held, None, "", host.now(), local_addresses(host), recall(config, host), before, _seedlists(config, host))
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


def _seedlists(config: Config, host: Host) -> dict[str, Seedlist]:
    """Return the members of replica sets, as their services report them on this node."""
    files = {seed.service: seedlist_file(config.seedlists, seed.service) for seed in config.mongo if seed.service}
    found = {service: parse_seedlist(host.read(file, lossy=True)) for service, file in files.items()}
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
    """Do the steps on this node's files one by one, and all changes of the zone in one call of the provider.

    ApplyError contains the provider's message. Changes are skipped when another process of this node has written since they were
    planned: the next check plans again.
    """
    changes: list[Step] = []
    for step in plan:
        if step.do == "hold":
            take(config, host)
        elif step.do == "release":
            leave(config, host)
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


def _write(config: Config, steps: list[Step], host: Host) -> None:
    cluster, look = origin_of(steps[0])
    with host.lock(lock_file(config), LOCK_SECONDS):
        if config.path and not holds(config, host):
            raise ApplyError(
                f"nothing was written: {config.mark_file} was removed in the meantime, because OpenSVC stopped the writer on this node"
            )
        if written(config, host) != look:
            LOG.info("%s: another process of this node has written in the meantime; reading the zone again", config.zone)
            return
        count(config, host)
        try:
            provider_of(config, cluster, host).write([change_of(step) for step in steps])
        except HaError:
            _forget(config, cluster, host)
            raise


def provider_of(config: Config, cluster: str, host: Host) -> Provider:
    """Return the provider of this zone, created on first use. ConfigError or ObserveError when that fails."""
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
