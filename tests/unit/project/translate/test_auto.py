"""`--replicate auto`, and the ways that it chooses."""

import re
from collections import Counter
from pathlib import Path

import pytest

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.folders import list_delayed_folders, way_of, without_folder
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import (  # noqa: F401
    bind,
    cluster_with,
    cluster_with_delay,
    convert_resolved,
    importer,
    make_files,
    project,
    written,
)
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")


def convert_image(image, cluster=None, way="auto", **choices):
    return convert_resolved({"web": {"image": image, "volumes": [bind("data")]}}, cluster, replicate=(way,), **choices)


@pytest.mark.parametrize(
    ("image", "files", "words"),
    [
        ("mariadb:11", {}, "snapshots, because web is a database server"),
        ("own:1", {}, "snapshots, because it is not known how web writes its files"),
        ("nextcloud:30", {}, "copies, because its programs write only plain files and SQLite"),
        ("nextcloud:30", {"data/a/data.mdb": ""}, "snapshots, because web has files of LMDB"),
        ("nextcloud:30", {"data/ibdata1": ""}, "snapshots, because web is a database server"),
    ],
)
@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_auto_chooses_a_mirror_or_with_the_label_a_safe_way_and_says_why(image, files, words, agent):
    """The service's config has that way."""
    make_files(files)
    assert way_of(convert_image(image, agent=agent).services[0].config) == "mirror"
    result = convert_image(image, cluster_with_delay(), agent=agent)
    assert list(result.places()) == [f"shop/svc/web (web): fails over, with its files by {words}"]
    assert way_of(result.services[0].config) == words.partition(",")[0]


def test_auto_keeps_the_way_of_a_deployed_service_and_another_way_is_refused():
    """Its current data is there."""
    cluster = cluster_with(convert_image("own:1", way="copies"))
    refuse_deploy(result := convert_image("own:1", cluster), cluster)
    assert way_of(result.services[0].config) == "copies"
    with pytest.raises(UnsafePlan, match="by copies, and would be left behind"):
        refuse_deploy(convert_image("own:1", cluster, "snapshots"), cluster)


@pytest.mark.parametrize(("old", "new"), [("copies", "mirror"), ("snapshots", "mirror"), ("mirror", "copies"), ("mirror", "snapshots")])
def test_a_deployed_service_changes_to_or_from_a_mirror(old, new):
    """Until it is one, the status names the command."""
    cluster = cluster_with(convert_image("own:1", way=old))
    refuse_deploy(result := convert_image("own:1", cluster, new), cluster)
    assert way_of(result.services[0].config) == new
    advice = (
        "shop/svc/web: a power cut loses the last seconds of writes; to lose none, run in the directory of shop: osvc-ha import compose"
    )
    assert list_delayed_folders(cluster) == ([] if old == "mirror" else [f"{advice} --replicate mirror --yes"])


def test_each_node_gets_two_thirds_of_thirty_mirrors():
    """A mirror is on the first two nodes of its service, if they are as near as the third."""
    services = {f"web{number}": {"volumes": [bind(f"data{number}")]} for number in range(30)}
    cluster = cluster_with(convert_resolved(services, cluster_with(), replicate=("auto",)))
    pairs = [tuple(dict.fromkeys(service.scope))[:2] for service in cluster.objects.values() if way_of(service.config) == "mirror"]
    assert Counter(node for pair in pairs for node in pair) == {"n1": 20, "n2": 20, "n3": 20}


def test_an_import_without_replication_prints_the_command_that_lets_everything_move(run):
    """A database and the uploads of its application are in one folder. A device pins its service anyway."""
    services = {
        "db": {"image": "mariadb", "volumes": ["./db:/var/lib/mysql"]},
        "blog": {"depends_on": ["db"], "volumes": ["./uploads:/uploads"]},
        "camera": {"devices": ["/dev/null"], "volumes": ["./films:/films"]},
    }
    (advice,) = re.findall(
        "to let shop/svc/blog move, run `osvc-ha import compose (.*)`", run(services, "--together=blog,db", "--replicate=no").out
    )
    assert "to let" not in run(services, *advice.split()).out
    folders = re.findall("source=(/var/lib/osvc_ha[^,]+)", written()["opensvc/svc/blog.conf"])
    assert folders == [f"/var/lib/osvc_ha/folders/shop.blog/data/{name}" for name in ("db", "uploads")]


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_a_service_with_a_plain_folder_again_is_not_led_back_to_the_original(agent):
    """It stays on its node, without the folder's resources and values."""
    result = convert_image("own:1", agent=agent)
    plain = without_folder(result.services[0].config, template_of("folder-snapshots", Host(), agent), "n2")
    assert plain["env"]["nodes"] == "n2" and not re.search("hafolder|resource folder|max_age", str(plain))
    assert all(name in plain["env"] for name in re.findall(r"\{env\.(\w+)\}", str(plain)))
    cluster = cluster_with(result._replace(services=[result.services[0]._replace(config=plain)]))
    for way in ("auto", "no"):
        with pytest.raises(UnsafePlan, match=r"plain folder /var/lib/osvc_ha/folders/shop\.web/data on n2"):
            refuse_deploy(convert_image("own:1", cluster, way), cluster)
