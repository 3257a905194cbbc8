"""A container with a database's image is a server only if it runs one."""

import pytest

from osvc_ha.admin.audit.profiles import read_profile
from osvc_ha.cluster.tool_commands import runs_only_tools
from osvc_ha.project.translate.summary import summarise
from tests.support.sites.compose_project import bind, cluster_with, cluster_with_delay, convert_resolved, project  # noqa: F401

DATA = {
    "mariadb:11": "/var/lib/mysql",
    "postgres:17": "/var/lib/postgresql/data",
    "redis:8": "/data",
    "mongo:8": "/data/db",
    "rabbitmq:4": "/var/lib/rabbitmq",
    "neo4j:5": "/data",
}
LOOP = (
    '#!/bin/sh\n# each day\nset -e\nwhile :; do\n  PW=1 mariadb-dump -e "a; b" 2>&1 | gzip >/to/$(date +%F).gz\n  sleep 1d & wait\ndone\n'
)


def convert(services):
    return convert_resolved(services, cluster_with_delay(), replicate=("auto",))


@pytest.mark.parametrize(
    ("words", "is_tool"),
    [
        (["/bin/chown", "-R", "mysql", "/var/lib/mysql"], True),
        (["sh", "-ec", LOOP], True),
        (["/backup"], True),
        (["bash", "/backup"], True),
        (["sh", "-c", "until mc alias set s http://minio; do sleep 1; done && mc mb s/a"], True),
        ([], False),
        (["--innodb-buffer-pool-size=1G"], False),
        (["mariadbd"], False),
        (["server", "/data"], False),
        (["sh", "/start.sh"], False),
        (["sh", "-c", "chown mysql /data # why\nexec mysqld"], False),
        (["sh", "-c", "(sleep 9; mysql </init.sql)& docker-entrypoint.sh mysqld"], False),
        (["sh", "-c", 'mkdir /a && exec "$@"', "-", "mysqld"], False),
        (["sh", "-c", "echo 'not closed"], False),
    ],
)
def test_only_known_tools_start_no_server(words, is_tool):
    """Any other program might."""
    assert runs_only_tools(words, {"/backup": LOOP}) == is_tool


@pytest.mark.parametrize("image", DATA)
def test_a_helper_that_sets_the_owner_is_no_server(image):
    """So nobody is taken to call it, and no advice joins the proxy and the database."""
    data = [bind("db", DATA[image])]
    services = {
        "proxy": {"image": "caddy:2", "restart": "always", "volumes": [bind("certificates")]},
        "app": {"restart": "always", "environment": {"DB_HOST": "db"}},
        "db": {"image": image, "restart": "always", "volumes": data},
        "a-helper": {"image": image, "entrypoint": ["chown", "-R", "999", DATA[image]], "volumes": data},
    }
    result = convert(services)
    said = "\n".join(summarise(result, lambda _: result, ""))
    assert "--together" not in said
    assert "because db is a database server" in said
    assert "services.a-helper:" not in said


@pytest.mark.parametrize("image", DATA)
def test_a_job_without_a_volume_moves_and_has_no_data_to_lose(image):
    """Neither the import nor the audit takes it for a store that starts empty."""
    result = convert({"wait": {"image": image, "entrypoint": ["sh", "-c"], "command": ["until nc -z db 1; do sleep 1; done"]}})
    assert [group.moves for group in result.groups] == [True]
    assert not read_profile(cluster_with(result).object("shop/svc/wait")).stores
