"""No value from outside of the Compose files reaches the folder for git."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import convert, convert_resolved, importer, make_files, project, written  # noqa: F401
from tests.support.sites.compose_stack import COMPOSE

pytestmark = pytest.mark.skipif(not Path(COMPOSE).exists(), reason="no docker-compose")

PROJECT = """include: [part/compose.yml]
services:
  db: {image: redis}
  web:
    image: shop:${TAG}
    entrypoint: /bin/${ID}-entry
    command: serve 'in public' ${MISSING:-by-default} ${ID}-command hush-secret
    healthcheck: {test: "curl ${ID}-health"}
    labels: {plain: readable, ping: "${ID}-label"}
    logging: {driver: syslog, options: {tag: "${ID}-log"}}
    extra_hosts: ["office:${OFFICE}"]
    working_dir: /${API_TOKEN}
    volumes: [share:/share]
    configs: [file, filled, repeated, variable, plain]
    secrets: [word]
    depends_on: [db]
configs:
  file: {file: netrc}
  filled: {content: "${ID}-config\\n"}
  repeated: {content: "me hush-secret\\n"}
  variable: {environment: LINES_OF_TEXT}
  plain: {content: "workers $$COUNT\\n"}
secrets: {word: {file: word}}
volumes: {share: {driver_opts: {type: cifs, device: //nas/a, o: "user=${ID}-volume"}}}
"""


def test_values_from_other_files_are_only_in_what_is_deployed(run):
    """No pattern would find them. What the Compose files say stays readable."""
    make_files(
        {
            ".env": 'ID=hush\nTAG=7\nOFFICE=192.0.2.7\nAPI_TOKEN=hush-4711\nLINES_OF_TEXT="a\\nhush-lines"\n',
            "netrc": "me hush-file\n",
            "word": "hush-secret\n",
            "part/.env": "OWN=hush-included\n",
            "part/compose.yml": "services: {cron: {image: a, command: [hourly, $OWN], extra_hosts: ['office:${OFFICE}']}}",
        }
    )
    done = run(PROJECT, "--format=json")
    public, deployed = f"{done}{written()}", str([(service.config, service.objects) for service in convert(PROJECT).services])
    assert done.code == 0 and not re.findall(r"hush\S*|192\.0\.2\.7", public)
    assert len(set(re.findall(r"hush-\w+", deployed))) == 12
    assert not [text for text in ("shop:7", "in public", "by-default", "readable", "workers $COUNT", "hourly") if text not in public]


def test_json_is_judged_by_the_env_file_beside_it():
    """Compose has filled in the variables already."""
    make_files({".env": "export A='hush one'\nB=hush-two # a note\n"})
    files = convert_resolved({"web": {"command": ["serve", "a hush one"], "labels": {"b": "/hush-two"}}}).files()
    assert "hush" not in str(files) and "serve" in files["svc/web.conf"]


def test_the_settings_and_labels_of_traefik_have_no_value_from_the_env_file(run):
    """Its other settings stay readable."""
    make_files({".env": "ID=hush\n"})
    command = ["--providers.docker", "--log.level=INFO", "--tracing.otlp.http.endpoint=https://example.com/$ID"]
    assert "runs on every node" in run({"proxy": {"image": "traefik:v3.6", "command": command, "labels": {"ping": "a,$ID"}}}).out
    assert "hush" not in str(written()) and "log.level=INFO" in str(written())


def test_git_takes_only_the_options_until_the_user_says_otherwise(run):
    """No pattern finds every secret in Traefik's static file. A `.gitignore` that the user has edited stays."""

    def list_added():
        subprocess.run(["git", "init", "-q"], check=True)
        subprocess.run(["git", "add", "opensvc"], check=True)
        return subprocess.run(["git", "ls-files"], check=True, capture_output=True, text=True).stdout.split()

    make_files({"traefik.yml": "providers: {docker: {}}\ntracing: {otlp: {http: {endpoint: 'https://example.com/hush'}}}\n"})
    services = {"proxy": {"image": "traefik:v3.6", "volumes": ["./traefik.yml:/etc/traefik/traefik.yml"]}, "web": {"image": "shop"}}
    assert run(services).code == 0
    assert "hush" in str(written())
    assert list_added() == ["opensvc/.gitignore", "opensvc/import.yaml"]

    Path("opensvc/.gitignore").write_text("")
    assert run(services).code == 0
    assert "opensvc/svc/web.conf" in list_added()
