"""Labels that nobody reads because of their spelling: named, and never half a listener."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from osvc_ha.cluster.dns_labels import names_asked
from osvc_ha.cluster.labels import closed_services, discover
from osvc_ha.cluster.snapshot import cluster_from_snapshot, snapshot_of
from osvc_ha.cluster.types import Cluster

REDIS = {"osvc.l4.enable": "true", "osvc.l4.port": "16379", "osvc.l4.target_port": "6379", "osvc.l4.check": "redis"}
FRONTS = (
    "osvc.L4.",
    "Osvc.l4.",
    "OSVC.L4.",
    "osvc-l4.",
    "osvc-l4-",
    "osvc.l4_",
    "osvc_l4_",
    "osvc.14.",
    "osvc.I4.",
    "osvc.4l.",
    "ovsc.l4.",
)
MORE = ("osvc.l4", "osvcl4.", "osvc..l4.", "osv.l4.", "osvc.ll4.", "osvc.", " osvc.l4.")


@pytest.mark.parametrize("front", [*FRONTS, *MORE])
@pytest.mark.parametrize("where", ["env", "run_args", "container"])
def test_a_misspelt_check_is_named_and_makes_no_plain_tcp_port(make_cluster: Callable[..., Cluster], front: str, where: str) -> None:
    """Redis behind the check tcp would have clients write to its replicas."""
    wrong = f"{front}check"
    labels = {(wrong if label == "osvc.l4.check" else label): value for label, value in REDIS.items()}
    args = " ".join(f"--label '{label}={value}'" for label, value in labels.items())
    objects = {"env": {"prod/svc/a": {"env": labels}}, "run_args": {"prod/svc/a": {"config": {"container#1": {"run_args": args}}}}}
    found = discover(make_cluster(objects.get(where, {})), [{"Names": ["/a"], "Labels": labels}] if where == "container" else ())
    assert found.listeners == ()
    assert [one.message.partition(": ")[2] for one in found.problems] == [f"{wrong} is ignored; write osvc.l4.check"]
    assert found.problems[0].closes


@pytest.mark.parametrize("label", sorted(REDIS))
def test_any_label_may_be_the_misspelt_one(make_cluster: Callable[..., Cluster], label: str) -> None:
    """One sentence each, which says how it is written."""
    labels = {(one.replace("l4", "L4") if one == label else one): value for one, value in REDIS.items()}
    found = discover(make_cluster({"prod/svc/a": {"env": labels}}))
    assert found.listeners == ()
    assert [one.message for one in found.problems] == [f"service prod/svc/a: {label.replace('l4', 'L4')} is ignored; write {label}"]


def test_a_listener_is_closed_by_its_own_misspelt_label_only(make_cluster: Callable[..., Cluster]) -> None:
    """The others of the service stay, and the problem says which it is."""
    env = {**REDIS, "osvc.l4.read.port": "16380", "osvc.l4.read.target_port": "6379", "osvc.L4.read.check": "redis-replica"}
    found = discover(make_cluster({"prod/svc/a": {"env": env}}))
    assert [one.name for one in found.listeners] == ["main"]
    assert [(one.listener, one.closes) for one in found.problems] == [("prod/svc/a:read", True)]


def test_what_is_said_rightly_as_well_stays_in_force(make_cluster: Callable[..., Cluster]) -> None:
    """The other one is a remark."""
    found = discover(make_cluster({"prod/svc/a": {"env": {**REDIS, "osvc.L4.check": "tcp"}}}))
    assert [one.check.name for one in found.listeners] == ["redis"]
    assert [(one.message, one.closes) for one in found.problems] == [
        ("service prod/svc/a: osvc.L4.check is ignored, because osvc.l4.check is set; remove osvc.L4.check", False)
    ]


def test_a_listener_with_two_spellings_of_its_name_is_none(make_cluster: Callable[..., Cluster]) -> None:
    """``read`` would be a plain TCP port, since the check is ``raed``'s."""
    env = {**REDIS, "osvc.l4.read.port": "16380", "osvc.l4.raed.check": "redis-replica"}
    found = discover(make_cluster({"prod/svc/a": {"env": env}}))
    assert [one.name for one in found.listeners] == ["main"]
    assert [(one.listener, one.message) for one in found.problems] == [
        ("prod/svc/a:read", "service prod/svc/a: osvc.l4.raed.port is missing; is raed a misspelling of read? Write both alike")
    ]


