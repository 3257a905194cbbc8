"""Loads and reads the rules of a project's network, with nft and iptables."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.network.config import Config
from osvc_ha.systems.network.state.rules import FAMILIES, VERSION, render_removal

SECONDS = 20.0
IPTABLES = ("iptables", "--wait")


def read_checksum(config: Config, host: Host) -> str:
    """Return the checksum of the rules in the kernel; "" if a table is missing."""
    tables = re.split(r"(?m)^table ", _ask([config.nft, "list", "chains"], "nftables", host))
    found = [name for table in tables if table.split()[1:2] == [config.bridge] for name in re.findall(rf"chain {VERSION}(\w+)", table)]
    return found[0] if found == found[:1] * len(FAMILIES) != [] else ""


def read_accepted(config: Config, host: Host) -> Tuple[str, ...]:
    """Return our rules in the table `filter`."""
    lines = _ask([*IPTABLES, "-S"], "iptables", host).splitlines()
    return tuple(line.removeprefix("-A ") for line in lines if f"--comment {config.bridge} " in line)


def load_rules(config: Config, text: str, host: Host) -> None:
    """Run commands of nft as one transaction."""
    _run([config.nft, "-f", "-"], host, text)


def insert_accepted(config: Config, rules: Sequence[str], host: Host) -> None:
    """Put rules before the others of their chains."""
    present = read_accepted(config, host)
    for chain, *words in (rule.split() for rule in rules if rule not in present):
        # An engine that manages no firewall has not made its chain.
        host.run([*IPTABLES, "-N", chain], SECONDS)
        _run([*IPTABLES, "-I", chain, *words], host)


def remove_rules(config: Config, host: Host) -> None:
    """Remove the rules of both programs."""
    for rule in read_accepted(config, host):
        _run([*IPTABLES, "-D", *rule.split()], host)
    load_rules(config, render_removal(config.bridge), host)


def _ask(argv: Sequence[str], package: str, host: Host) -> str:
    try:
        return _run(argv, host)
    except ApplyError as error:
        raise ObserveError(f"{error}; the network needs root and the package {package}") from error


def _run(argv: Sequence[str], host: Host, text: str = "") -> str:
    done = host.run(argv, SECONDS, text)
    if done.code:
        raise ApplyError(f"{argv[0]}: {done.words}")
    return done.out
