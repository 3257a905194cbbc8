"""Which imported containers a failover leaves out, and what a schedule makes of one."""

from dataclasses import replace

import pytest

from osvc_ha.admin.operations.dependencies import Dependency, await_container
from osvc_ha.cluster.containers import list_images
from osvc_ha.cluster.one_shots import RESTING, list_finished, list_unfinished, read_schedules
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from tests.support.sites.compose_project import cluster_with, convert_resolved, project  # noqa: F401

ALWAYS = {"restart": "always"}
NIGHTLY = {"labels": {"osvc.schedule": "30 3 * * *"}}


def after(name, condition="service_completed_successfully"):
    return {**ALWAYS, "depends_on": {name: {"condition": condition}}}


def find_service(services, name, **choices):
    return cluster_with(convert_resolved(services, **choices)).object(f"shop/svc/{name}")


def change_section(service, rid, keys):
    return replace(service, config={**service.config, rid: keys})


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_only_a_job_can_be_finished(agent):
    """A server, a job of every node, and one in the network of another container run at each start."""
    services = {
        "job": {},
        "setup": {"restart": "on-failure"},
        "web": after("setup"),
        "server": {"expose": ["80"]},
        "each": {},
        "rules": {"network_mode": "service:server", "networks": {}},
        "nightly": NIGHTLY,
    }
    cluster = cluster_with(convert_resolved(services, everywhere=("each",), agent=agent))
    each = replace(cluster.object("shop/svc/each"), topology="flex")
    found = {name for service in {**cluster.objects, each.path: each}.values() for name in list_unfinished(service).values()}
    assert found == {"shop.job", "shop.setup"}


def test_the_container_after_a_job_prepares_its_own_start():
    """It does not in an earlier import, so that job has to run again."""
    service = find_service({"setup": {}, "web": after("setup")}, "web", together=("web,setup",))
    assert list_unfinished(service) == {"container#1setup": "shop.setup"}
    earlier = {key: value for key, value in service.config["container#2web"].items() if not key.startswith("blocking")}
    assert list_unfinished(change_section(service, "container#2web", earlier)) == {}


def test_nobody_waits_for_a_finished_job_whose_nodes_are_lost():
    """An unfinished one is named as lacking."""
    cluster = cluster_with(convert_resolved({"setup": {}, "web": after("setup")}))
    lost = replace(cluster.object("shop/svc/setup"), scope=())
    finished = change_section(lost, "container#1setup", {**lost.config["container#1setup"], "tags": RESTING})
    assert list_finished(finished) == ["container#1setup"]

    def wait(service):
        dependency = Dependency(service.path, "shop.setup", "completed")
        return await_container(dependency, 600, lambda: replace(cluster, objects={service.path: service}), Host())

    assert (wait(lost), wait(finished)) == ("shop.setup of shop/svc/setup cannot run now", "")


def test_a_scheduled_job_is_never_finished():
    """So a restart does not run it."""
    service = find_service({"nightly": NIGHTLY}, "nightly")
    assert read_schedules(service) == {"container#1nightly": "30 3 * * *"}
    assert list_finished(service) == []


@pytest.mark.parametrize(
    ("services", "choices", "said"),
    [
        ({"job": {"labels": {"osvc.schedule": "daily"}}}, {}, '"daily" is no schedule; write minute'),
        ({"job": {"labels": {"osvc.schedule": ""}}}, {}, '"" is no schedule'),
        ({"job": {**NIGHTLY, **ALWAYS}}, {}, "has `restart: always`; write"),
        ({"job": NIGHTLY}, {"everywhere": ("job",)}, "runs on one node"),
        ({"job": NIGHTLY, "web": after("job")}, {}, "web needs this job at its start"),
    ],
)
def test_a_schedule_that_cannot_work_is_refused(services, choices, said):
    """The error names the label."""
    with pytest.raises(ConfigError, match=f"services.job.labels.osvc.schedule: .*{said}"):
        convert_resolved(services, **choices)


def test_each_node_needs_a_mounted_image():
    """The import and the image keeper both know it."""
    mount = {"type": "image", "source": "assets:2", "target": "/assets", "image": {"subpath": "www"}}
    result = convert_resolved({"web": {"volumes": [mount]}})
    service = cluster_with(result).object("shop/svc/web")
    assert "--mount=type=image,source=assets:2,target=/assets,image-subpath=www" in service.config["container#1web"]["run_args"].split()
    assert result.groups[0].containers[0].images == list(list_images(service, "n2")) == ["shop:1", "assets:2"]
