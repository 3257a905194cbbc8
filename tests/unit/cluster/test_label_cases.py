"""Labels in, listeners and problems out: cases/*.json, one list of cases a file.

A case names objects (scope, env, config, instances as ``avail`` or ``avail:state``), dead nodes and containers. Of
each expected listener only the fields it gives are compared; problems are whole messages, sorted.
<every check> and <every option> stand for the lists of them.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.cluster.checks import CHECKS, Check
from osvc_ha.cluster.label_options import OPTIONS
from osvc_ha.cluster.labels import Listener, discover
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.types import Cluster

CASES = [
    pytest.param(case, id=f"{path.stem}: {case['name']}")
    for path in sorted((Path(__file__).parent / "cases").glob("*.json"))
    for case in json.loads(path.read_text(encoding="utf-8"))
]

CHOICES = ", ".join(check.choice for check in CHECKS.values())


def plain(listener: Listener, field: str) -> Any:
    """A listener's field as JSON writes it."""
    value = getattr(listener, field)
    if field == "nodes":
        return [[node, placement.value] for node, placement in value]
    if isinstance(value, Check):
        return value.name
    return list(value) if isinstance(value, tuple) else value


@pytest.mark.parametrize("case", CASES)
def test_labels_become_listeners_and_problems(make_cluster: Callable[..., Cluster], case: dict[str, Any]) -> None:
    """Each case gives exactly its listeners, in order, and exactly its problems."""
    cluster = make_cluster(case.get("objects", {}), dead=tuple(case.get("dead", ())))
    found = discover(cluster, case.get("containers", ()))
    wanted = case.get("listeners", [])
    assert [{field: plain(one, field) for field in want} for one, want in zip(found.listeners, wanted)] == wanted
    assert len(found.listeners) == len(wanted), [one.key for one in found.listeners]
    assert sorted(one.message for one in found.problems) == sorted(
        one.replace("<every check>", CHOICES).replace("<every option>", ", ".join(OPTIONS)) for one in case.get("problems", [])
    )


TLS_REDIS = {
    "osvc.l4.enable": "true",
    "osvc.l4.port": "16379",
    "osvc.l4.check": "redis",
    "osvc.l4.check_tls": "true",
    "osvc.l4.check_cert": "/etc/osvc_ha/credentials/redis.pem",
    "osvc.l4.read.port": "16380",
    "osvc.l4.read.check": "redis-replica",
}


def test_a_certificate_for_the_checks_holds_for_every_listener_with_tls(make_cluster: Callable[..., Cluster]) -> None:
    """Said once without a name; a listener whose checks speak no TLS has no use for it."""
    for read_tls, cert in (("true", "/etc/osvc_ha/credentials/redis.pem"), ("false", "")):
        found = discover(make_cluster({"prod/svc/a": {"env": {**TLS_REDIS, "osvc.l4.read.check_tls": read_tls}}}))
        assert [(one.check_tls, one.check_cert) for one in found.listeners] == [
            (True, "/etc/osvc_ha/credentials/redis.pem"),
            (read_tls == "true", cert),
        ]
        assert found.problems == ()


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (
            {"osvc.l4.check_cert": "redis.pem"},
            "osvc.l4.check_cert=redis.pem is not the absolute path of a PEM file with a certificate and its key",
        ),
        ({"osvc.l4.check_tls": None}, "and no listener has osvc.l4.check_tls=true; set that, or remove osvc.l4.check_cert"),
        ({"osvc.l4.read.check_cert": "/c/read.pem"}, "set osvc.l4.read.check_tls=true, or remove osvc.l4.read.check_cert"),
    ],
)
def test_a_certificate_that_no_check_would_show_is_reported(
    make_cluster: Callable[..., Cluster], change: dict[str, str | None], said: str
) -> None:
    """It is never ignored without a word, unless somebody has said that there is no TLS."""
    env = {label: value for label, value in {**TLS_REDIS, **change}.items() if value is not None}
    (problem,) = discover(make_cluster({"prod/svc/a": {"env": env}})).problems
    assert discover(make_cluster({"prod/svc/a": {"env": {**TLS_REDIS, "osvc.l4.check_tls": "false"}}})).problems == ()
    assert said in problem.message


def test_h16_send_proxy_is_off_unless_asked_for(make_cluster: Callable[..., Cluster]) -> None:
    """A plain TCP listener sends no PROXY header until its label says so."""
    env = {"osvc.l4.enable": "true", "osvc.l4.port": "80"}
    assert not discover(make_cluster({"prod/svc/a": {"env": env}})).listeners[0].send_proxy
    assert discover(make_cluster({"prod/svc/a": {"env": {**env, "osvc.l4.send_proxy": "true"}}})).listeners[0].send_proxy


def test_a_node_name_that_no_config_can_hold_is_left_out(make_cluster: Callable[..., Cluster]) -> None:
    """A hostile node name never reaches a listener."""
    told = {"scope": ["n1", "n2 backup\n"], "env": {"osvc.l4.enable": "true", "osvc.l4.port": "80"}}
    found = discover(make_cluster({"prod/svc/a": told}, nodes=("n1", "n2 backup\n")))
    assert found.listeners[0].scope == ("n1",)
    assert [one.message for one in found.problems] == [
        "service prod/svc/a: node n2 backup\\n of its scope has characters that are not allowed in a config, so it is left out"
    ]


def test_labels_in_a_value_that_run_args_refer_to_count(make_cluster: Callable[..., Cluster]) -> None:
    """As the templates have it: run_args = {env.container_args}. A snapshot keeps the labels, and no secret beside them."""
    args = "-e DB_PASSWORD=hidden --label osvc.l4.enable=true --label osvc.l4.port=80 --label osvc.l4.target_port=8080"
    config = {"container#1": {"type": "podman", "run_args": "{env.container_args}"}}
    cluster = make_cluster({"prod/svc/a": {"config": config, "env": {"container_args": args}}})
    document = snapshot_of(cluster)
    assert "hidden" not in json.dumps(document)
    for one in (cluster, cluster_from_snapshot(document)):
        found = discover(one)
        assert ([(one.name, one.port) for one in found.listeners], found.problems) == ([("container-1", 80)], ())


def test_quotes_around_a_value_are_none_of_it(make_cluster: Callable[..., Cluster]) -> None:
    """Agent 3 takes them off, 2.1 does not: one config is one listener under both."""
    env = {"osvc.l4.enable": '"true"', "osvc.l4.port": "'80'", "osvc.l4.target_port": ' "8080" ', "osvc.l4.check": '"http:/up"'}
    found = discover(make_cluster({"prod/svc/a": {"env": env}}))
    assert ([(one.port, one.http_path) for one in found.listeners], found.problems) == ([(80, "/up")], ())
