"""`osvc-ha import compose` on files as people save them, with the real Compose and no agent."""

import configparser
import json
import shlex
import subprocess
from pathlib import Path

import pytest

from osvc_ha.admin.audit.findings import make_report
from osvc_ha.admin.audit.forecast import Forecast
from osvc_ha.admin.audit.knowledge import from_configs
from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.doctor.unused import find_unused_values
from osvc_ha.admin.operations.folders import with_copy
from osvc_ha.cluster.config_text import joined, text_of
from osvc_ha.cluster.networks import NEEDS
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.project.translate.resource import mounts_any
from osvc_ha.project.translate.services import refuse_deploy
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import NODES, WEB, cluster_with, convert, importer, project, written  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE, STACK, odd_texts

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")


@pytest.mark.parametrize(
    "text",
    [
        "---\nweb:\n  image: shop:1\n  environment: [COLOR=blue]\n  net: bridge\n",
        f"version: '2'\n{WEB}",
        "x-a: &a {image: 'shop:1'}\nservices: {web: {<<: *a, environment: {COLOR: blue}}}",
        WEB.replace("\n", "\r\n"),
        f"\ufeff{WEB}",
    ],
)
def test_every_spelling_gives_the_same_service(run, text):
    """Versions 1 and 2, anchors, CRLF and a BOM."""
    assert run(text, "--to=other").code == run(WEB).code == 0
    assert Path("other/svc/web.conf").read_text() == Path("opensvc/svc/web.conf").read_text()


def test_a_harmless_variable_of_several_lines_is_an_argument(run):
    """Agent 3 refuses to start a container with a line break in a secret."""
    assert run({"web": {"environment": {"GREETING": "two\nlines"}}}).code == 0
    config = Path("opensvc/svc/web.conf").read_text()
    assert "--env=GREETING=two" in config and "secrets_environment" not in config


@pytest.mark.parametrize(
    ("text", "option", "words"),
    [
        (WEB.replace("blue", "$SHADE"), "", "SHADE not set; add each to .env"),
        ("", "", "has no services"),
        ("services:\n\tweb: 1", "", "line 2"),
        ({"web": {"imagee": "x"}}, "", "imagee"),
        ({"web": {"command": ["a", ""]}}, "", "web.command: has an empty argument"),
        ({"web": {"labels": {"a": "\r"}}}, "", "web.labels.a: has"),
        ({"web": {"environment": {"API_TOKEN": "a\nb"}}}, "", "web.environment.API_TOKEN: has a line break"),
        (f"{WEB}    secrets: [key]\nsecrets: {{key: {{file: lost}}}}", "", "secrets.key"),
        (WEB, "--keep=db", "db: the project has no such service"),
        (WEB, "--replicate=drbd", "drbd:SIZE"),
        (WEB, "--namespace=My_Shop", "write my-shop"),
        (WEB, "other.yml", "no such file"),
        ({"db": {"image": "mariadb", "volumes": ["./db:/var/lib/mysql"]}}, "--replicate=db=copies", "would damage"),
    ],
)
def test_a_mistake_is_named_and_nothing_is_written(run, text, option, words):
    """The exit code is that of wrong input."""
    done = run(text, *option.split())
    assert (done.code, written()) == (2, {}) and words in done.err


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"volumes": ["/:/host:ro"]}, "stays on n1, because web mounts /;"),
        ({"volumes": ["/etc:/host"]}, "stays on n1, because web mounts /etc"),
        ({"volumes": ["/var/run/docker.sock:/s"]}, "because web mounts /var/run/docker.sock"),
        ({"volumes": ["/etc/localtime:/etc/localtime"]}, "(web): fails over\n"),
        ({"devices": ["/dev/null"]}, "because web uses a device"),
        ({"image": "mariadb:11", "volumes": ["./db:/var/lib/mysql"]}, "`--replicate web=mirror` lets it move"),
        ({"image": "mariadb:11"}, "is a store without a volume"),
        ({"ports": ["192.0.2.1:53:53/udp"]}, "because web publishes 53/udp as a range or on one address"),
        ({"ports": ["127.0.0.1:53:53/udp"]}, "web.ports.0.host_ip: it gets no listener"),
        ({"build": "."}, "changed services.web.build: `docker compose build` makes"),
        ({"deploy": {"update_config": {"order": "start-first"}}}, "changed services.web.deploy.update_config.order: with a writable"),
        ({"deploy": {"update_config": {"delay": "5s"}}}, "refused services.web.deploy.update_config.delay"),
    ],
)
def test_the_report_says_what_cannot_move_or_has_changed(run, fields, words):
    """Also when the user asks for copies of everything."""
    assert run({"web": fields}, "--replicate=copies", "--everywhere=no", "--movable=no").code == 0
    assert words in written()["opensvc/report.txt"] and "osvc.l4" not in written()["opensvc/svc/web.conf"]


