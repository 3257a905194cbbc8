"""The DNS names that services ask for: ``names_asked``. Pure. docs/labels.md and docs/systems/dns.md are for operators.

``osvc.dns.name`` opts in. A label with a mistake takes out the names of its own service and of no other: a wrong guess would send
clients to another service.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from osvc_ha.cluster.alphabets import shown
from osvc_ha.cluster.label_options import DNS_OPTIONS as OPTIONS
from osvc_ha.cluster.label_options import DNS_PREFIX as PREFIX
from osvc_ha.cluster.label_options import INGRESS, INSTANCE
from osvc_ha.cluster.label_sources import Labelled, sources_of, unquoted
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError

__all__ = ["INGRESS", "INSTANCE", "PREFIX", "Asked", "names_asked", "tcp_services"]


@dataclass(frozen=True)
class Asked:
    """One name that one service asks for, as it is written: relative to the domain, or absolute.

    target: ``instance``, the nodes where the service is up, or ``ingress``, those with HAProxy. ttl: None for the usual one.
    """

    path: str
    name: str
    target: str = INSTANCE
    ttl: int | None = None
    proxied: bool = False


def names_asked(cluster: Cluster) -> tuple[tuple[Asked, ...], tuple[Problem, ...]]:
    """Return every name that a service asks for, in the order of paths, and every mistake."""
    found: list[Asked] = []
    problems: list[Problem] = []
    for path in sorted(cluster.objects):
        sources, wrong = sources_of(cluster.objects[path], PREFIX)
        problems.extend(wrong)
        for source in sources:
            found.extend(_asked(source, problems))
    return tuple(found), tuple(problems)


def _asked(source: Labelled, problems: list[Problem]) -> list[Asked]:
    values: dict[str, Any] = {}
    before = len(problems)
    for label in sorted(source.labels):
        option = label[len(PREFIX) :]
        text = unquoted(source.labels[label])
        try:
            if option not in OPTIONS:
                raise ConfigError(f"is not an option ({', '.join(OPTIONS)})")
            if not text.isprintable():
                raise ConfigError("contains a control character; remove it")
            values[option] = OPTIONS[option](text)
        except ConfigError as error:
            problems.append(Problem(shown(source.path), shown(label), f"{source.who}: {shown(label)}={shown(text)} {error}"))
    for label, right in sorted(source.misspelt.items()):
        problems.append(
            Problem(shown(source.path), shown(label), f"{source.who}: {source.correction(label)}", closes=right not in source.labels)
        )
    if any(problem.closes for problem in problems[before:]):
        return []
    if "name" not in values:
        words = f"{source.who}: {PREFIX}name is not set, so the other {PREFIX}* labels do nothing; set it to a DNS name"
        problems.append(Problem(shown(source.path), f"{PREFIX}name", words))
        return []
    rest = {key: value for key, value in values.items() if key != "name"}
    return [Asked(source.path, name, **rest) for name in dict.fromkeys(values["name"])]


def tcp_services(cluster: Cluster) -> set[str]:
    """Return paths of the services with a listener for another protocol than HTTP, which no HTTP proxy can serve."""
    return {listener.path for listener in discover(cluster, ()).listeners if not listener.check.takes_path}
