"""Keeps chains of our own in the table mangle of iptables-legacy.

That table is no part of nftables. So it outlasts `nft flush ruleset`, a restart of nftables, ufw or an engine, and every process of ours.
It sees a packet before an engine's NAT does. Our chains only drop, so they open nothing that another firewall closes.

A table of nftables with `flags owner` outlasts a flush too, but ends with its process. Worse, `nft list ruleset` lists it, and `nft -f`
then refuses that whole file. An admin who saves the firewall that way would be without one after the next restart of nftables.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
lazy import shutil

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

# Mapping of (IP version, hook) to the rules there, spelled as iptables lists them.
Rules = Mapping[tuple[int, str], Sequence[str]]
LOCK = Path("/run/osvc_ha/chains.lock")
HAS_IPV6 = Path("/proc/net/if_inet6")
PROGRAMS = {4: "iptables-legacy", 6: "ip6tables-legacy"}
HOOKS = ("PREROUTING", "FORWARD")
PREFIX = "OSVC-HA-"
SECONDS = 20.0


def write_chains(wanted: Mapping[str, Rules], host: Host) -> None:
    """Give each name its rules, and remove the chains of a name without any. ApplyError when iptables is missing or refuses.

    Each table changes in one transaction, so that no port is open in between.
    """
    with host.lock(LOCK, SECONDS):
        for version in list_versions():
            table = _list_table(version, host)
            changes = [line for name, rules in wanted.items() for line in _plan_changes(name, rules, version, table)]
            if changes:
                text = "\n".join(("*mangle", *changes, "COMMIT", ""))
                _run([f"{PROGRAMS[version]}-restore", "--wait", "--noflush"], host, text)


def find_outdated(wanted: Mapping[str, Rules], host: Host) -> list[str]:
    """Return the names that have other rules in the kernel. ApplyError when iptables is missing or refuses."""
    tables = {version: _list_table(version, host) for version in list_versions()}
    return [name for name, rules in wanted.items() if any(any(_plan_changes(name, rules, *table)) for table in tables.items())]


def read_rules(name: str, host: Host) -> Rules:
    """Return the rules that a name has in the kernel. ApplyError when iptables is missing or refuses."""
    found = {}
    for version in list_versions():
        table = _list_table(version, host)
        for hook in HOOKS:
            chain = _name_chain(name, hook)
            if f"-A {_spell_jump(hook, chain)}" in table:
                found[version, hook] = _list_chain(chain, table)
    return found


def list_versions() -> Sequence[int]:
    """Return the versions of IP that this kernel has."""
    return (4, 6) if HAS_IPV6.exists() else (4,)


def _name_chain(name: str, hook: str) -> str:
    return f"{PREFIX}{hook[:3]}-{hashlib.sha256(name.encode()).hexdigest()[:12]}"


def _spell_jump(hook: str, chain: str) -> str:
    return f"{hook} -m conntrack ! --ctstate RELATED,ESTABLISHED -j {chain}"


def _list_chain(chain: str, table: Sequence[str]) -> list[str]:
    start = f"-A {chain} "
    return [line.removeprefix(start) for line in table if line.startswith(start)]


def _plan_changes(name: str, wanted: Rules, version: int, table: Sequence[str]) -> Iterator[str]:
    """Yield the lines for iptables-restore. There, a chain's declaration also empties it."""
    for hook in HOOKS:
        chain = _name_chain(name, hook)
        jump = _spell_jump(hook, chain)
        rules = list(wanted.get((version, hook), ()))
        if rules != _list_chain(chain, table):
            yield f":{chain} - [0:0]"
            yield from (f"-A {chain} {rule}" for rule in rules)
        if rules and f"-A {jump}" not in table:
            yield f"-I {jump}"
        if not rules and f"-N {chain}" in table:
            yield from (f"-D {jump}" for line in table if line == f"-A {jump}")
            yield f"-X {chain}"


def _list_table(version: int, host: Host) -> list[str]:
    if not shutil.which(PROGRAMS[version]):
        raise ApplyError(f"closing a port needs {PROGRAMS[version]}, which this node lacks; run `apt-get install iptables`")
    return _run([PROGRAMS[version], "--wait", "-t", "mangle", "-S"], host).splitlines()


def _run(argv: Sequence[str], host: Host, text: str = "") -> str:
    done = host.run(argv, SECONDS, text)
    if done.code:
        raise ApplyError(f"{argv[0]}: {done.words}; closing a port needs root, and a kernel with iptable_mangle and ip6table_mangle")
    return done.out
