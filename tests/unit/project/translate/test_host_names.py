"""A container's host name outlasts the import, an update, an upgrade of osvc_ha, a restore and `leave`."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from osvc_ha.cluster.host_names import add_host_names
from osvc_ha.cluster.overlap import spell_twin
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import ContainerDetails
from osvc_ha.project.apply.host_names import add_host_names_file, install_host_names_file
from osvc_ha.project.plan.record import Place, Record
from osvc_ha.project.translate.host_names import choose_host_names
from osvc_ha.systems.application.client.host_names import keep_host_names
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, project, save  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

FIRST, LATER = "0123456789ab", "ba9876543210"
QUEUE = "shop/svc/queue"


def convert(services, cluster=None):
    return convert_resolved(services, cluster, replicate=("auto",), everywhere=("auto",))


def deploy(services, host_name=None, cluster=None):
    """The cluster after a deploy. host_name: of each container of Compose."""
    result = convert(services, cluster)
    old = dict.fromkeys(services, host_name) if host_name else {}
    names = choose_host_names(result, cluster.objects.values() if cluster else (), old)
    after = cluster_with(result)
    return replace(after, objects={path: replace(one, config=add_host_names(one.config, names)) for path, one in after.objects.items()})


def read_keys(cluster, name="queue"):
    return next(keys for one in cluster.objects.values() for keys in one.config.values() if keys.get("name") == f"shop.{name}")


def test_the_name_of_the_running_container_stays_through_updates():
    """Compose's container may have been made anew since the import."""
    imported = deploy({"queue": {}}, FIRST)
    assert read_keys(imported)["hostname"] == FIRST
    assert read_keys(deploy({"queue": {"image": "shop:2"}}, LATER, imported))["hostname"] == FIRST
    assert read_keys(deploy({"queue": {"hostname": "rabbit"}}, LATER, imported))["hostname"] == "rabbit"


def test_a_new_container_gets_a_name_and_a_shared_namespace_none():
    """Docker refuses a host name there. A container on every node has one for each node."""
    services = {"queue": {}, "side": {"network_mode": "service:queue"}, "own": {"uts": "host"}, "spy": {"image": "netdata/netdata:2"}}
    cluster = deploy(services)
    assert [bool(read_keys(cluster, name).get("hostname")) for name in services] == [True, False, False, True]
    assert "{nodename}" in read_keys(cluster, "spy")["hostname"]


def test_a_twin_does_not_share_the_identity_of_the_old_container():
    """A name from the Compose file is the user's choice."""
    assert spell_twin({"image": "shop:2", "hostname": FIRST}, {})[0] == []
    assert spell_twin({"image": "shop:2", "hostname": "web"}, {})[0] == ["--hostname=web"]


def test_a_service_of_an_earlier_import_keeps_the_name_that_it_has_now():
    """Without that name it does not return to the stale data under Compose's."""
    earlier = cluster_with(convert({"queue": {}}))
    assert read_keys(deploy({"queue": {}}, FIRST, earlier))["hostname"] != FIRST
    orders = []
    host = SimpleNamespace(run=lambda argv, *_: orders.append(argv) or SimpleNamespace(code=0, out=""))
    for cluster in (earlier, deploy({"queue": {}}, FIRST)):
        assert keep_host_names(QUEUE, {"shop.queue": ContainerDetails("1", "shop.queue", host_name=LATER)}, cluster, host)
    assert orders == [["om", QUEUE, "config", "update", "--set", f"container#1queue.hostname={LATER}"]]


@pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")
def test_a_plain_compose_up_keeps_the_name_of_a_container_with_data():
    """A name of digits alone stays a text."""
    cluster = deploy({"queue": {"volumes": [bind("data")]}, "web": {}}, "012345678901")
    save({"queue": {}, "web": {}})
    here = str(Path.cwd())
    place = Place(f"{here}/data", "queue", "/data", QUEUE, "")
    record = Record("shop", "n1", here, f"{here}/opensvc", [f"{here}/compose.yml"], [], {}, ["queue", "web"], [place], [])
    assert install_host_names_file(add_host_names_file("shop", record, cluster), Host())
    services = json.loads(subprocess.check_output([COMPOSE, "config", "--format=json"]))["services"]
    assert {name: fields.get("hostname") for name, fields in services.items()} == {"queue": "012345678901", "web": None}
