"""Loads and reads the rules of a project's network, with nft and iptables."""

from __future__ import annotations

import re
from collections.abc import Sequence

from osvc_ha.host import Host
from osvc_ha.machine import chains
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.network.config import Config
from osvc_ha.systems.network.state import Closing
from osvc_ha.systems.network.state.rules import FAMILIES, VERSION, render_removal

SECONDS = 20.0
IPTABLES = ("iptables", "--wait")


def list_chains(config: Config, host: Host) -> str:
    """Return the tables and chains of nftables, without their rules."""
    return _ask([config.nft, "list", "chains"], "nftables", host)


def find_checksum(config: Config, listed: str) -> str:
    """Return the checksum of the rules in the kernel; "" if a table is missing. listed: by ``list_chains``."""
    tables = re.split(r"(?m)^table ", listed)
    found = [name for table in tables if table.split()[1:2] == [config.bridge] for name in re.findall(rf"chain {VERSION}(\w+)", table)]
    return found[0] if found == found[:1] * len(FAMILIES) != [] else ""


def read_closing(config: Config, host: Host) -> Closing:
    """Return the rules that keep other machines out."""
    try:
        return chains.read_rules(config.bridge, host)
    except ApplyError as error:
        raise ObserveError(str(error)) from error


def drops_unpublished(config: Config, listed: str, host: Host) -> bool:
    """Does Docker's firewall backend nftables keep our published ports from the containers? It consults no DOCKER-USER."""
    chain = f"filter-forward-in__{config.bridge}"
    if f"chain {chain} " not in listed:
        return False
    return "UNPUBLISHED PORT DROP" in host.run([config.nft, "list", "chain", "ip", "docker-bridges", chain], SECONDS).out


def read_accepted(config: Config, host: Host) -> tuple[str, ...]:
    """Return our rules in the table `filter`."""
    lines = _ask([*IPTABLES, "-S"], "iptables", host).splitlines()
    return tuple(line.removeprefix("-A ") for line in lines if f"--comment {config.bridge} " in line)


def load_rules(config: Config, text: str, host: Host) -> None:
    """Run commands of nft as one transaction."""
    _run([config.nft, "-f", "-"], host, text)


def replace_accepted(config: Config, rules: Sequence[str], host: Host) -> None:
    """Put rules before the others of their chains, and remove our other ones."""
    present = read_accepted(config, host)
    for chain, *words in (rule.split() for rule in rules if rule not in present):
        # An engine that manages no firewall has not made its chain.
        host.run([*IPTABLES, "-N", chain], SECONDS)
        _run([*IPTABLES, "-I", chain, *words], host)
    for rule in (rule for rule in present if rule not in rules):
        _run([*IPTABLES, "-D", *rule.split()], host)


def remove_rules(config: Config, host: Host) -> None:
    """Remove all rules of the network."""
    replace_accepted(config, (), host)
    load_rules(config, render_removal(config.bridge), host)
    chains.write_chains({config.bridge: {}}, host)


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
