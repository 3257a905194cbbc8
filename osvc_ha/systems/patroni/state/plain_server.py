"""The settings and login rules with which a member's data runs in a plain container again. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from osvc_ha.planner.values import at

from .old_server import REPLACED
from .parameters import place, rules_in
from .rendering import NODES

# They lead to other members, or to the archive.
OF_THE_CLUSTER = ("archive_", "primary_", "recovery_target", "recovery_end_command", "restore_command")
LOOPBACK = ("127.0.0.1", "127.0.0.1/32", "::1", "::1/128", "localhost", "samehost")


def keep_own(parameters: Mapping[str, Any]) -> dict[str, str]:
    """Return the parameters that do not belong to the cluster."""
    found = {name.lower(): str(value) for name, value in parameters.items() if value is not None}
    return {name: value for name, value in found.items() if name not in REPLACED and not name.startswith(OF_THE_CLUSTER)}


def merge_parameters(filed: Mapping[str, str], by_hand: Mapping[str, Any], settings: Mapping[str, Any]) -> dict[str, str]:
    """Return what postgresql.conf gets. filed: from the data's own files. by_hand: from etcd. settings: the keyword's file."""
    placed = place(settings, True)
    given = (at(by_hand, "postgresql.parameters"), placed.dcs["postgresql"]["parameters"], placed.own["parameters"])
    layers = (filed, *given, at(settings, "postgresql.parameters"))
    return {**{name: value for layer in layers for name, value in keep_own(layer or {}).items()}, "listen_addresses": "*"}


def translate_rules(settings: Mapping[str, Any]) -> list[str]:
    """Return the rules of the keyword's file, for callers that come from their own addresses again."""
    written = rules_in("\n".join(at(settings, "postgresql.pg_hba") or place(settings, True).rules))
    # No firewall of ours protects the plain container, so only its own networks may be trusted.
    rules = [rule.replace(NODES, "samenet" if "trust" in rule.split() else "all") for rule in written]
    lets_in = any(words[0] != "local" and {"all", "samenet"} & set(words[3:4]) and "reject" not in words for words in map(str.split, rules))
    return rules if lets_in else [*rules, "host all all all scram-sha-256"]


def add_inner_rules(rules: Sequence[str], original: str) -> Iterable[str]:
    """Add the rules for the container's socket and loopback. original: its pg_hba.conf before the import; "" if that is unknown."""
    if not original:
        return dict.fromkeys((*rules, "local all all trust"))
    lines = rules_in(original.replace("\\\n", " "))
    inner = (line for line in lines if line.startswith("local ") or set(line.split()[3:4]) & set(LOOPBACK))
    return dict.fromkeys((*inner, *rules))
