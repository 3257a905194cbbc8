"""Projects with local networks or with stores from the nodes' packages. tests/agents/test_earlier_imports.py converts real ones."""

from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from osvc_ha.cluster.networks import JOINS
from osvc_ha.cluster.types import Object
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.translate.earlier_imports import refuse_earlier_import, refuse_earlier_version
from osvc_ha.project.translate.project import SPAN, Choices
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, importer, project, written  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

SERVICES = {"web": {"depends_on": {"cache": {"condition": "service_started"}}}, "cache": {"image": "redis"}}


def deploy_locally(services, labels=(), **choices):
    """Return a cluster that has these containers in one service, with a network of its own."""
    cluster = cluster_with(convert_resolved(services, together=(",".join(services),), **choices))
    web = cluster.objects["shop/svc/web"]
    env = {key: value for key, value in web.env.items() if key != JOINS}
    return replace(cluster, objects={web.path: replace(web, config={**web.config, "env": {**env, **dict(labels)}})})


@pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")
@pytest.mark.parametrize("stored", [{}, {"networks": "local", "own_image": ["none"]}], ids=["4db54659", "54c18ec7"])
def test_an_earlier_folder_is_refused_until_its_user_asks(run, stored):
    """Its services may have been removed, with the current data. The refusal changes no file."""
    Path("opensvc").mkdir()
    Path("opensvc/import.yaml").write_text(yaml.safe_dump({"files": ["../compose.yml"], "services": ["web"], **stored}))
    before = written()
    assert "Earlier imports" in run(SERVICES).err
    assert written() == before
    assert "replicated redis" in run(SERVICES, "--networks=span").out
    assert run(SERVICES).code == 0


def test_local_services_are_refused_also_without_their_folder():
    """`--networks span` is the consent, if each store has kept its image."""
    services = deploy_locally({"web": {}}, {"osvc.bind.cache": "cache", "osvc.bind.cache.login": "false"}).objects.values()
    with pytest.raises(UnsafePlan, match="a network for each service"):
        refuse_earlier_import("shop", Choices(), services)
    refuse_earlier_import("shop", Choices(networks=SPAN), services)


def test_no_option_leaves_a_store_from_packages_behind():
    """The store is also refused when the services that have bound it are gone."""
    cluster = deploy_locally({"web": {}}, {"osvc.bind.cache": "cache", "osvc.bind.cache.password": "false"})
    with pytest.raises(UnsafePlan, match="current data in shop/svc/cache"):
        refuse_earlier_import("shop", Choices(networks=SPAN), cluster.objects.values())
    alone = replace(cluster, objects={"shop/svc/cache": Object("shop/svc/cache", ("n1",), {}, config={"env": {}})})
    with pytest.raises(UnsafePlan, match="runs the nodes' packages"):
        refuse_deploy(convert_resolved(SERVICES, alone), alone)


def test_a_conversion_makes_no_store_of_a_container():
    """Local networks have kept more of them, whose data the new store would not get."""
    cluster = deploy_locally(SERVICES, keep=("cache",))
    with pytest.raises(UnsafePlan, match="add --keep cache"):
        refuse_deploy(convert_resolved(SERVICES, cluster), cluster)
    refuse_deploy(convert_resolved(SERVICES, cluster, keep=("cache",)), cluster)


def test_the_containers_of_a_replicated_folder_stay_together_in_a_conversion():
    """They keep their service's name, and the others become services of their own."""
    services = {"web": {}, "db": {"volumes": [bind("db")]}, "helper": {}}
    cluster = deploy_locally(services, replicate=("auto",))
    result = convert_resolved(services, cluster, replicate=("auto",), services=("web",))
    refuse_deploy(result, cluster)
    assert [(group.name, len(group.containers)) for group in result.groups] == [("web", 2), ("helper", 1)]


def test_no_rollback_crosses_a_conversion():
    """One within either shape is allowed."""
    old = deploy_locally({"web": {}}).objects["shop/svc/web"]
    new = cluster_with(convert_resolved({"web": {}})).objects["shop/svc/web"]
    for service in (old, new):
        refuse_earlier_version(service, service.config)
    with pytest.raises(UnsafePlan, match="had a network of its own"):
        refuse_earlier_version(new, old.config)
