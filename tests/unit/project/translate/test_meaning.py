"""An import keeps what a project means under Compose, and its report can be followed."""

import re
from pathlib import Path

import pytest

from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import convert, convert_resolved, importer, make_files, project, written  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")

PORT = {"published": "80", "target": 80, "protocol": "tcp"}


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_only_a_container_that_compose_always_restarts_has_to_keep_running(agent):
    """The label has the number of restarts after a failure."""
    policies = {
        "job": ({}, "0"),
        "server": ({"ports": ["80:80"]}, "unlimited"),
        "never": ({"restart": "no", "ports": ["81:80"]}, "0"),
        "failure": ({"restart": "on-failure"}, "unlimited"),
        "ten": ({"restart": "on-failure:10"}, "10"),
        "none": ({"restart": "always", "deploy": {"restart_policy": {"condition": "none"}}}, "0"),
        "three": ({"deploy": {"restart_policy": {"condition": "on-failure", "max_attempts": 3}}}, "3"),
        "any": ({"deploy": {"restart_policy": {"condition": "any"}}}, None),
        "lasting": ({"restart": "unless-stopped"}, None),
    }
    result = convert({name: fields for name, (fields, _) in policies.items()}, agent=agent)
    for name, (_, restarts) in policies.items():
        config = result.configs[f"shop/svc/{name}"]
        assert config["env"].get(f"osvc.on_failure.1{name}") == restarts
        assert config[f"container#1{name}"].keys() & {"optional", "restart"} == {"optional" if restarts else "restart"}
    assert "services.job.restart: it may end, and nothing restarts it" in result.files()["report.txt"]


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_no_container_starts_before_the_node_ports_are_closed(agent):
    """The agents ignore the failed trigger of a container that may end."""
    services = {"a": {}, "b": {"restart": "always", "ports": [PORT, {**PORT, "published": "443"}]}, "c": {}}
    config = convert_resolved(services, together=("a,b,c",), agent=agent).configs["shop/svc/a"]
    assert config["env"]["osvc.nodes_only"] == "22080 22443"
    assert ["blocking_pre_start" in config[f"container#{name}"] for name in ("1a", "2b", "3c")] == [True, True, False]


@pytest.mark.parametrize(("path", "more"), [("${PART}", ""), ("parts/a.yml", ", env_file: missing.env")])
def test_the_report_has_the_inactive_services_of_included_files(run, path, more):
    """The advice keeps the active profile."""
    inner = f"services: {{debug: {{image: a, profiles: [tools]{more}}}}}"
    make_files({".env": "PART=parts/a.yml", "parts/a.yml": "include: [{path: [b.yml]}]", "parts/b.yml": inner})
    done = run(f"include: ['{path}']\nservices: {{web: {{image: a, profiles: [main]}}}}", "--profile=main")
    assert "refused services.debug: its profile is not active; add `--profile main --profile tools`" in done.out


def test_the_files_that_the_env_file_names_are_imported(run):
    """Compose takes them in place of the usual ones."""
    make_files({".env": "COMPOSE_FILE=compose.yml:live.yml # both\n", "live.yml": "services: {cron: {image: a}}"})
    assert "(cron): fails over" in run({"web": {}}).out


def test_the_advice_for_drbd_works_without_a_cluster(run):
    """The other services go on moving."""
    services = {
        "db": {"image": "mariadb", "volumes": ["./db:/var/lib/mysql"]},
        "web": {"volumes": ["./web:/data"]},
        "blog": {"depends_on": ["db"]},
    }
    advice = " ".join(re.findall("`(--replicate .*?)`", run(services, "--replicate=copies").out))
    said = run(services, *advice.replace("mirror", "drbd:1G").split()).out
    assert "(db): fails over, with its files by drbd:1G" in said and "(web): fails over, with its files by copies" in said
    assert "second-node stands for" in said and "second-node" not in written()["opensvc/import.yaml"]


def test_the_network_has_each_name_of_a_container():
    """Compose's own name for it is one of them."""
    web = {"hostname": "mail", "domainname": "example.com"}
    assert set(convert_resolved({"web": web}).network.members["web"].names) == {"web", "mail", "mail.example.com", "shop-web-1"}
