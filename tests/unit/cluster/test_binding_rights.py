"""More databases and rights in a binding's labels."""

import hashlib

import pytest

from osvc_ha.cluster.bindings import access_of, bindings_of
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.stores import store_listeners
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.planner.errors import ConfigError
from tests.support.sites.applications import labels_of

STORE = "data/svc/store"


def bind(check, namespace="data", **options):
    allowed = {"osvc.allow_bind": "prod", "osvc.allow_rights": "createdb"}
    path, listener = f"{namespace}/svc/shop", {"osvc.l4.enable": "true", "osvc.l4.check": check, "osvc.l4.port": "1"}
    labels = {
        STORE: {**listener, **allowed},
        path: labels_of("db", STORE, **options),
        "data/svc/wiki": labels_of("db", STORE, share="shop"),
    }
    objects = {name: Object(name, ("n1",), {}, config={"env": env}) for name, env in labels.items()}
    cluster = Cluster("", "", "n1", {"n1": Node("n1", True, labels={"osvc_ha_address": "10.0.0.1"})}, objects)
    return access_of(bindings_of(objects[path])[0][0], cluster, store_listeners(discover(cluster).listeners))


@pytest.mark.parametrize(
    ("check", "options", "said"),
    [
        ("patroni", {"rights": "createdb;"}, "is no right"),
        ("patroni", {"rights": "postgres"}, "is no right"),
        ("patroni", {"namespace": "prod", "rights": "createdb superuser"}, "add superuser to osvc.allow_rights"),
        ("mongo-primary", {"databases": "stats admin"}, "a server's own database"),
        ("redis", {"rights": ">secret"}, "is no right"),
        ("redis", {"databases": "2"}, "set that to the first number"),
        ("redis", {"database": "1", "databases": "0"}, "write a number from 1"),
    ],
)
def test_a_wrong_label_is_refused(check, options, said):
    """Before the store is asked."""
    with pytest.raises(ConfigError, match=said):
        bind(check, **options)


def test_a_further_database_may_be_a_shared_one():
    """It keeps its owner."""
    assert bind("patroni", databases="shop wiki stats").more == (("wiki", "data/svc/wiki"), ("stats", "data/svc/shop"))


def test_an_upgrade_leaves_a_stored_login_valid():
    """Otherwise the next start would need the store, and old and new nodes would replace each other's grant."""
    stored = hashlib.sha256(b"('data/svc/store', '', 'shop', 'data/svc/shop', (), False)").hexdigest()[:16]
    assert bind("patroni").digest == stored != bind("patroni", rights="createdb").digest
