"""The chains that close ports were in nftables. There they would keep a new node out, because nothing updates them."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from functools import partial

from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.host import Host
from osvc_ha.machine import chains, firewall
from osvc_ha.planner.errors import ApplyError

NEEDS = Needs.NOTHING
PROGRAMS = ("iptables-nft", "ip6tables-nft")
SECONDS = 20.0


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change for each program that shows chains of ours."""
    for program in PROGRAMS:
        if _list_rules(program, host):
            yield Change(f"the chains of {program}", "their rules move to iptables-legacy", partial(_move_rules, program, host))


def _list_rules(program: str, host: Host) -> list[str]:
    """Return our lines in the table. The program fails on a kernel without nftables, which has none."""
    if not shutil.which(program):
        return []
    lines = host.run([program, "--wait", "-t", "mangle", "-S"], SECONDS).out.splitlines()
    return [line for line in lines if f" {chains.PREFIX}" in line]


def _move_rules(program: str, host: Host) -> None:
    """Make today's rules first, so that no port is open in between."""
    firewall.restore_rules(host)
    lines = _list_rules(program, host)
    jumps = [f"-D {line.removeprefix('-A ')}" for line in lines if f" -j {chains.PREFIX}" in line]
    names = [line.removeprefix("-N ") for line in lines if line.startswith("-N ")]
    if names:
        changes = [*jumps, *(f"-F {name}" for name in names), *(f"-X {name}" for name in names)]
        done = host.run([f"{program}-restore", "--wait", "--noflush"], SECONDS, "\n".join(("*mangle", *changes, "COMMIT", "")))
        if done.code:
            raise ApplyError(f"{program}-restore: {done.words}")
