"""An upgrade changes no configuration: HAProxy reloads only when somebody asks for something new."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

SAMPLE = Path(__file__).parent / "samples" / "before-shared-ports.cfg"
CACHE = {"port": 6379, "check": "redis", "sentinel_port": 26380, "ro.port": 6380, "ro.target_port": 9, "ro.check": "redis-replica"}
DB = {"port": 27017, "check": "mongo-primary", "all.port": 27018, "all.target_port": 9, "all.check": "mongo"}
PG = {"port": 5432, "check": "postgres", "patroni.port": 5433, "patroni.target_port": 9, "patroni.check": "patroni"}
SERVICES = {
    "prod/svc/cache": {"labels": CACHE},
    "prod/svc/db": {"labels": DB, "scope": ["n2", "n1"]},
    "prod/svc/pg": {"labels": PG},
    "prod/svc/tls": {"labels": {"port": 443, "sni": "tls.example.com", "check": "http:/up", "check_tls": "true"}},
    "prod/svc/web": {"labels": {"port": 80, "check": "http:/up", "balance": "source", "maxconn": 100, "send_proxy": "true"}},
    "prod/svc/wild": {"labels": {"port": 8443, "sni": "*.example.com"}, "up": ["n3"]},
}


def test_the_labels_of_earlier_versions_give_the_same_text(make_world) -> None:
    """Byte for byte, for each type of check and each option that there was."""
    world = make_world(SERVICES)
    world.converge()
    assert (world.actual.text or "") == SAMPLE.read_text(encoding="utf-8")


def test_a_listener_with_wrong_labels_still_finds_its_master_when_the_workers_give_up_root(make_world) -> None:
    """Its last good text names the socket file that only root's workers had."""
    world = make_world(SERVICES)
    world.converge()
    world.actual = replace(world.actual, uid=110, gid=113)
    world.turn({**SERVICES, "prod/svc/cache": {"labels": {**CACHE, "port": "typo"}}}).converge()
    assert "connect addr abns@" in world.actual.text
    assert "unix@" not in world.actual.text
