"""How the services of an import are updated, and what the audit asks for its backups."""

from dataclasses import replace

import pytest

from osvc_ha.admin.audit.findings import make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.knowledge import Knowledge
from osvc_ha.admin.audit.profiles import read_profile
from osvc_ha.cluster.overlap import find_hindrance, spell_twin
from osvc_ha.cluster.projects import locate_scheduler
from osvc_ha.cluster.types import Instance, Object
from osvc_ha.project.backup.settings import Settings, _write_scheduler
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401

PORT = {"ports": [{"published": "8080", "target": 80, "protocol": "tcp"}]}


def import_web(**fields):
    return cluster_with(convert_resolved({"web": {"restart": "always", **fields}}, None, replicate=("auto",)))


def find_web(**fields):
    return next(service for service in import_web(**fields).objects.values() if service.name == "web")


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        (PORT, {**PORT, "environment": {"A": "2"}}, ""),
        ({}, {"volumes": [{**bind("static"), "read_only": True}]}, ""),
        ({}, {"tmpfs": ["/tmp"]}, ""),
        ({}, {"volumes": [bind("data")]}, "writable folder"),
        ({"volumes": [bind("data")]}, {}, "writable folder"),
        ({}, {"deploy": {"update_config": {"order": "stop-first"}}}, "asks for stop-first"),
        ({}, PORT, "its ports"),
    ],
)
def test_two_versions_run_at_once_only_where_that_is_safe(old, new, why):
    """A folder counts in either version."""
    found = find_hindrance(find_web(**old), find_web(**new))
    assert why in found and bool(why) == bool(found)


def test_a_twin_takes_nothing_that_only_one_container_can_have():
    """Traefik's labels stay, so that it gets requests."""
    own = "--ip 10.0.0.2 -p 80:80 --publish=81:81 --label osvc.l4.port=80"
    keys = {"image": "web:2", "command": "serve 'a b'", "run_args": f"--init {own} -l traefik.enable=true", "user": "33"}
    assert spell_twin(keys, {}) == (["--init", "--label=traefik.enable=true", "--user=33"], ["web:2", "serve", "a b"])


@pytest.mark.parametrize(
    ("settings", "asked"),
    [
        (None, ["--schedule"]),
        (Settings("", schedule="none"), ["--schedule"]),
        (Settings("", schedule="nightly"), ["--repository"]),
        (Settings("", "s3:example/bucket", schedule="nightly"), []),
    ],
)
def test_the_audit_asks_for_a_schedule_and_then_for_a_place_off_site(settings, asked):
    """Each remedy is the next command."""
    cluster, path = import_web(), locate_scheduler("shop")
    if settings:
        config = _write_scheduler("shop", settings, {"DEFAULT": {}}, cluster.agent)
        scheduler = Object(path, tuple(cluster.nodes), {node: Instance(node, "up") for node in cluster.nodes}, "flex", "ha", config)
        cluster = replace(cluster, objects={**cluster.objects, path: scheduler})
    known = Knowledge({path: read_profile(service) for path, service in cluster.objects.items()})
    remedies = [finding.remedy for finding in make_report(Forecast(cluster, known)).findings]
    assert [remedy.split()[3] for remedy in remedies if remedy.startswith("osvc-ha backup shop ")] == asked
