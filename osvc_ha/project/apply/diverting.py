"""Lets this node's kernel lead new connections for one container to another. A connection keeps the way that it has begun with."""

from __future__ import annotations

import re
from collections.abc import Sequence

from osvc_ha.host import Host
from osvc_ha.machine.flows import forget_flows_to
from osvc_ha.planner.errors import ApplyError

from .readiness import PROBE

SECONDS = 20.0
DIVERSION = """table inet {table} {{
  chain enter {{ type nat hook prerouting priority -120; {arriving} }}
  chain own {{ type nat hook output priority -120; {own} }}
}}
"""
# In what nft lists: the tables of the projects' networks and of their guests, and a chain that translates targets.
OUR_TABLE = re.compile(r"(?ms)^table inet (?:osvcn\w+|osvc_ha_guests) \{$(.*?)^\}")
TRANSLATING = re.compile(r"(?ms)^\t\ttype nat hook (prerouting|output) [^\n]*\n(.*?)^\t\}")


def spell_diversion(address: str, to: str) -> str:
    """Return the rule for those who call a container by its own address."""
    return f"meta mark != {PROBE} ip daddr {address} ip saddr != {to} dnat ip to {to}"


def copy_translations(address: str, to: str, host: Host) -> tuple[list[str], list[str]]:
    """Return the rules for all other callers, by published ports or from other projects: for what arrives, and for what the node sends.

    The kernel translates a connection only once. So each chain that leads to the container is copied, with the other address.
    """
    target = re.compile(rf"(?<=dnat ip to ){re.escape(address)}\b")
    found: dict[str, list[str]] = {"prerouting": [], "output": []}
    for table in OUR_TABLE.findall(_run_nft(["list", "ruleset", "inet"], host)):
        for hook, rules in TRANSLATING.findall(table):
            if target.search(rules):
                found[hook] += (rule.strip() for rule in target.sub(to, rules).splitlines())
    return found["prerouting"], found["output"]


def replace_diversions(table: str, host: Host, rules: Sequence[str], arriving: Sequence[str] = (), own: Sequence[str] = ()) -> None:
    """Replace the rules in one transaction. arriving, own: more rules, for only one of the two ways."""
    # A table that a killed update has left may be of either family.
    text = "".join(f"table {family} {table}\ndelete table {family} {table}\n" for family in ("ip", "inet"))
    if rules:
        text += DIVERSION.format(table=table, arriving=_join_rules(*rules, *arriving), own=_join_rules(*rules, *own))
    _run_nft(["-f", "-"], host, text)


def end_diversions(table: str, twin: str, host: Host) -> None:
    """Remove the rules. A client of UDP has no connection that would end with the twin."""
    replace_diversions(table, host, ())
    forget_flows_to(twin)


def _join_rules(*rules: str) -> str:
    return "".join(f"{rule}; " for rule in rules)


def _run_nft(words: Sequence[str], host: Host, text: str = "") -> str:
    done = host.run(["nft", *words], SECONDS, text)
    if done.code:
        raise ApplyError(f"nft: {done.words}")
    return done.out
