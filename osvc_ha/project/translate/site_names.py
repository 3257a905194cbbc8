"""Finds the names by which visitors reach a project, where every node can serve them. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from osvc_ha.cluster.challenges import find_entry_points
from osvc_ha.cluster.site_names import list_rule_names, spell_name
from osvc_ha.cluster.types import Sections
from osvc_ha.planner.errors import ConfigError

from .containers import Container
from .groups import Group
from .project import NO, Choices
from .ties import LOOPBACK

RULE = re.compile(r"(?i)traefik\.(?:http|tcp)\.routers\.[^.]+\.rule\Z")
WEB_PORTS = {"80", "443"}


def list_site_names(groups: Sequence[Group], proxy: Container | None, traefiks: Sequence[Sections], choices: Choices) -> list[str]:
    """Return the names in Traefik's rules, and those of the option. ConfigError for a wrong option.

    traefiks: the config of the project's own one, or else those of the cluster.
    """
    if NO in choices.name:
        return []
    obstacle = _find_obstacle(groups, traefiks, choices.home)
    for text in choices.name:
        if spell_name(text) is None:
            raise ConfigError(f"--name {text}: is no public host name; write one such as shop.example.com, or `--name {NO}` for none")
        if obstacle:
            raise ConfigError(f"--name {text}: {obstacle}")
    containers = [*(container for group in groups for container in group.containers), *([proxy] if proxy else ())]
    routed = [name for container in containers for name in _list_routed(container)] if traefiks and not obstacle else []
    return sorted({name for name in map(spell_name, (*routed, *choices.name)) if name})


def _list_routed(container: Container) -> Iterator[str]:
    for rule in (value for label, value in container.labels.items() if RULE.match(label) and container.is_routed):
        yield from list_rule_names(rule)


def _find_obstacle(groups: Sequence[Group], traefiks: Sequence[Sections], home: str) -> str | None:
    """Return why a name may not lead to all nodes, with the remedy."""
    if any(None in find_entry_points(_list_settings(config)).values() for config in traefiks):
        return "Traefik could renew no certificate for a name that leads to several nodes; publish its port 80, or give it a DNS challenge"
    has_other_entry = bool(traefiks) or any(_list_public_ports(one) for group in groups if not group.pinned for one in group.containers)
    for container in (container for group in groups if group.pinned for container in group.containers):
        ports = _list_public_ports(container)
        if ports & WEB_PORTS or (ports and not has_other_entry):
            return f"only {home} would answer, because {container.name} stays there; let it move first"
    if not traefiks and not any(container.fields.get("ports") for group in groups for container in group.containers):
        return "the project publishes no port; give that name to the project of its proxy"
    return None


def _list_settings(traefik: Sections) -> dict[str, str]:
    env = traefik.get("env", {})
    options = dict(word.removeprefix("--").partition("=")[::2] for word in env.get("options", "").split())
    return {"entryPoints.web.address": f":{env.get('http_port', '')}", **options} if env.get("http_port") != "0" else options


def _list_public_ports(container: Container) -> set[str]:
    return {str(port.get("published")) for port in container.fields.get("ports", ()) if port.get("host_ip") not in LOOPBACK}
