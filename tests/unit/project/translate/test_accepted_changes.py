"""An import refuses what would change a project's behaviour, and nothing else."""

import re

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.project.translate.meaning import list_changes, refuse_changes
from tests.support.sites.compose_project import convert, project  # noqa: F401

AUTO = {"replicate": ("auto",), "everywhere": ("auto",), "movable": ("auto",)}
SOCKET = "/var/run/docker.sock:/var/run/docker.sock:ro"
ORDINARY = """
x-usual: &usual {restart: always, x-note: yes}
services:
  proxy:
    <<: *usual
    image: traefik:v3.6
    command: [--providers.docker, "--entrypoints.web.address=:80"]
    ports: ["80:80"]
    volumes: [/var/run/docker.sock:/var/run/docker.sock:ro]
    security_opt: [no-new-privileges:true]
    logging: {options: {max-size: 10m}}
  web.app:
    <<: *usual
    image: shop:1
    labels: [traefik.enable=true, traefik.docker.network=shop_default, "traefik.http.routers.web.rule=Host(`a.test`)"]
    volumes: ["./uploads:/uploads:z"]
    depends_on: [db, mail]
    develop: {watch: [{path: ., action: rebuild}]}
    healthcheck: {test: [CMD, "true"], start_interval: 1s}
    deploy: {replicas: 1, placement: {constraints: [node.role==manager]}, resources: {reservations: {cpus: "0.5"}}}
  db: {image: "postgres:17", volumes: ["db:/var/lib/postgresql/data"], labels: [team=shop], tmpfs: [/tmp]}
  exporter: {image: prom/node-exporter, volumes: ["/:/host:ro"]}
  mail: {image: mail}
  debug: {image: busybox, profiles: [debug]}
networks:
  default: {attachable: true, enable_ipv6: false, ipam: {config: [subnet: 10.77.0.0/24]}}
volumes:
  db: {labels: [team=shop]}
"""
APP = {"volumes": ["./data:/data"]}
DB = {"image": "postgres:17", "volumes": ["./db:/var/lib/postgresql/data"]}


def list_keys(text, **choices):
    return [change.key for change in list_changes(convert(text, **{**AUTO, **choices}))]


def test_an_ordinary_project_is_not_refused():
    """Its refused keys have no effect, or were left out on request."""
    assert list_keys(ORDINARY, without=("mail",)) == []


def test_the_advised_options_accept_each_change():
    """`services.web` covers its own keys, and none of `services.webs`."""
    result = convert({"db": {**DB, "ports": ["5432:5432"]}, "web": {"scale": 3, "external_links": ["other"]}, "webs": {"scale": 2}}, **AUTO)
    with pytest.raises(UnsafePlan, match="--keep db") as refusal:
        refuse_changes(result, ())
    advised = re.findall(r"--accept ([\w.]+)", str(refusal.value))
    assert advised == ["services.db.ports", "services.web.external_links", "services.web.scale", "services.webs.scale"]
    refuse_changes(result, advised)
    refuse_changes(result, ["services"])
    with pytest.raises(UnsafePlan, match=r"`--accept services.db --accept services.web --accept services.webs.scale`"):
        refuse_changes(result, ["services.db", "services.web"])


def test_a_backup_container_sees_current_data_or_is_refused():
    """The refusal names the option that keeps it beside the data."""
    services = {"app": APP, "backup": {"volumes": ["./data:/volumes/data:ro", "./archive:/archive", SOCKET]}}
    assert list_keys(services) == []
    with pytest.raises(UnsafePlan, match="current data of app.*`--together app,backup`"):
        refuse_changes(convert(services, replicate=("auto",)), ())
    assert list_keys(services, movable=(), together=("app,backup",)) == []


@pytest.mark.parametrize("mount", ["./db:/db:ro", ".:/project:ro"])
def test_a_backup_of_a_stores_files_never_reads_old_ones_in_silence(mount):
    """The store stays a container beside it, or the import refuses."""
    result = convert({"db": DB, "backup": {"volumes": [mount]}}, **AUTO)
    is_beside = any({"db", "backup"} == {one.name for one in group.containers} for group in result.groups)
    assert is_beside or [change.key for change in list_changes(result)] == ["services.backup.volumes.0.data"]


def test_a_backup_of_the_engines_volumes_is_refused():
    """Those volumes grow old only if their data is replicated."""
    text = """
services:
  app: {image: shop, volumes: ["data:/data"]}
  backup: {image: restic, volumes: ["/var/lib/docker/volumes:/volumes:ro"]}
volumes: {data: {}}
"""
    assert list_keys(text, everywhere=()) == ["services.backup.volumes.0.data"]
    assert list_keys(text) == ["services.backup.volumes.0.data"]
    assert list_keys(text, replicate=()) == []


def test_a_container_that_commands_others_by_the_socket_has_to_find_them():
    """They may run on another node, and have new names."""
    assert list_keys({"db": DB, "cron": {"volumes": [SOCKET]}}) == ["services.cron.volumes.0.socket"]
    backup = {"volumes": ["./data:/data:ro", SOCKET], "command": "docker stop shop-app-1"}
    [change] = list_changes(convert({"app": APP, "backup": backup}, **AUTO))
    assert "shop.app" in change.what


def test_a_network_that_a_setting_names_or_a_plain_traefik_serves_is_refused():
    """The containers get other addresses. Any other shared network goes on."""
    text = """
services:
  web: {image: shop, networks: [edge, back], environment: {TRUSTED: 10.77.0.0/24}}
networks:
  edge: {external: true}
  back: {ipam: {config: [subnet: 10.77.0.0/24]}}
"""
    assert list_keys(text) == ["networks.back.ipam"]
    routed = text.replace("image: shop,", "image: shop, labels: {traefik.enable: 'true', traefik.http.routers.web.rule: 'Path(`/`)'},")
    assert list_keys(routed) == ["networks.back.ipam", "networks.edge.external"]
