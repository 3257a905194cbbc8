"""What an import makes of the files that a project mounts: databases, links and edits."""

import os
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from osvc_ha.agents.orders import Orders
from osvc_ha.cli.import_folder import choose_way, one_folder
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.apply import edits, output, reading
from osvc_ha.project.plan.revision import Service
from osvc_ha.project.translate import groups
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, importer, make_files, project  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")


def convert_mount(source, cluster=None, way="copies", **fields):
    return convert_resolved({"web": {"volumes": [bind(source)], **fields}}, cluster, replicate=(way,))


def read_report(result):
    return result.files()["report.txt"]


@pytest.mark.parametrize("name", ["pg/16/main/PG_VERSION", "ibdata1", "a/WiredTiger.wt", "a/master.mdf", "data.ms/VERSION", "_dbs.couch"])
def test_the_files_of_a_server_need_a_mirror_whatever_its_image(name):
    """An embedded database beside them does not hide them."""
    make_files({f"data/{name}": "", "data/data.mdb": ""})
    assert "stays on n1, because web is a store in one container; `--replicate web=mirror`" in read_report(convert_mount("data"))


def test_a_server_is_found_in_a_volume_and_before_its_first_start(run, monkeypatch):
    """The second one has no files yet."""
    monkeypatch.setattr(reading, "VOLUMES", "volumes")
    make_files({"volumes/shop_pg/_data/PG_VERSION": ""})
    text = "services: {a: {image: own, volumes: ['pg:/a']}, b: {image: qdrant/qdrant, volumes: ['./b:/b']}}\nvolumes: {pg: }"
    assert run(text, "--replicate=copies").out.count("is a store in one container") == 2


def test_copies_go_on_with_a_warning_where_they_are_deployed_or_asked_for_by_name():
    """The deployed copy has the current data."""
    cluster = cluster_with(convert_mount("data"))
    make_files({"data/PG_VERSION": ""})
    for result in (convert_mount("data", cluster), convert_mount("data", way="web=copies")):
        refuse_deploy(result, cluster)
        assert "by copies" in read_report(result) and "has files of PostgreSQL, which copies may leave damaged" in read_report(result)


def test_an_embedded_database_gets_a_warning_and_a_link_is_not_followed():
    """Gitea has such a queue."""
    make_files({"data/queue\x1b/CURRENT": "", "data/queue\x1b/MANIFEST-000002": "", "other/PG_VERSION": ""})
    Path("data/link").symlink_to("../other")
    report = read_report(convert_mount("data"))
    assert "fails over, with its files by copies" in report and "queue\\x1b has files of LevelDB" in report


def test_a_new_warning_is_no_change_of_the_project():
    """The application goes on writing between --deploy and `import data`."""
    output.write(first := convert_mount("data"), first.choices, Path("opensvc"), False, Host())
    make_files({"data/data.mdb": ""})
    assert not output.has_changed(convert_mount("data"), Path("opensvc"), Host())
    assert output.has_changed(convert_mount("data", image="shop:2"), Path("opensvc"), Host())


@pytest.mark.parametrize("names", [["PG_VERSION"], ["CURRENT", "MANIFEST-000002"]], ids=["a server", "LevelDB"])
def test_import_folder_copies_no_database_unless_it_is_told_to(names):
    """Also not into a service that has copies already."""
    make_files({f"data/{name}": "" for name in names})
    source = os.path.realpath("data")
    default = next(option.default for option in one_folder.params if option.name == "way")
    assert choose_way(default, {}, source) == ("mirror", [])
    assert choose_way(default, {}, source, may_delay=True) == ("snapshots", [])
    with pytest.raises(ConfigError, match="accept that with --replicate copies"):
        choose_way(default, {"fs#0folder": {}}, source)
    way, (warning,) = choose_way("copies", {}, source)
    assert way == "copies" and "may leave damaged" in warning


@pytest.mark.parametrize("way", ["no", "copies", "drbd:1G"])
def test_a_single_sqlite_file_with_a_log_is_not_deployed(way):
    """Its folder is. A rollback journal has no commits, and only gets a line in the report."""
    Path("data").mkdir()
    for mode in ("wal", "delete"):
        with closing(sqlite3.connect(f"data/{mode}")) as database:
            database.executescript(f"PRAGMA journal_mode = {mode}; CREATE TABLE notes (text)")
        assert "refused services.web.volumes.0.data: web mounts the SQLite" in read_report(convert_mount(f"data/{mode}", way=way))
    with pytest.raises(UnsafePlan, match="move the file into a folder"):
        refuse_deploy(convert_mount("data/wal", way=way), cluster_with())
    for source in ("data", "data/delete"):
        refuse_deploy(convert_mount(source, way=way), cluster_with())


