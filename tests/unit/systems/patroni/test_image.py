"""Which image a member starts with, and what it takes over from an old container."""

import json

import pytest

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Verb
from osvc_ha.systems.patroni import SYSTEM
from osvc_ha.systems.patroni.plan import plan
from osvc_ha.systems.patroni.state import old_server
from osvc_ha.systems.patroni.state.image import Choice, Image, find_mismatch, parse_image
from tests.support.stores.patroni_looks import dead, wanted

IMAGE = Image("postgres:17", "sha256:" + "a" * 64, 17, "glibc 2.36", "/usr/lib/postgresql/17/bin")
START = wanted(Verb.START, image="postgres:17")
RUNNING = {
    "port": "5432",
    "archive_mode": "off",
    "ssl": "off",
    "ssl_cert_file": "server.crt",
    "ssl_key_file": "/etc/key",
    "ssl_ca_file": "",
}
RUNNING |= {name: str(value) for name, value in {**old_server.LIMITS, **old_server.AT_LEAST}.items()}
RUNNING |= {"password_encryption": "scram-sha-256", "track_commit_timestamp": "off", "wal_level": "replica"}
FOUND = {"standby": False, "command": "/bin/postgres\n", "running": RUNNING, "rules": [], "roles": ["shop"], "slots": [], "tablespaces": []}


def list_steps(keys, choice):
    return [(step.do, step.on) for step in plan(dead(keys, choice=choice), START)]


def test_a_member_starts_only_with_the_image_that_etcd_names():
    """Another member may note its image in the same moment, so the launch waits for the next check."""
    assert list_steps({}, Choice(IMAGE)) == [("set", "osvc_ha/image")]
    assert list_steps({"osvc_ha/image": IMAGE.text}, Choice(IMAGE))[-2:] == [("write", "image.json"), ("launch", "patroni")]
    assert list_steps({"osvc_ha/image": IMAGE.text}, Choice(trouble="this node lacks the image")) == [("resolve", "n1")]


@pytest.mark.parametrize("text", ["", "[]", "{", '{"id": "--privileged"}', json.dumps({**IMAGE._asdict(), "major": "17"}), '{"more": 1}'])
def test_a_key_that_a_container_has_changed_names_no_image(text):
    """Its id becomes an argument of the engine."""
    assert parse_image(text) == Image()


@pytest.mark.parametrize(
    ("new", "last", "major", "said"),
    [
        ({"id": "b" * 64}, IMAGE, 17, ""),
        ({"major": 18}, IMAGE, 0, "`osvc-ha upgrade prod/svc/pg --new-image`"),
        ({"major": 16}, IMAGE, 17, "name an image of PostgreSQL 17"),
        ({}, Image(), 15, "name an image of PostgreSQL 15"),
        ({"libc": "musl"}, IMAGE, 17, "musl in place of glibc 2.36"),
    ],
)
def test_only_a_minor_version_is_a_restart(new, last, major, said):
    """Another libc may sort text differently, which would break every index on it."""
    found = find_mismatch(IMAGE._replace(**new), last, major, START.config)
    assert said in found and bool(found) == bool(said)


def test_two_services_have_two_uids():
    """Neither is the image's, which the node may use for something else."""
    users = {wanted(Verb.START, image="postgres:17", path=path).config.user for path in ("shop/svc/db", "wiki/svc/db")}
    assert len(users) == 2 and min(map(int, users)) > 2**30


def test_the_command_and_the_limits_become_settings():
    """What leads to the old container goes, and so does a limit that would leave nothing for the replicas."""
    command = '/bin/postgres "-c" "work_mem=7 MB" "--Shop.Edition=a=b" "-B64" "-F" "-h" "0.0.0.0" "-cconfig-file=/etc/own.conf"\n'
    running = {**RUNNING, "max_connections": "20", "max_wal_senders": "0", "max_worker_processes": "23", "wal_level": "minimal"}
    found = old_server.write_settings({**FOUND, "command": command, "running": running}, [])["postgresql"]["parameters"]
    limits = {"max_connections": 25, "max_worker_processes": 23}
    assert found == {"work_mem": "7 MB", "shop.edition": "a=b", "shared_buffers": "64", "fsync": "off", **limits}
    with pytest.raises(ConfigError, match="option -d; write that as -c"):
        old_server.parse_command('/bin/postgres "-d" "5"')


def translate(address, netmask, method, kind="host", user="all"):
    rule = {"line_number": 7, "type": kind, "database": ["all"], "user_name": [user], "options": None, "error": None}
    rules = [{**rule, "address": address, "netmask": netmask, "auth_method": method}]
    return old_server.write_settings({**FOUND, "rules": rules}, ["172.18.0.0/16"])["bootstrap"]["pg_hba"]


@pytest.mark.parametrize(
    ("rule", "lines"),
    [
        (("all", None, "md5"), ["host all all osvc_ha.nodes md5"]),
        (("172.16.0.0", "255.240.0.0", "md5", "hostssl", "a b"), ['hostssl all "a b" osvc_ha.nodes md5']),
        (("127.0.0.1", "255.255.255.255", "trust"), ["host all all all reject"]),
        (("::1", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "trust"), ["host all all all reject"]),
        ((None, None, "trust", "local"), ["local all all trust", "host all all all reject"]),
    ],
)
def test_a_rule_lets_in_whom_it_let_in(rule, lines):
    """The container's own loopback was trusted, and the node's must not be."""
    assert translate(*rule) == lines


@pytest.mark.parametrize(
    ("rule", "said"),
    [(("all", None, "ident"), "use passwords"), (("172.18.0.5", "255.255.255.255", "md5"), "apart"), (("web", None, "reject"), "apart")],
)
def test_a_rule_that_would_let_in_more_is_refused(rule, said):
    """With its line."""
    with pytest.raises(ConfigError, match=f"line 7 .*{said}"):
        translate(*rule)


@pytest.mark.parametrize(
    ("changed", "said"),
    [
        ({"standby": True}, "is a standby"),
        ({"slots": ["debezium"]}, "slots debezium"),
        ({"tablespaces": ["fast"]}, "tablespaces fast"),
        ({"roles": ["osvc_ha"]}, "rename the role"),
        ({"running": {**RUNNING, "archive_mode": "on"}}, "archives WAL"),
        ({"running": {**RUNNING, "cron.use_background_workers": "off"}}, "pg_cron"),
        ({"running": {**RUNNING, "pgsodium.getkey_script": "/getkey.sh"}}, "would lack that key"),
        ({"running": {**RUNNING, "ssl": "on"}}, "ssl_key_file is outside"),
    ],
)
def test_a_server_that_would_not_stay_as_it_is_is_refused(changed, said):
    """Before anything is stopped."""
    (obstacle,) = old_server.list_obstacles({**FOUND, **changed}, ("osvc_ha",))
    assert said in obstacle


@pytest.mark.parametrize("agent", ["2.1", "3"])
def test_an_import_reads_values_with_spaces_from_the_template(agent):
    """Each agent has the quotes in another place."""
    template = template_of("postgres-patroni", Host(), agent)
    env = {**template["env"], "image": "postgres:17", "run_args": "--cpus=1 --shm-size=1g", "clients": "samenet 10.0.0.0/8"}
    config = read_config(SYSTEM, Object("shop/svc/db", ("n1",), {}, config={**template, "env": env}))
    assert (config.run_args, config.clients, config.etcd_hosts) == (("--cpus=1", "--shm-size=1g"), ("samenet", "10.0.0.0/8"), ())