def test_containers_that_share_a_folder_stay_together_under_allowed_names():
    """A path or a domain with the same word is no need."""
    services = {
        "My_App": {"environment": {"API": "http://api:80/cfg", "SITE": "cfg.example.com"}},
        "api": {"volumes": ["./files:/files"], "depends_on": {"setup": {"condition": "service_completed_successfully"}}},
        "thumbs": {"volumes": ["./files/small:/small:ro"]},
        **{name: {} for name in ("setup", "cfg", "9", "my-app")},
    }
    groups = {service.group.name: service for service in convert(services, together=("9,cfg",)).services}
    (mangled,) = groups.keys() - {"app-9", "my-app", "api", "setup"}
    assert groups[mangled].config["env"][NEEDS] == "api"
    assert [container.name for container in groups["api"].group.containers] == ["thumbs", "api"]
    assert groups["setup"].config["container#1setup"]["detach"] == "false"
    assert len(groups["app-9"].group.containers) == 2


def test_no_secret_reaches_the_folder_or_the_output(run):
    """The deployed config and the sec object have each of them."""
    Path(".env").write_text("INNOCENT=hush-one\nAPI_TOKEN=hush-two\n")
    Path("settings.ini").write_text("hush-three\n")
    fields = {
        "environment": {"A": "$INNOCENT", "SMTP_PASS": "hush-four", "B": "amqp://me:hush-five@mq", "DOCKER_HOST": "ssh://$INNOCENT"},
        "command": ["serve", "with $API_TOKEN", "--password", "hush-six"],
        "healthcheck": {"test": "redis-cli -a hush-seven ping"},
        "labels": {"traefik.http.middlewares.a.basicauth.users": "me:hush-eight"},
        "volumes": ["./settings.ini:/settings.ini:ro"],
    }
    done, [service] = run({"web": fields}, "--format=json"), convert({"web": fields}).services
    assert done.code == 0 and "hush" not in f"{done}{written()}" and f"{service.config}{service.objects}".count("hush") == 9


def test_a_second_run_remembers_its_options_and_shows_the_difference(run):
    """A file that a person has changed is not overwritten."""
    run(STACK, "--replicate=copies")
    first, changed = written(), STACK.replace("8081", "8082")
    assert run(STACK, "--format=json").json["difference"] == [] and "--restart" not in str(first)
    assert "+osvc.l4.port8082.port = 8082" in run(changed, "--dry-run").out and written() == first
    Path("opensvc/svc/notes.conf").write_text("mine")
    assert "changed by hand" in run(changed).err and written() == {**first, "opensvc/svc/notes.conf": "mine"}


def test_the_json_of_compose_is_accepted_and_each_of_its_keys_is_accounted_for(run):
    """Other JSON is refused."""
    places, resolved = run(STACK, "--format=json").json["services"], subprocess.check_output([COMPOSE, "config", "--format=json"])
    Path("stack.json").write_bytes(resolved)
    found = run("", "stack.json", "--format=json").json
    keys = {("services", name, key) for name, fields in json.loads(resolved)["services"].items() for key in fields if fields[key]}
    assert found["services"] == places and keys <= {tuple(entry["key"].split(".")[:3]) for entry in found["keys"]}
    Path("stack.json").write_text('{"name": "a", "services": {"web": {"ports": ["80:80"]}}}')
    assert "is not what `docker compose config" in run("").err


def test_each_container_waits_for_its_own_dependencies_also_in_a_provision():
    """Agent 2.1 would fill in a reference with the first container's trigger."""
    [config] = (service.config for service in convert(STACK).services if service.group.name == "web")
    for trigger in ("blocking_pre_start", "blocking_pre_provision"):
        assert ["--healthy=shop.web" in config[rid][trigger] for rid in ("container#1web", "container#2worker")] == [False, True]