def test_a_link_that_a_container_may_have_made_does_not_lead_out_of_its_folder():
    """The user's own link may lead anywhere, but not through such a one."""
    make_files({"data/file": "", "private/file": ""})
    for link, target in {"data/out": "../private", "data/in": "file", "own": "private", "through": "data/out", "loop": "loop"}.items():
        Path(link).symlink_to(target)
    for source in ("data/in", "own/file"):
        convert_resolved({"web": {"volumes": [bind("data"), bind(source, "/a", read_only=True)]}})
    for source in ("data/out", "data/out/file", "through/file", "loop"):
        with pytest.raises(ConfigError, match=r"a container may have made it|circle"):
            convert_resolved({"web": {"volumes": [bind("data"), bind(source, "/a", read_only=True)]}})


def test_a_mount_inside_of_a_replicated_folder_is_checked_before_each_start():
    """Another container may have replaced it by a link."""
    sources = {"a": "data", "b": "data", "c": "data/part"}
    services = {name: {"restart": "always", "volumes": [bind(source)]} for name, source in sources.items()}
    config = convert_resolved(services, replicate=("copies",)).configs["shop/svc/a"]
    assert ["blocking_pre_start" in config[f"container#{name}"] for name in ("2b", "3c")] == [False, True]


def test_the_next_import_names_each_edited_mount(run):
    """It says how the edit takes effect."""
    edited = ("a.conf", "b.conf", "c/in/c.conf", "d/d.conf")
    make_files(dict.fromkeys((*edited, "e.conf"), "one\n"))
    services = {"web": {"volumes": ["./a.conf:/a:ro", "./b.conf:/b", "./c:/c:ro", "./d:/d", "./e.conf:/e"]}}
    assert "has changed" not in run(services, "--replicate=copies").out
    for name in edited:
        os.utime(name, (0, Path("opensvc/.written").stat().st_mtime + 1))
    found = re.findall(r"/(\w)[.\w]* has changed since the last import; (?:`osvc-ha )?(\w+)", run(services).out)
    assert found == [("a", "update"), ("b", "update"), ("c", "update"), ("d", "once")]


class LocalOrders(Orders):
    """Runs programs on this machine, which has no agent."""

    def __init__(self, cluster):
        self.read = lambda: cluster
        self.said, self.values = [], {}
        self.local, self.host, self.seconds, self.say = "n1", Host(), 60, self.said.append

    def set_values(self, path, values):
        self.values.update(values)


@pytest.mark.parametrize(
    ("original", "copy", "after", "is_refused"),
    [("edit", "first", "edit", False), ("edit", "own", "own", True), ("first", "own", "own", False)],
)
def test_an_update_carries_the_edit_of_a_writable_file_or_refuses(monkeypatch, original, copy, after, is_refused):
    """What the application has written stays. An edit also restarts the service, and leaves no checksum in the folder for git."""
    monkeypatch.setattr(edits, "data_of", lambda path: str(Path("replicated").absolute()))
    make_files({"site.conf": "first"})
    first = convert_mount("site.conf")
    orders = LocalOrders(cluster_with(first))
    make_files({"site.conf": original, "replicated/site.conf": copy})
    second = convert_mount("site.conf", orders.read())
    service = Service(second.configs["shop/svc/web"], originals={"site.conf": original})
    assert bool(list(edits.find_conflicts("shop/svc/web", service, orders))) == is_refused
    edits.carry_edits("shop/svc/web", service, orders)
    assert Path("replicated/site.conf").read_text() == after
    before, now = (result.configs["shop/svc/web"]["env"] for result in (first, second))
    assert (before["compose_digest"] != now["compose_digest"]) == (original == "edit") and first.files() == second.files()
    assert orders.values.items() <= now.items()


@pytest.mark.parametrize(("copy", "since", "is_refused"), [("old", 0, True), ("edit", 0, False), ("old", 2**40, False)])
def test_an_update_refuses_an_edit_that_no_container_would_see(monkeypatch, copy, since, is_refused):
    """It is in the original of a replicated folder. The refusal ends when the copy has it too."""
    monkeypatch.setattr(groups, "data_of", lambda path: str(Path("replicated").absolute()))
    make_files({"conf/Caddyfile": "edit", "replicated/conf/Caddyfile": copy})
    result = convert_mount("conf")
    found = list(edits.find_lost_edits(result, ["shop/svc/web:conf"], since, LocalOrders(cluster_with(result))))
    assert ["conf/Caddyfile was edited" in line and ":ro" in line for line in found] == ([True] if is_refused else [])
