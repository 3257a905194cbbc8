"""Commands on a system speak of the resource that OpenSVC runs: its keywords are those of the service."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from conftest import Command

Snapshot = Callable[[], Path]


@pytest.fixture(autouse=True)
def on_loopback(document: dict[str, Any]) -> None:
    """The nodes are addresses of this machine, and the services' ports are those of old protocols that nobody speaks."""
    for number in (1, 2):
        document["nodes"][f"n{number}"]["labels"] = {"osvc_ha_address": f"127.0.91.{number}"}


def redis_service(port: int, agent: str) -> dict[str, Any]:
    """A service with a Redis resource, as the templates of either agent write one."""
    app = {
        "2.1": {"type": "haredis", "port": "{env.port}", "group": "{env.group}", "sentinel_port": "13"},
        "3": {
            "type": "forking",
            "start": "/usr/share/osvc-ha/bin/osvc-ha resource redis start",
            "environment": "OSVC_HA_PORT={env.port} OSVC_HA_GROUP={env.group} OSVC_HA_SENTINEL_PORT=13",
        },
    }[agent]
    env = {"port": str(port), "group": "{name}", "password_file": ""}
    return {"scope": ["n1", "n2"], "instances": {"n1": {"avail": "up"}}, "config": {"app#1member": app, "env": env}}


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_the_only_service_has_the_keywords(osvc_ha: Command, snapshot: Snapshot, document: dict[str, Any], agent: str) -> None:
    """`osvc-ha plan redis start` asks for no path, and plans for the port and the group that the service has."""
    document["objects"]["prod/svc/cache"] = redis_service(9, agent)
    words = ["plan", "redis", "start", "--snapshot", snapshot(), "--format", "json"]
    assert _launched_at(osvc_ha(*words).json) == ["127.0.91.1:13", "127.0.91.1:9"]
    assert "does not monitor cache" in osvc_ha(*words).out
    assert _launched_at(osvc_ha(*words, "--set", "port=11").json) == ["127.0.91.1:13", "127.0.91.1:11"]


def test_of_several_services_one_is_named(osvc_ha: Command, snapshot: Snapshot, document: dict[str, Any]) -> None:
    """Nobody guesses which group is meant; the message lists what can be typed."""
    document["objects"]["prod/svc/one"] = redis_service(9, "3")
    document["objects"]["prod/svc/two"] = redis_service(11, "2.1")
    file = snapshot()
    done = osvc_ha("plan", "redis", "--snapshot", file)
    assert done.code == 2 and "redis: several services have it; choose --service prod/svc/one or --service prod/svc/two" in done.err
    assert "redis" in osvc_ha("status", "redis", "--service", "prod/svc/two", "--snapshot", file, "--format", "json").json["systems"]
    named = osvc_ha("plan", "redis", "start", "--service", "prod/svc/two", "--snapshot", file, "--format", "json").json
    assert _launched_at(named) == ["127.0.91.1:13", "127.0.91.1:11"]


@pytest.mark.parametrize(
    ("service", "words"),
    [
        ("prod/svc/web", "prod/svc/web: has no resource of redis; prod/svc/cache has one"),
        ("cache", "root/svc/cache: no such service on n1; prod/svc/cache has one"),
    ],
)
def test_a_wrong_service_is_named(osvc_ha: Command, snapshot: Snapshot, document: dict[str, Any], service: str, words: str) -> None:
    """The message says which service has what was looked for."""
    document["objects"]["prod/svc/cache"] = redis_service(9, "3")
    done = osvc_ha("plan", "redis", "--service", service, "--snapshot", snapshot())
    assert done.code == 2 and words in done.err


def test_a_verb_stands_behind_the_system(osvc_ha: Command, snapshot: Snapshot, here: list[str]) -> None:
    """`plan haproxy start` is `plan haproxy --verb start`; two different verbs are refused."""
    words = ["--snapshot", snapshot(), *here, "--format", "json"]
    assert osvc_ha("plan", "haproxy", "start", *words).json == osvc_ha("plan", "haproxy", "--verb", "start", *words).json
    assert osvc_ha("plan", "haproxy", *words).json["verb"] == "follow"
    done = osvc_ha("apply", "haproxy", "start", "--verb", "stop", *words)
    assert done.code == 2 and "give only one verb" in done.json["error"]["message"]


def _launched_at(plan: dict[str, Any]) -> list[str]:
    return [step["args"]["at"] for step in plan["steps"] if step["do"].startswith("launch")]
