"""Settings of a server that a service has in its [env], such as ``redis.maxmemory``. Pure.

The server alone judges a value, and may spell it otherwise (1gb, 1073741824). So each is tried once for each process, and the result is
remembered. A refusal is a warning, and changes nothing. A value that differs later was changed by a person, perhaps in an emergency: that
is a warning too, and it stays until the next start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from .types import Follows, Plan, Step


class Tried(NamedTuple):
    """One setting. before: its value before osvc_ha first set it. after: as the server reported it then. refused: the server's words."""

    asked: str
    before: str
    process: str = ""
    after: str = ""
    refused: str = ""


class Tuning(NamedTuple):
    """Holds the settings of this node's server, by their keys in [env].

    process: changes with each start. reserved: keys that may not be set.
    """

    asked: Mapping[str, str] = {}
    tried: Mapping[str, Tried] = {}
    now: Mapping[str, str] = {}
    process: str = ""
    reserved: frozenset[str] = frozenset()

    def is_tried(self, key: str) -> bool:
        """With this value, and on this process?"""
        return key in self.tried and (self.tried[key].asked, self.tried[key].process) == (self.asked[key], self.process)

    def steps(self, context: object) -> Plan:
        """Set what is new, and set back what was taken out."""
        found = [("tune", key, f"the service has {key}={value}", value) for key, value in self.asked.items() if not self.is_tried(key)]
        found += [("untune", key, f"the service has no {key} any more", "") for key in self.tried if key not in self.asked]
        return tuple(Step(do, key, why, payload=value, needs=Follows.MEMBERSHIP, context=context) for do, key, why, value in found)

    def notes(self) -> Iterator[str]:
        """Yield each setting that is not in force."""
        for key in sorted(self.reserved):
            yield f"{key} is ignored, because osvc_ha sets it; use the resource's keyword"
        for key, value in self.asked.items():
            if not self.is_tried(key):
                yield f"{key}={value} is not set yet; the follower does that"
            elif self.tried[key].refused:
                yield f"{key}={value} is refused: {self.tried[key].refused}"
            elif self.now.get(key, "") != self.tried[key].after:
                yield f"{key}={value} was changed by hand to {self.now.get(key)!r}; set it back, or change it in the service"


# Settings that differ between the members of a group. After a failover, clients would meet the other value.

LONGEST_VALUE = 80


class InForce(NamedTuple):
    """The settings that one member reports, without secrets and without those that are each member's own."""

    version: str
    settings: Mapping[str, str]


def differences(members: Mapping[str, InForce], prefix: str, reported: Collection[str]) -> Iterator[str]:
    """Yield a sentence for each setting with several values. Members of different versions have different defaults, and are not compared.

    prefix: of these settings in a service's [env]. reported: the keys that are there; each node compares those with its own server.
    """
    for version in sorted({member.version for member in members.values()}):
        alike = {node: member.settings for node, member in members.items() if member.version == version}
        for name in sorted(set.intersection(*map(set, alike.values()))):
            nodes: dict[str, list[str]] = {}
            for node, settings in alike.items():
                nodes.setdefault(settings[name], []).append(node)
            if len(nodes) > 1 and (prefix + name).lower() not in reported:
                values = ", ".join(f"{value[:LONGEST_VALUE]!r} on {' and '.join(where)}" for value, where in nodes.items())
                yield f"{name} differs between the members: {values}; set {prefix}{name} in the service's [env]"
