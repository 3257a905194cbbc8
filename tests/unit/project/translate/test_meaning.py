"""An import keeps what a project means under Compose, and its report can be followed."""

import re
from pathlib import Path

import pytest
import yaml

from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import convert, convert_resolved, importer, make_files, project, written  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")

PORT = {"published": "80", "target": 80, "protocol": "tcp"}
POSTGRES = {"image": "postgres:16", "environment": {"POSTGRES_PASSWORD": "pw"}}
REDIS = {"image": "redis", "command": ["--requirepass", "pw"]}
URL = "DATABASE_URL=postgres://postgres:pw@db"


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
    [config] = convert_resolved(services, together=("a,b,c",), agent=agent).configs.values()
    assert config["env"]["osvc.nodes_only"] == "22080 22443"
    assert ["blocking_pre_start" in config[f"container#{name}"] for name in ("1a", "2b", "3c")] == [True, True, False]


def parse_variables(text):
    return dict(pair.split("=", 1) for pair in text.split())


@pytest.mark.parametrize(
    ("store", "login", "others"),
    [
        (POSTGRES, "KC_DB_URL=jdbc:postgresql://db/postgres KC_DB_USERNAME=postgres KC_DB_PASSWORD=pw", "KC_DB=postgres"),
        (POSTGRES, "KC_DB_URL_DATABASE=postgres KC_DB_USERNAME=postgres KC_DB_PASSWORD=pw", "KC_DB=postgres KC_DB_URL_HOST=db"),
        (POSTGRES, "PGUSER=postgres PGPASSWORD=pw PGDATABASE=postgres", "PGHOST=db PGADMIN_DEFAULT_PASSWORD=pw"),
        (POSTGRES, "DB_USERNAME=postgres DB_PASSWORD=pw DB_DATABASE_NAME=postgres", "DB_DRIVER_NAME=postgres DB=postgres"),
        (POSTGRES, "POSTGRES_USER=postgres POSTGRES_PASSWORD=pw POSTGRES_DB=postgres", "DB_HOST=db:5432 MYSQL_PASSWORD=pw"),
        (POSTGRES, "APP_DBUSER=postgres APP_DBPASS=pw APP_DBNAME=postgres", "METADATA_PASSWORD=pw"),
        (POSTGRES, "A__database__USER=postgres A__database__PASSWD=pw A__database__NAME=postgres", "A__database__HOST=db:5432"),
        (POSTGRES, URL, "OLD_DB_HOST=db.example.com OLD_DB_USER=postgres OLD_DB_PASSWORD=pw OLD_DB_NAME=postgres"),
        (POSTGRES, URL, "DB_HOST_2=other DB_USER_2=postgres DB_PASSWORD_2=pw"),
        (POSTGRES, URL, "DB_USER=reader DB_PASSWORD=pw DB_BACKUP_PASSWORD=pw DATABASE=postgres"),
        (REDIS, "REDIS_HOST_PASSWORD=pw", "REDIS_HOST=db BROKER_HOST=rabbit BROKER_PASSWORD=pw MEMCACHED_PASSWORD=pw"),
        (REDIS, "CACHE_PASSWORD=pw", "CACHE_HOST=db REDIS_HOST=other REDIS_PASSWORD=pw"),
    ],
)
def test_only_the_login_of_the_store_is_changed(store, login, others):
    """The other variables have the same values."""
    before = parse_variables(f"{login} {others}")
    [service] = convert_resolved({"db": store, "web": {"environment": before}}, together=("web,db",)).services
    [web] = service.group.containers
    assert dict(before.items() - web.variables.items()) == parse_variables(login)


def test_two_stores_with_one_password_each_get_their_own_variables():
    """The report names a password that belongs to no host."""
    logins = (f"{name}_DB_HOST={name} {name}_DB_USER=postgres {name}_DB_PASS=pw {name}_DB_NAME=postgres" for name in "ab")
    result = convert_resolved({"a": POSTGRES, "b": POSTGRES, "web": {"environment": parse_variables(f"{' '.join(logins)} DB_PASS=pw")}})
    after = result.services[0].group.containers[0].variables
    assert [after[name] for name in ("a_DB_PASS", "b_DB_PASS", "DB_PASS")] == ["<osvc.bind.a.password>", "<osvc.bind.b.password>", "pw"]
    assert "environment.DB_PASS: it has the old password" in result.files()["report.txt"]


def test_a_password_in_a_secret_is_changed_and_the_variable_with_its_path_is_not():
    """The variable's name says what the file has."""
    make_files({"word": "pw\n"})
    variables = parse_variables("DB_HOST=db DB_USER=postgres DB_NAME=postgres DB_PASSWORD_FILE=/run/secrets/word")
    services = {"db": POSTGRES, "web": {"image": "shop:1", "environment": variables, "secrets": ["word"]}}
    [web] = convert(yaml.safe_dump({"services": services, "secrets": {"word": {"file": "word"}}})).services[0].group.containers
    assert web.files[web.variables["DB_PASSWORD_FILE"]].text == "<osvc.bind.db.password>"


def test_a_store_that_only_another_store_names_does_not_vanish():
    """No binding would make it."""
    services = {"cache": {"image": "redis"}, "db": POSTGRES, "web": {"environment": parse_variables(URL)}}
    assert "cache" in "".join(convert_resolved(services, together=("db,cache",)).places())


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
    advice = " ".join(re.findall("`(--replicate .*?)`", run(services, "--replicate=copies", "--networks=local").out))
    said = run(services, *advice.replace("snapshots", "drbd:1G").split()).out
    assert "(db, blog): fails over, with its files by drbd:1G" in said and "(web): fails over, with its files by copies" in said
    assert "second-node stands for" in said and "second-node" not in written()["opensvc/import.yaml"]


def test_each_name_of_a_container_is_left_to_the_network():
    """Its hosts file has only the stores."""
    web = {"hostname": "mail", "domainname": "example.com", "command": ["--listen", "shop-web-1", "--cache", "db"]}
    [service] = convert_resolved({"web": web, "db": {"image": "redis"}}).services
    names = set(re.findall(r"--network-alias=(\S+)", service.config["container#1web"]["run_args"]))
    assert names == {"web", "mail", "mail.example.com", "shop-web-1"}
    assert names.isdisjoint(service.objects["shop/cfg/web-compose"]["web.etc-hosts"].split())
