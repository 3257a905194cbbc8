"""Where the services of an import begin, and where they go when their node is lost."""

from collections import Counter
from dataclasses import replace

import pytest

from osvc_ha.cluster.fencing import STOP_WITHOUT_AGENT
from tests.support.sites.compose_project import NODES, bind, cluster_with, convert_resolved, project  # noqa: F401

TWELVE = {f"web{number}": {"restart": "always"} for number in range(12)}


def orders_of(result):
    written = {service.group.name: service.config["env"]["nodes"] for service in result.services}
    return {name: tuple(dict.fromkeys(nodes.replace("{clusternodes}", " ".join(NODES)).split())) for name, nodes in written.items()}


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_each_node_gets_a_third_and_each_survivor_half_of_that(agent):
    """Every service may still run on every node."""
    orders = orders_of(convert_resolved(TWELVE, agent=agent)).values()
    assert set(Counter(order[:2] for order in orders).values()) == {2}
    assert all(sorted(order) == sorted(NODES) for order in orders)


def test_a_service_with_a_mount_of_this_node_begins_here():
    """The other nodes may lack what it mounts. They still share its failovers."""
    mounted = {name: {**fields, "volumes": [bind("/srv/fonts", read_only=True)]} for name, fields in TWELVE.items()}
    result = convert_resolved(mounted, movable=tuple(mounted))
    assert Counter(order[:2] for order in orders_of(result).values()) == {
        ("n1", "n2"): 6,
        ("n1", "n3"): 6,
    }


def test_a_second_import_moves_no_service():
    """A changed order would restart it."""
    first = convert_resolved(TWELVE)
    cluster = cluster_with(first)
    scoped = {path: replace(service, scope=NODES) for path, service in cluster.objects.items()}
    again = orders_of(convert_resolved({"added": {"restart": "always"}, **TWELVE}, replace(cluster, objects=scoped)))
    assert again.pop("added")[0] != "n1" and again == orders_of(first)


def test_the_services_of_an_import_that_was_taken_back_count():
    """They have no container, and keep their order."""
    cluster = cluster_with(convert_resolved({name: TWELVE[name] for name in ("web0", "web1")}))
    waiting = {}
    for path, scope in {"shop/svc/web0": NODES, "shop/svc/web1": ("n2", "n1", "n3")}.items():
        service = cluster.objects[path]
        waiting[path] = replace(service, scope=scope, instances={}, config={"env": service.env})
    orders = orders_of(convert_resolved(TWELVE, replace(cluster, objects=waiting)))
    assert Counter(order[0] for order in orders.values()) == dict.fromkeys(NODES, 4)


@pytest.mark.parametrize("label", [{}, {STOP_WITHOUT_AGENT: "true"}, {STOP_WITHOUT_AGENT: "false"}])
def test_a_service_of_an_earlier_version_gets_no_new_default(label):
    """The doctor or a person may have added the label since. The digest stays, so the import restarts nothing."""
    web = {"web": {"restart": "always"}}

    def import_again(result, schedule, label):
        (service,) = result.services
        env = {key: value for key, value in service.config["env"].items() if key != STOP_WITHOUT_AGENT}
        config = {**service.config, "DEFAULT": {**service.config["DEFAULT"], "status_schedule": schedule}, "env": {**env, **label}}
        return convert_resolved(web, cluster_with(result._replace(services=[service._replace(config=config)])))

    new = convert_resolved(web)
    old = import_again(new, "@1m", {})
    was, now = old.services[0].config, import_again(old, "@1m", label).services[0].config
    assert new.services[0].config["env"][STOP_WITHOUT_AGENT] == "true" and STOP_WITHOUT_AGENT not in was["env"]
    assert now == {**was, "env": {**was["env"], **label}} and now["DEFAULT"]["status_schedule"] == "@1m"
