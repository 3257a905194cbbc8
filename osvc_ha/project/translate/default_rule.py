"""Writes Traefik's default rule into the labels of a container. Only a label tells the other nodes of a route. Pure."""

from __future__ import annotations

import re

from .containers import Container
from .project import Kept

USUAL = "Host(`{{ normalize .Name }}`)"
ACTION = re.compile(r'\{\{-?\s*(normalize\s+)?\(?(?:\.(Name|ContainerName)|index \.Labels "([^"]*)")\)?\s*(\|\s*normalize\s*)?-?\}\}')
ROUTER = re.compile(r"(?i)traefik\.http\.routers\.([^.]+)\.(.+)")


def list_default_rules(container: Container, template: str, project: str) -> dict[str, str]:
    """Return a label for each router that lacks a rule, with the names that the container has under Compose. Raises Kept."""
    options = [match.groups() for label in container.labels if (match := ROUTER.fullmatch(label))]
    protocols = {label.lower().split(".")[1] for label in container.labels if label.startswith("traefik.")}
    name = _normalize(f"{container.name}_{project}")
    routers = {router for router, _ in options}
    if not routers and ("http" in protocols or not protocols & {"tcp", "udp"}):
        routers = {name}
    labels = {**container.labels, "com.docker.compose.service": container.name, "com.docker.compose.project": project}
    fields = {"Name": name, "ContainerName": container.fields.get("container_name") or f"{project}-{container.name}-1"}

    def fill(match: re.Match[str]) -> str:
        value = fields[match[2]] if match[2] else labels.get(match[3], "")
        return _normalize(value) if match[1] or match[4] else value

    rule = ACTION.sub(fill, template or USUAL)
    lacking = sorted(routers - {router for router, option in options if option.lower() == "rule"})
    if lacking and "{{" in rule:
        raise Kept(f"{container.name} has no rule in its labels, and only Traefik itself can evaluate the default one")
    return {f"traefik.http.routers.{router}.rule": rule for router in lacking}


def _normalize(name: str) -> str:
    return "-".join(re.findall(r"[^\W_]+", name))