def test_a_label_that_is_gone_closes_and_a_wrong_one_does_not(make_cluster: Callable[..., Cluster]) -> None:
    """``closes`` tells a slip from a wish: the last good listener stays in force after the first."""
    without = {label: value for label, value in REDIS.items() if label != "osvc.l4.enable"}
    for env, closes in (
        ({**REDIS, "osvc.l4.enable": "ture"}, [True]),
        ({**without, "osvc.l4.enabel": "true"}, [True]),
        ({**without, "osvc.l4.Enabled": "true"}, [True]),
        ({**without, "osvc.l4.enable@n1": "true"}, [True]),
        ({**without, "osvc.L4.enable": "true"}, [True]),
        ({**REDIS, "osvc.l4.port": "7o000"}, [True]),
        (without, [False]),
        ({**REDIS, "osvc.l4.enable": "false"}, []),
        ({**REDIS, "osvc.l4.enable": "false", "osvc.L4.port": "1"}, []),
    ):
        found = discover(make_cluster({"prod/svc/a": {"env": env}}))
        assert found.listeners == ()
        assert [one.closes for one in found.problems] == closes, env
        assert bool(closed_services(make_cluster({"prod/svc/a": {"env": env}}))) == (closes != [True]), env


@pytest.mark.parametrize(
    "key", ["redis_port", "port", "l4_port", "osvc_id", "osvc_dns_server", "osvc.l7.port", "osvc.layer", "com.opensvc.rid"]
)
def test_other_values_are_not_taken_for_labels(make_cluster: Callable[..., Cluster], key: str) -> None:
    """Whoever has values of that name, or labels of another program, hears nothing."""
    cluster = make_cluster({"prod/svc/a": {"env": {**REDIS, key: "1"}}, "prod/svc/b": {"env": {key: "1"}}})
    assert discover(cluster).problems == names_asked(cluster)[1] == ()


def test_a_value_that_a_label_refers_to_is_no_misspelt_label(make_cluster: Callable[..., Cluster]) -> None:
    """As templates have it."""
    env = {**REDIS, "osvc_l4_port": "16379", "osvc.l4.port": "{env.osvc_l4_port}"}
    found = discover(make_cluster({"prod/svc/a": {"env": env}}))
    assert ([one.port for one in found.listeners], found.problems) == ([16379], ())


@pytest.mark.parametrize("front", ["osvc.DNS.", "osvc-dns.", "osvc.dns_", "osvc.dsn.", "Osvc.dns."])
def test_a_misspelt_dns_label_is_named(make_cluster: Callable[..., Cluster], front: str) -> None:
    """And the service's names are not guessed without it."""
    names, problems = names_asked(make_cluster({"prod/svc/a": {"env": {"osvc.dns.name": "shop", f"{front}target": "ingress"}}}))
    assert names == ()
    assert [one.message for one in problems] == [f"service prod/svc/a: {front}target is ignored; write osvc.dns.target"]


@pytest.mark.parametrize("section", ["DEFAULT", "Env", "container#1"])
def test_a_label_in_another_section_is_named(make_cluster: Callable[..., Cluster], section: str) -> None:
    """Nobody reads it there, and the rest would be a plain TCP port; a snapshot shows it, too."""
    env = {label: value for label, value in REDIS.items() if label != "osvc.l4.check"}
    cluster = make_cluster({"prod/svc/a": {"env": env, "config": {section: {"osvc.l4.check": "redis"}}}})
    for one in (cluster, cluster_from_snapshot(snapshot_of(cluster))):
        found = discover(one)
        assert found.listeners == ()
        assert [(problem.message, problem.listener) for problem in found.problems] == [
            (f"service prod/svc/a: [{section}] osvc.l4.check is ignored there; write osvc.l4.check in [env]", "prod/svc/a:main")
        ]
