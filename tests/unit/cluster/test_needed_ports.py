"""A door never takes a port that the service behind it needs: where it would, and where it would not."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.listeners import Problem
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.types import Cluster, Node

LABELS = {"osvc.l4.enable": "true", "osvc.l4.port": "8080"}
ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}


def run_args(published: str, **more: str) -> dict[str, Any]:
    """A container resource with the labels, and what it publishes."""
    labels = {**LABELS, **{f"osvc.l4.{option}": value for option, value in more.items()}}
    words = [published, *(f"--label {label}={value}" for label, value in labels.items())]
    return {"scope": ["n2", "n3"], "config": {"container#1": {"type": "docker", "run_args": " ".join(words)}}}


def ingress(bind: str, *scope: str, agent: str = "2.1") -> dict[str, Any]:
    """A service that runs HAProxy, as the templates of either agent write it."""
    resource = {"type": "hahaproxy", "bind": "{env.bind}"}
    if agent == "3":
        resource = {
            "type": "forking",
            "start": "/x/osvc-ha resource haproxy start",
            "environment": "OSVC_HA_LEASE=3 OSVC_HA_BIND={env.bind}",
        }
    return {"scope": list(scope or ADDRESSES), "config": {"app#1haproxy": resource}, "env": {"bind": bind}}


def found(cluster: Cluster, bind: tuple[str, ...] | None = None, containers: tuple[dict[str, Any], ...] = ()) -> tuple[Problem, ...]:
    """The clashes, from the cluster as it is and from a snapshot of it alike."""
    nodes = {name: Node(name, True, labels={"osvc_ha_address": ADDRESSES[name]}) for name in cluster.nodes}
    cluster = replace(cluster, nodes=nodes, containers=containers)
    problems = clashes(cluster, discover(cluster, containers).listeners, bind)
    again = cluster_from_snapshot(snapshot_of(cluster))
    assert clashes(again, discover(again, again.containers).listeners, bind) == problems
    return problems


@pytest.mark.parametrize(
    "service",
    [
        run_args("-p 8080:80"),
        run_args("-p 8080:80", target_port="8080"),
        run_args("-p 8080:80", target_port="80"),
        run_args("--publish=0.0.0.0:8080:80/tcp", target_port="80"),
        run_args("-p 8000-8100:8000-8100", target_port="8001"),
        run_args("-p '[::]:8080:80'", target_port="80"),
        run_args("--network host"),
        {
            "scope": ["n2", "n3"],
            "env": {**LABELS, "osvc.l4.target_port": "80", "out": "8080"},
            "config": {"container#1": {"run_args": "-p {env.out}:80"}},
        },
        {"scope": ["n2", "n3"], "env": LABELS},
        {"scope": ["n2", "n3"], "env": {**LABELS, "osvc.l4.target_port": "5432", "osvc.l4.check": "patroni", "osvc.l4.check_port": "8080"}},
        {"scope": ["n2", "n3"], "env": {**LABELS, "osvc.l4.target_port": "1", "osvc.l4.check": "redis", "osvc.l4.sentinel_port": "8080"}},
    ],
)
def test_a_port_of_the_service_itself_is_reported_where_it_may_run(make_cluster: Callable[..., Cluster], service: dict[str, Any]) -> None:
    """With the nodes, and the way out."""
    (problem,) = found(make_cluster({"prod/svc/web": service}))
    assert (problem.nodes, problem.shared) == (("n2", "n3"), True)
    assert problem.message.startswith(
        "service prod/svc/web: osvc.l4.port=8080 is a port that the service itself needs on n2 n3, so HAProxy listens there only while the "
        "service runs elsewhere, and the service cannot start before HAProxy has released the port; give clients another port"
    )


@pytest.mark.parametrize(
    "service",
    [
        run_args("-p 18080:80", target_port="18080"),
        run_args("-p 80", target_port="18080"),
        run_args("-p 8080:80/udp", target_port="18080"),
        run_args("-p 127.0.0.1::8080", target_port="18080"),
        {"scope": ["n2", "n3"], "env": {**LABELS, "osvc.l4.target_port": "80"}},
    ],
)
def test_two_ports_meet_nobody(make_cluster: Callable[..., Cluster], service: dict[str, Any]) -> None:
    """What is well made has no problem."""
    assert found(make_cluster({"prod/svc/web": service})) == ()


def test_a_door_that_leads_to_itself_is_told_the_published_port(make_cluster: Callable[..., Cluster]) -> None:
    """The target port is the door's unless it is said, and there only HAProxy listens."""
    (problem,) = found(make_cluster({"prod/svc/web": run_args("-p 18080:80")}))
    assert problem.message == (
        "service prod/svc/web: osvc.l4.port=8080 is also the target port, and no container publishes that port on n2 n3; "
        "set osvc.l4.target_port to what the service publishes: 18080"
    )


