"""Each verb names a container as Compose does, and a project stops and starts in the order of its dependencies."""

from dataclasses import replace

import pytest

from osvc_ha.cluster.types import Instance, Object
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project import selection
from osvc_ha.project.selection import Named
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project  # noqa: F401

STORE, API, WEB, MAIL = (f"shop/svc/{name}" for name in ("my-cache", "api", "web", "mail"))


def after(*names):
    return {"depends_on": {name: {"condition": "service_started", "required": True} for name in names}}


@pytest.fixture
def cluster():
    services = {
        "My_Cache": {"image": "redis:8", "volumes": [bind("/srv/redis")]},
        "api": after("My_Cache"),
        "web": after("api"),
        "web.helper": {"network_mode": "service:web", "networks": {}},
        "mail": {},
    }
    result = convert_resolved({name: {"restart": "always", **fields} for name, fields in services.items()}, None, replicate=("auto",))
    found = cluster_with(result)
    config = {"DEFAULT": {}, "app#1member": {"type": "haredis"}, "env": {}}
    store = Object(STORE, tuple(found.nodes), {node: Instance(node, "up") for node in found.nodes}, "flex", "ha", config)
    return replace(found, objects={**found.objects, STORE: store})


def test_a_project_means_its_containers_and_stores_and_not_its_network(cluster):
    """A stopped project keeps its addresses."""
    assert selection.list_services(selection.select_named("shop", (), cluster)) == sorted([STORE, API, WEB, MAIL])


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("api", Named(API, "shop.api")),
        ("web.helper", Named(WEB, "shop.web.helper")),
        ("My_Cache", Named(STORE)),
        ("my-cache", Named(STORE)),
    ],
)
def test_a_container_has_its_name_of_compose(cluster, name, meant):
    """A store's service has another one."""
    assert selection.select_named("shop", [name, name], cluster) == [meant]


@pytest.mark.parametrize(("word", "name", "told"), [("shop", "wob", "api, mail, my-cache, web, web.helper"), (WEB, "web", "leave it out")])
def test_a_wrong_name_gets_its_remedy(cluster, word, name, told):
    """Nothing is guessed."""
    with pytest.raises(ConfigError, match=told):
        selection.select_named(word, [name], cluster)


def test_a_stop_takes_no_container_that_was_not_named(cluster):
    """The helper shares the network of web, and so its service."""
    for word, names in (("shop", ()), (WEB, ()), ("shop", ("web", "web.helper")), ("shop", ("api", "My_Cache"))):
        selection.refuse_part(selection.select_named(word, names, cluster), cluster)
    with pytest.raises(UnsafePlan, match="^web would stop too"):
        selection.refuse_part(selection.select_named("shop", ["web.helper", "mail"], cluster), cluster)


def test_a_start_takes_along_what_a_container_depends_on(cluster):
    """Also through another container."""
    assert selection.add_awaited([WEB], cluster) == sorted([STORE, API, WEB])


def test_stores_start_first_and_each_service_after_those_that_it_waits_for(cluster):
    """A stop takes the waves backwards."""
    assert selection.sort_into_waves([WEB, MAIL, API, STORE], cluster) == [[STORE], [API, MAIL], [WEB]]


def test_services_that_wait_for_each_other_start_together(cluster):
    """Containers that share a service can make such a circle of a project that has none."""
    api = cluster.object(API)
    circle = replace(api, config={**api.config, "container#9": {"blocking_pre_start": f"prepare --after={WEB}:shop.web:started"}})
    assert selection.sort_into_waves([WEB, API], replace(cluster, objects={**cluster.objects, API: circle})) == [[API, WEB]]