def test_two_services_share_a_middleware():
    """Each has a copy, because Traefik knows it only on the node of its container."""
    chain = {"traefik.http.middlewares.all.chain.middlewares": "zip", "traefik.http.middlewares.zip.compress": "true"}
    labels = {"admin": {"traefik.http.routers.admin.middlewares": "all@docker"}, "web": chain}
    admin, _ = convert({name: {"labels": own} for name, own in labels.items()}).services
    assert "zip.compress=true" in admin.config["container#1admin"]["run_args"]


@pytest.mark.parametrize("change", [{"replicate": ("no",)}, {"replicate": ("drbd:1G",)}, {"keep": ("db",)}, {"together": ("notes,web",)}])
def test_a_deploy_never_leads_back_to_older_data(change):
    """Without a change, the same configs come again."""
    first = convert(STACK, replicate=("copies",))
    cluster = cluster_with(first)
    refuse_deploy(again := convert(STACK, cluster, replicate=("copies",)), cluster)
    assert again.files() == first.files()
    with pytest.raises(UnsafePlan, match="current data"):
        refuse_deploy(convert(STACK, cluster, **{"replicate": ("copies",), **change}), cluster)


@pytest.mark.parametrize(
    ("way", "behind", "outcome"),
    [("no", (), "stops"), ("copies", ("n2",), "moves"), ("copies", NODES, "loses data"), ("drbd:1G", (), "moves")],
)
def test_the_audit_knows_a_replicated_folder(way, behind, outcome):
    """A named volume too."""
    cluster = cluster_with(convert(STACK, replicate=(way,)))
    report = make_report(Forecast(cluster, from_configs(cluster)._replace(behind={"shop/svc/notes": behind})))
    assert report.effects["shop/svc/notes"]["n1"].outcome == outcome


def test_only_the_whole_path_of_a_folder_is_replaced():
    """A config without it is refused."""
    service, folder = {"container#1": {"volume_mounts": "/srv/a:/srv/a /srv/a/b:/b /srv/ab:/c"}}, template_of("folder-copies", Host())
    assert with_copy(service, folder, "/srv/a", "/new")["container#1"]["volume_mounts"] == "/new:/srv/a /new/b:/b /srv/ab:/c"
    with pytest.raises(ConfigError, match="does not name /srv/b"):
        with_copy(service, folder, "/srv/b", "/new")


def test_any_word_outlives_the_parser_of_agent_2():
    """tests/agents/test_compose.py has the real agent."""
    words, parser = odd_texts(2000), configparser.RawConfigParser()
    parser.read_string(text := text_of({"a": {"command": joined(words, "\n    ")}}, "2.1"))
    assert shlex.split(parser["a"]["command"]) == words and not [trap for trap in ("{name}", "$(", " #", " ;", '"""') if trap in text]


def test_a_store_on_drbd_is_not_replaced_from_its_old_volume():
    """Each folder has its own device."""
    first = convert(STACK, replicate=("drbd:1G",), keep=("db",))
    assert [service.config["env"]["minor"] for service in first.services] == ["100", "101", "102"]
    with pytest.raises(UnsafePlan, match="add --keep db"):
        refuse_deploy(convert(STACK, cluster_with(first), replicate=("drbd:1G",)), cluster_with(first))


@pytest.mark.parametrize("folder", ["/srv/data", "/srv/{it's}, a #folder"])
def test_only_a_service_that_mounts_a_folder_is_stopped_for_its_copy(folder):
    """A part of the folder counts, and a folder with a longer name does not."""
    for mounted, counts in ((folder, True), (f"{folder}/part", True), (f"{folder}2", False)):
        [service] = convert({"web": {"volumes": [f"{mounted}:/data"]}}).services
        assert mounts_any(service.config, [folder]) == counts


@pytest.mark.parametrize("way", ["no", "copies", "drbd:1G"])
def test_the_status_finds_no_unused_value_in_an_import(way):
    """The importer reads its own marks."""
    assert find_unused_values(cluster_with(convert(STACK, replicate=(way,)))) == ()
