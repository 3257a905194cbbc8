"""Bindings as people write them, and what a start or a purge does with them."""

from collections import ChainMap
from dataclasses import replace
from types import SimpleNamespace

import pytest

from osvc_ha.agents import service_login
from osvc_ha.cluster.bindings import Login
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.types import Verb
from osvc_ha.systems.application import SYSTEM
from osvc_ha.systems.application.client import logins
from osvc_ha.systems.application.state import Actual, Bound, Network
from tests.support.sites.applications import labels_of

SHOP = "prod/svc/shop"


def service(path, env, instances=("n1",)):
    return Object(path, ("n1", "n2"), {node: Instance(node, "up") for node in instances}, config={"env": env})


def store(path, check, port, **env):
    return service(path, {"osvc.l4.enable": "true", "osvc.l4.check": check, "osvc.l4.port": str(port), **env})


def wanted(labels, *more, verb=Verb.START, path=SHOP, **keywords):
    stores = (store("prod/svc/pg", "patroni", 1), store("prod/svc/redis", "redis", 2), store("data/svc/pg", "patroni", 3))
    nodes = {name: Node(name, True, labels={"osvc_ha_address": f"10.0.0.{name[1]}"}) for name in ("n1", "n2")}
    objects = {found.path: found for found in (*stores, service(path, labels), *more)}
    return SYSTEM.desired(SYSTEM.parse({"path": path, **keywords}), Cluster("", "", "n1", nodes, objects), verb)


@pytest.mark.parametrize(
    ("labels", "said"),
    [
        (labels_of("db", "gp"), "prod/svc/gp does not exist"),
        (labels_of("db", "shop"), "has no listener for MongoDB, PostgreSQL or Redis"),
        (labels_of("db", "data/svc/pg"), "add prod to osvc.allow_bind"),
        (labels_of("db", "pg", database='a"; DROP TABLE b; --'), "is not a name of at most 48"),
        (labels_of("db", "pg", extensions="vector o'clock"), "is not a name of at most 48"),
        (labels_of("d'b", "pg"), "the name becomes a host name"),
        (labels_of("db", "pg", database="Template1"), "a server's own database"),
        (labels_of("db", "pg", readonly=True), "no such option; there are database"),
        (labels_of("db", "pg", read_only="maybe"), "read_only=maybe"),
        (labels_of("db", "pg", password=False), "only a binding to Redis"),
        (labels_of("db", "redis", password=False), "only containers"),
        (labels_of("db", "pg", login=False, read_only=True), "takes no other option"),
        (labels_of("db", "redis", database=0), "write a number from 1"),
        ({"osvc.bind.db.database": "shop"}, "only its options are set"),
    ],
)
def test_a_wrong_binding_refuses_a_first_start_and_changes_nothing_later(labels, said):
    """A node that has its files keeps them, with a warning."""
    desired, running = wanted(labels), Actual({"db": Bound()}, {"env": "DB_URL=old", "started": ""})
    first = SYSTEM.plan(Actual({"db": Bound()}), desired)
    assert {step.do for step in first} == {"resolve"} and said in first[0].why
    assert SYSTEM.plan(running, desired) == () and said in SYSTEM.reporting.notes(running, desired)[0]


def test_a_store_may_allow_another_namespace():
    """The database has that namespace in its name, so test and prod do not meet."""
    desired = wanted(labels_of("db", "data/svc/pg"), store("data/svc/pg", "patroni", 3, **{"osvc.allow_bind": "test, prod"}))
    assert desired.accesses["db"].database == "prod_shop"


def test_long_names_stay_apart():
    """PostgreSQL would cut them to the same 63 characters."""
    first, second = (wanted(labels_of("db", "pg"), path=f"prod/svc/{'a' * 60}{end}").accesses["db"] for end in "12")
    users = {access.binding.user(generation)[:63] for access in (first, second) for generation in (0, 1)}
    assert len(users) == 4 and first.database != second.database


def test_an_object_or_a_network_of_a_person_stays():
    """Neither a start nor a purge touches it."""
    actual = Actual({"db": Bound(None, {"password": "mine"})}, network=Network("", "", ours=False))
    desired = wanted(labels_of("db", "pg"), engine="docker")
    assert [step.do for step in SYSTEM.plan(actual, desired)] == ["resolve", "resolve"]
    assert SYSTEM.plan(actual, replace(desired, verb=Verb.UNPROVISION, last=True)) == ()


def test_data_is_dropped_only_with_the_last_instance_of_its_last_user():
    """A node that does not report may still run the application."""
    labels, actual = labels_of("db", "pg", drop_on_purge=True, share="report"), Actual({"db": Bound(Login(f"{SHOP}:db", "pw"))})
    purged = replace(service(SHOP, labels), instances={node: Instance(node, "down", state="unprovisioning") for node in ("n1", "n2")})

    def said(*more):
        return "".join(step.why for step in SYSTEM.plan(actual, wanted(labels, *more, verb=Verb.UNPROVISION)))

    assert said() == said(service(SHOP, labels, ("n1", "n2"))) == ""
    assert "is dropped" in said(replace(purged, instances={"n1": purged.instances["n1"]})), "agent 2.1 has deleted the other instance"
    assert "is dropped" in said(purged) and "stays" in said(purged, service("prod/svc/report", labels_of("db", "pg", database="shop")))


def test_a_container_of_another_engine_is_refused():
    """That engine would not have the network."""
    shop = replace(service(SHOP, {}), config={"container#1": {"type": "docker"}})
    assert "make them equal" in SYSTEM.plan(Actual(), wanted({}, shop, engine="podman"))[0].why


def test_a_node_that_publishes_a_login_does_not_erase_the_keys_of_another_node(monkeypatch):
    """Its agent shows a key that only the peer's copy has. The node's own copy will replace that one."""
    desired, own = wanted(labels_of("db", "pg")), {}
    shown = ChainMap(own, {"password": "from-the-peer"})
    sec = SimpleNamespace(path="", read_plain=lambda key: shown.get(key, ""), put=own.__setitem__)
    monkeypatch.setattr(service_login, "Sec", lambda path, host: sec)
    logins.publish(desired.accesses["db"], Login("", "from-the-peer"), desired.config, FakeHost())
    assert own["password"] == "from-the-peer"
