"""Picks Docker's rules from the output of iptables-save, and says how the missing ones come back. Pure.

Docker makes them again only at its start, which restarts every container.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

# `iptables -F` removes only the second.
JUMPS = (re.compile(r"^-A PREROUTING .*-j DOCKER$", re.MULTILINE), re.compile(r"^-A FORWARD .*-j DOCKER", re.MULTILINE))
OWN_CHAIN = re.compile(r"(?:^-A|-j) (DOCKER\S*)")
BRIDGE = re.compile(r"-[io] (\S+)")
# A rule that leads to one container.
TO_CONTAINER = re.compile(r"--to-destination ([\d.]+):|^-A DOCKER -d ([\d.]+)/32 .*-j ACCEPT$")
# A container calls its own published port.
HAIRPIN = re.compile(r"-A POSTROUTING -s (\S+) -d \1 .*-j MASQUERADE$")
# Docker 28 keeps other machines from the ports on the loopback, and from the containers' own addresses.
LOOPBACK = re.compile(r"-A PREROUTING -d 127\.\S+ ! -i lo .*-j DROP$")
SHARED_CHAINS = ("FORWARD", "PREROUTING", "POSTROUTING")


def has_dockers_rules(text: str) -> bool:
    """Do the tables `nat` and `filter` both lead to Docker's chains?"""
    return all(jump.search(text) for jump in JUMPS)


def render_repair(saved: str, present: str, addresses: Collection[str]) -> str:
    """Return the input for `iptables-restore --noflush`. saved: from before the loss. addresses: of the containers that run now."""
    before = _split_tables(saved)
    now = _split_tables(present)
    own = [line for lines in before.values() for line in lines if line.startswith("-A DOCKER") and not line.startswith("-A DOCKER-USER")]
    bridges = {bridge for line in own for bridge in BRIDGE.findall(line)}
    parts: list[str] = []
    for table, lines in before.items():
        there = now.get(table, [])
        missing = [line for line in lines if line not in there and _is_dockers(line, bridges) and not _is_outdated(line, addresses)]
        if missing:
            # To declare a chain that exists would empty it.
            chains = _list_own_chains(lines) - _list_own_chains(there)
            parts += [f"*{table}", *(f":{chain} - [0:0]" for chain in sorted(chains)), *_place_rules(missing), "COMMIT"]
    return "".join(f"{part}\n" for part in parts)


def _split_tables(text: str) -> dict[str, list[str]]:
    tables: dict[str, list[str]] = {}
    lines: list[str] = []
    for line in text.splitlines():
        if line.startswith("*"):
            lines = tables.setdefault(line[1:], [])
        elif line.startswith((":", "-A ")):
            lines.append(line)
    return tables


def _list_own_chains(lines: Collection[str]) -> set[str]:
    return {line.split()[0][1:] for line in lines if line.startswith(":DOCKER")}


def _is_dockers(line: str, bridges: Collection[str]) -> bool:
    """DOCKER-USER counts, because a published port must not come back without the rules that limit it."""
    if not line.startswith("-A "):
        return False
    if OWN_CHAIN.search(line) or HAIRPIN.match(line) or LOOPBACK.match(line):
        return True
    is_plain = line.endswith(("-j ACCEPT", "-j DROP", "-j MASQUERADE")) and "--comment" not in line
    return is_plain and line.split()[1] in SHARED_CHAINS and any(bridge in bridges for bridge in BRIDGE.findall(line))


def _is_outdated(line: str, addresses: Collection[str]) -> bool:
    """The rule of a container that has ended would take the port from the next one."""
    found = TO_CONTAINER.search(line)
    return found is not None and (found[1] or found[2]) not in addresses


def _place_rules(rules: Collection[str]) -> Iterator[str]:
    """Docker puts its rules before the others of FORWARD, and at the end elsewhere."""
    forwarding = [rule for rule in rules if rule.startswith("-A FORWARD ")]
    yield from (rule for rule in rules if rule not in forwarding)
    yield from (rule.replace("-A", "-I", 1) for rule in reversed(forwarding))