@pytest.mark.parametrize(
    ("bind", "nodes"),
    [
        ("*", ("n2", "n3")),
        ("0.0.0.0", ("n2", "n3")),
        ("::", ("n2", "n3")),
        ("", ("n2", "n3")),
        ("10.0.0.100", ()),
        ("10.0.0.100, 10.0.0.3", ("n3",)),
        ("::ffff:10.0.0.2", ("n2",)),
        ("fd00::100", ()),
    ],
)
@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_a_door_on_another_address_is_left_alone(
    make_cluster: Callable[..., Cluster], bind: str, nodes: tuple[str, ...], agent: str
) -> None:
    """A VIP with the service's own port works; whether it was said in a service or to a command."""
    web = {"scope": ["n2", "n3"], "env": LABELS}
    for problems in (
        found(make_cluster({"prod/svc/web": web, "prod/svc/ingress": ingress(bind, agent=agent)})),
        found(make_cluster({"prod/svc/web": web}), tuple(bind.split(","))),
    ):
        assert [node for problem in problems for node in problem.nodes] == list(nodes)


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_the_address_of_an_ingress_for_one_node_counts_there(make_cluster: Callable[..., Cluster], agent: str) -> None:
    """On n2 it leaves the node's address to the service."""
    front = {**ingress("*", agent=agent), "env": {"bind": "*", "bind@n2": "127.0.0.1"}}
    [problem] = found(make_cluster({"prod/svc/web": {"scope": ["n2", "n3"], "env": LABELS}, "prod/svc/ingress": front}))
    assert problem.nodes == ("n3",)


def test_an_ingress_on_nodes_of_its_own_meets_nobody(make_cluster: Callable[..., Cluster]) -> None:
    """Then one port for both is right."""
    web = {"scope": ["n2", "n3"], "env": LABELS}
    assert found(make_cluster({"prod/svc/web": web, "prod/svc/ingress": ingress("*", "n1")})) == ()
    assert found(make_cluster({"prod/svc/web": web, "prod/svc/ingress": ingress("*", "n1", "n2")}))[0].nodes == ("n2",)


@pytest.mark.parametrize(
    ("ports", "target", "says"),
    [
        (
            [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": 8080, "Type": "tcp"}],
            "80",
            "is a port that the container itself needs on n1",
        ),
        ([{"PrivatePort": 80, "PublicPort": 18080}], "8080", "set osvc.l4.target_port to what the container publishes: 18080"),
        (None, "8080", "is a port that the container itself needs on n1"),
        ([{"PrivatePort": 80, "PublicPort": 18080}], "18080", ""),
    ],
)
def test_a_container_of_the_users_own_says_what_it_publishes(
    make_cluster: Callable[..., Cluster], ports: Any, target: str, says: str
) -> None:
    """As its engine lists it."""
    entry = {"Id": "1", "Names": ["/blog"], "State": "running", "Labels": {**LABELS, "osvc.l4.target_port": target}, "Ports": ports}
    problems = found(make_cluster({}), containers=(entry,))
    assert [one.listener for one in problems] == (["root/container/blog:main"] if says else [])
    assert all(one.message.startswith("container blog: osvc.l4.port=8080 ") and says in one.message for one in problems)


def test_a_listener_with_an_address_of_its_own_leaves_the_port_to_the_service(make_cluster: Callable[..., Cluster]) -> None:
    """A VIP is no address of the server. The node's own address is, however it is named."""
    for bind, nodes in (("10.0.0.9", ()), ("osvc_ha_address", ("n2", "n3")), ("10.0.0.9 10.0.0.2", ("n2",))):
        service = {"scope": ["n2", "n3"], "env": {**LABELS, "osvc.l4.bind": bind}}
        assert [one.nodes for one in found(make_cluster({"prod/svc/web": service}))] == ([nodes] if nodes else [])


@pytest.mark.parametrize(
    ("resource", "nodes"),
    [
        ({"type": "hatraefikd", "port": "8080"}, [("n1", "n2")]),
        ({"start": "/x/osvc-ha resource traefikd start", "environment": "OSVC_HA_BIND= OSVC_HA_HTTP_PORT=8080"}, [("n1", "n2")]),
        ({"type": "hatraefikd"}, []),
        ({"type": "hatraefikd", "port": "8080", "bind": "192.0.2.1"}, []),
    ],
)
def test_a_port_of_traefik_is_left_to_it(make_cluster: Callable[..., Cluster], resource: dict[str, str], nodes: list[Any]) -> None:
    """Whoever starts first after a reboot. On another address both may have it."""
    service = {"scope": ["n3"], "env": {**LABELS, "osvc.l4.target_port": "80"}}
    cluster = make_cluster({"prod/svc/web": service, "prod/svc/http": {"scope": ["n1", "n2"], "config": {"app#1": resource}}})
    assert [problem.nodes for problem in found(cluster, ("10.0.0.9",))] == nodes


@pytest.mark.parametrize(
    ("published", "nodes"),
    [
        ("-p 127.0.0.1:3000:3000", "n2 n3"),
        ("-p '[::1]:3000:3000'", "n2 n3"),
        ("-p 10.0.0.2:3000:3000", "n3"),
        ("-p 127.0.0.1:3000:3000 -p 0.0.0.0:3000:3000", ""),
        ("-p 127.0.0.1:9000:9000 -p 3000:3000", ""),
    ],
)
def test_a_target_port_that_haproxy_cannot_reach_is_named(make_cluster: Callable[..., Cluster], published: str, nodes: str) -> None:
    """With the nodes where that is so. The listener stays as it is."""
    problems = found(make_cluster({"prod/svc/web": run_args(published, target_port="3000")}))
    assert [one.message.partition("so no HAProxy reaches it on ")[2].partition(";")[0] for one in problems] == ([nodes] if nodes else [])
    assert not any(one.closes or one.nodes for one in problems)
