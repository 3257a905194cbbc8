"""Stores that keep their image: which containers become one, and that their callers stay as they are."""

import pytest

from osvc_ha.cluster.networks import NEEDS
from osvc_ha.machine.engine.values import ContainerDetails, Mounted
from osvc_ha.project.apply.returning import mark_initialised
from osvc_ha.project.translate.own_image import merge_run_args
from tests.support.calls.command_line import bare_node, osvc_ha  # noqa: F401
from tests.support.sites.compose_project import bind, cluster_with, convert_resolved, importer, make_files, project, written  # noqa: F401

LOGIN = {"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "old-Secret"}
DB = {"image": "postgres:17", "environment": LOGIN}
CALLER = {"environment": {"DSN": "host=db user=reader password=other dbname=second", "URL": "postgres://shop:old-Secret@db/shop"}}


def test_the_callers_keep_every_byte():
    """Two logins and two databases, one of them in a command. Each service gets only the store's name."""
    command = ["serve", "--db=postgres://shop:old-Secret@db/third"]
    result = convert_resolved({"db": DB, "web": {**CALLER, "command": command}, "worker": CALLER})
    assert "shop/svc/db (db): replicated postgres, with its own image and logins" in result.places()
    for service in result.services:
        (container,) = service.group.containers
        assert container.variables == CALLER["environment"] and container.words in ([], command)
        assert service.config["env"][NEEDS] == "db"
    assert "old-Secret" not in "".join(result.files().values())


@pytest.mark.parametrize(
    ("fields", "is_store"),
    [
        ({"image": "ghcr.io/immich-app/postgres:14-vectorchord0.4.3"}, True),
        ({"image": "timescale/timescaledb:2", "volumes": [("data", "/var/lib/postgresql/data")]}, True),
        ({"image": "shop-db", "build": {"context": "."}, "volumes": [("data", "/pg")], "environment": {"PGDATA": "/pg/data"}}, True),
        ({"image": "example/db", "volumes": [("files", "/srv")]}, True),
        ({"environment": {**LOGIN, "POSTGRES_HOST": "db"}}, True),
        ({"entrypoint": ["/own.sh"], "volumes": [("data", "/var/lib/postgresql/data")]}, True),
        ({"command": ["-c", "max_connections=300"]}, True),
        ({"command": ["sh", "-c", "chmod 600 /key; exec docker-entrypoint.sh postgres -c ssl=on"]}, True),
        ({"command": ["sh", "-c", "pg_dump -U postgres shop >/backups/dump"], "volumes": [("data", "/backups")]}, False),
        ({"image": "example/backup", "environment": {"POSTGRES_HOST": "other"}, "volumes": [("data", "/var/lib/postgresql/data")]}, False),
        ({"image": "example/db", "volumes": [("data", "/srv")]}, False),
        ({"image": "bitnami/postgresql:17", "environment": {"POSTGRESQL_PASSWORD": "x"}}, True),
        ({"image": "example/db", "volumes": [("data", "/bitnami/postgresql")]}, True),
        ({"image": "bitnami/postgresql:17", "environment": {"POSTGRESQL_REPLICATION_MODE": "slave"}}, False),
        ({"image": "bitnami/postgresql:17", "command": ["pg_dump", "-hdb"]}, False),
        ({"image": "timescale/timescaledb-ha:pg17", "volumes": [("data", "/home/postgres/pgdata/data")]}, True),
    ],
)
def test_a_server_is_known_by_more_than_its_name(fields, is_store):
    """A client with the server's image stays a container."""
    make_files({"files/PG_VERSION": "17", "files/global/pg_control": ""})
    volumes = [bind(source, target) for source, target in fields.get("volumes", ())]
    result = convert_resolved({"db": {**DB, **fields, "volumes": volumes}, "web": CALLER})
    assert bool(result.stores) == is_store


def test_a_vendors_image_keeps_the_way_of_its_first_import():
    """An update or a restore moves no database that has run as a container, also if the folder of the import is lost."""
    services = {"db": {"image": "bitnami/postgresql:17", "volumes": [bind("data", "/bitnami/postgresql")]}, "web": CALLER}
    options = {"replicate": ("auto",)}
    first = convert_resolved(services, **options)
    assert convert_resolved(services, **options, services=first.choices.services, adopt=first.choices.adopt).stores
    earlier = convert_resolved(services, **options, services=("db", "web"))
    assert not earlier.stores
    assert not convert_resolved(services, cluster_with(earlier), **options).stores


def test_bitnamis_init_scripts_do_not_run_again_on_restored_data(tmp_path):
    """Its entrypoint looks only for this file. A link that the container has left under that name is not followed."""
    container = ContainerDetails("1", "db", mounts=(Mounted("/bitnami/postgresql", str(tmp_path)),))
    mark = tmp_path / ".user_scripts_initialized"
    mark_initialised(container)
    assert mark.is_file()
    mark.unlink()
    mark.symlink_to(tmp_path / "elsewhere")
    mark_initialised(container)
    assert not (tmp_path / "elsewhere").exists()


def test_a_backup_container_fails_over_by_itself():
    """It has the server's image, and ties no other container to a node."""
    dump = {**DB, "command": ["sh", "-c", "pg_dump -h db shop >/backups/dump"], "volumes": [bind("backups", "/backups")]}
    result = convert_resolved({"db": DB, "web": CALLER, "dump": dump}, replicate=("copies",))
    assert [place for place in result.places() if "fails over" in place] == [
        "shop/svc/dump (dump): fails over, with its files by copies",
        "shop/svc/web (web): fails over",
    ]


def test_a_name_that_is_built_into_an_image_leads_to_the_store():
    """Nothing in the project names the database."""
    (service,) = convert_resolved({"db": DB, "web": {}}).services
    assert service.config["env"][NEEDS] == "db"


def test_the_members_get_the_limits_and_no_secret():
    """The limit of memory grows by what Patroni takes."""
    fields = {"shm_size": "134217728", "mem_limit": "1073741824", "environment": {**LOGIN, "TZ": "Asia/Tokyo"}}
    (store,) = convert_resolved({"db": {**DB, **fields}, "web": CALLER}).stores.values()
    assert store.values == {"run_args": "--memory=1140850688 --shm-size=134217728 --env=TZ=Asia/Tokyo"}


def test_a_later_limit_replaces_the_earlier_one():
    """An option that a person has added stays."""
    assert merge_run_args(["--memory=1", "--env=TZ=UTC", "--env=A=b", "--init"], ["--memory=2", "--env=TZ=UTC"]) == (
        ["--env=A=b", "--init", "--memory=2", "--env=TZ=UTC"]
    )


@pytest.mark.parametrize(
    ("fields", "kind"),
    [
        ({"image": "postgres:14-alpine", "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"}}, "postgres"),
        ({"image": "redis:7-alpine"}, "redis"),
        ({"image": "valkey/valkey:8", "command": ["sh", "-c", "valkey-server --requirepass $REDIS_PASSWORD"]}, "redis"),
        ({"image": "bitnami/valkey", "environment": {"VALKEY_EXTRA_FLAGS": "--requirepass x --loadmodule /m.so"}}, "redis"),
        ({"image": "example/cache", "command": ["redis-server", "--aclfile", "/users.acl"]}, "redis"),
        ({"image": "mongo:8.0", "command": ["mongod", "--noauth"]}, "mongodb"),
        ({"image": "example/documents", "volumes": [("data", "/data/db")]}, "mongodb"),
        ({"image": "example/app", "volumes": [("data", "/data")]}, ""),
        ({"image": "redis", "command": ["redis-cli", "-h", "cache", "--rdb", "/data/dump.rdb"], "volumes": [("data", "/data")]}, ""),
        ({"image": "redis", "command": ["redis-server", "--replicaof", "cache", "6379"]}, ""),
        ({"image": "redis", "command": ["--port", "6380"]}, ""),
        ({"image": "mongo", "command": ["sh", "-c", "mongodump --host main"], "volumes": [("data", "/data/db")]}, ""),
    ],
)
def test_every_kind_of_store_keeps_its_image(fields, kind):
    """Its caller keeps its URL. A client, a replica and an application with a folder of the same name are no stores."""
    volumes = [bind(source, target) for source, target in fields.get("volumes", ())]
    result = convert_resolved({"db": {**fields, "volumes": volumes}, "web": CALLER})
    assert [store.kind for store in result.stores.values()] == ([kind] if kind else [])
    assert [one.variables for service in result.services for one in service.group.containers if one.name == "web"] == [
        CALLER["environment"]
    ]


@pytest.mark.parametrize("options", [{}, {"keep": ("db",)}])
def test_what_a_single_container_loses_is_said_with_the_option_and_with_its_advice(options):
    """Its folder is seconds behind, and a replicated store is not."""
    result = convert_resolved({"db": DB, "web": CALLER}, replicate=("auto",), **options)
    (said,) = (entry.how for entry in result.report if "--keep" in entry.how)
    assert "a power cut would lose its last seconds of confirmed writes" in said
