"""Examines this node for services that do not exist yet, by their templates."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from osvc_ha.admin.doctor import examine
from osvc_ha.admin.doctor.fixing import Findings
from osvc_ha.admin.doctor.gather import gather
from osvc_ha.admin.doctor.used import Used, read_used_keywords
from osvc_ha.admin.install.places import find_places
from osvc_ha.agents.feed import local_name
from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.types import Cluster, Node, Object, Sections
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.findings import Verdict
from osvc_ha.plugins.terminal import options
from osvc_ha.plugins.terminal.service import evaluate_snapshot


def template_of(name: str, host: Host, agent: str = "3") -> Sections:
    """Read an installed template, or a file. Both agents' templates have the same resources."""
    folder = find_places().share / "service_templates" / agent
    text = host.read(Path(name) if "/" in name else folder / f"{name.removesuffix('.conf')}.conf")
    if text is None:
        others = ", ".join(name[:-5] for name in host.names(folder)) or "none before `osvc-ha install`"
        raise ConfigError(f"--template {name}: no such template; there are {others}")
    return sections_in(text, name)


def examine_planned(templates: Sequence[str], host: Host) -> Findings:
    """Return the findings as they would be with services from these templates."""
    return examine(gather(host, {}, plan_resources(templates, host)))


def plan_resources(templates: Sequence[str], host: Host) -> Used:
    """Return the resources that services from these templates would have here."""
    local = local_name()
    names = {f"root/svc/planned{number}": name for number, name in enumerate(templates)}
    objects = {path: Object(path, (local,), {}, config=template_of(name, host)) for path, name in names.items()}
    cluster = Cluster("", "", local, {local: Node(local, True)}, objects)
    return read_used_keywords(cluster, evaluate_snapshot(cluster), {})


@answerable
def list_failed_checks(host: Host, templates: Sequence[str]) -> list[str]:
    """Return what this node lacks for these templates, each with its fix."""
    facts = gather(host, options.read_keywords(None, host), plan_resources(templates, host))
    findings = (finding for _, finding in examine(facts, programs_only=True))
    return [f"{finding.found} ({finding.fix})" for finding in findings if finding.verdict is Verdict.FAIL]
