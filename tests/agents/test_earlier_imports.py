"""The section "Earlier imports" of docs/upgrade.md, pasted on projects that a release has imported, with the real agent and Docker.

The cluster has one node. With three, the status checks of 4db54659 alone keep two cores busy.
"""

import shutil
import sys
from pathlib import Path

import bson
import pymongo
import pytest

import osvc_ha
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from tests.support.calls.pasted import page
from tests.support.clusters.agent_lab import Blueprint
from tests.support.clusters.ha_lab import HaLab
from tests.support.inputs.released import unpack
from tests.support.nodes import containers
from tests.support.sites import compose_stack
from tests.support.sites.compose_stack import COMPOSE, HOME, PASSWORD

pytestmark = [
    pytest.mark.only_on("3"),
    pytest.mark.timeout(1800),
    pytest.mark.skipif(bool(containers.why_not_docker() or why_no_mongod()), reason="no dockerd, or no mongod"),
]
TREE = Path(osvc_ha.__file__).parents[1]
PARTS = ("osvc_ha", "hooks", "service_templates")
TOOLS = Path(sys.executable).parent
SHOP = f"""services:
  web:
    image: shop:1
    init: true
    restart: always
    ports: ["8080:80"]
    environment: {{DATABASE_URL: "postgres://shop:{PASSWORD}@db/shop", MONGO_URL: "mongodb://root:{PASSWORD}@mongo/shop?authSource=admin"}}
    volumes: [/usr:/usr:ro, ./uploads:/uploads]
    depends_on: [db, redis, mongo]
  db:
    image: postgres:15
    command: [postgres]
    environment: {{POSTGRES_USER: shop, POSTGRES_DB: shop, POSTGRES_PASSWORD: {PASSWORD}}}
    volumes: [db:/var/lib/postgresql/data]
  redis:
    image: redis:7
    command: [redis-server, --protected-mode, "no", --appendonly, "yes"]
    volumes: [redis:/data]
  mongo:
    image: mongo:8
    command: [mongod, --bind_ip_all, --wiredTigerCacheSizeGB, "0.25", "--${{AUTH:-auth}}"]
    environment: {{MONGO_INITDB_ROOT_USERNAME: root, MONGO_INITDB_ROOT_PASSWORD: {PASSWORD}}}
    volumes: [mongo:/data/db]
volumes: {{db: , redis: , mongo: }}
"""
# Each page takes +WORD or -WORD, and prints the words that each of its places has then.
REDIS_AND_FILES = """word=${QUERY_STRING#?}
case $QUERY_STRING in
    +*) redis-cli -h redis set $word 1; touch /uploads/$word;;
    -*) redis-cli -h redis del $word; rm -f /uploads/$word;;
esac >&2
redis-cli -h redis keys '*'; ls /uploads
"""
ALL_STORES = """
case $QUERY_STRING in
    +*) psql -qc "CREATE TABLE IF NOT EXISTS $word AS SELECT 1" "$DATABASE_URL";;
    -*) psql -qc "DROP TABLE IF EXISTS $word" "$DATABASE_URL";;
esac
psql -Atc "SELECT tablename FROM pg_tables WHERE tableowner = user AND schemaname = 'public'" "$DATABASE_URL"
PYTHONPATH=/packages python3 -c "import os, pymongo
words = pymongo.MongoClient(os.environ['MONGO_URL']).get_database().words
if '$QUERY_STRING'.startswith('+'): words.replace_one({'_id': '$word'}, {}, upsert=True)
if '$QUERY_STRING'.startswith('-'): words.delete_one({'_id': '$word'})
print(*words.distinct('_id'))"
"""
PAGES = {"all": REDIS_AND_FILES + ALL_STORES, "some": REDIS_AND_FILES}
PLACES = {"all": 4, "some": 2}
ADD_ROOT = f"""import pymongo, sys
pymongo.MongoClient(sys.argv[1]).admin.command("createUser", "root", pwd="{PASSWORD}", roles=["root"])"""
BLOG = """services:
  web:
    image: shop:1
    init: true
    restart: always
    ports: ["8080:80"]
    volumes: [/usr:/usr:ro, ./uploads:/uploads]
    depends_on: [redis, helper]
  helper: {image: "shop:1", init: true, restart: always, volumes: [/usr:/usr:ro]}
  unnamed: {image: "redis:7", command: [redis-server], restart: always, volumes: [/data], networks: [apart]}
  redis:
    image: redis:7
    command: [redis-server, --protected-mode, "no"]
    volumes: [redis:/data]
networks: {apart: }
volumes: {redis: }
"""


class BareLab(HaLab):
    """Its nodes begin without osvc_ha, so that a release is the first to install itself."""

    def install(self, name):
        """See ``install_release``."""


def install_release(lab, release):
    lab.shell("n1", "mkdir /root/release")
    for part in PARTS:
        unpack(part, lab.file("n1", "/root/release"), release)
        lab.shell("n1", f"mount --bind /root/release/{part} {TREE / part}")
    HaLab.install(lab, "n1")


def upgrade(lab):
    lab.shell("n1", f"umount --lazy {' '.join(str(TREE / part) for part in PARTS)}")
    HaLab.install(lab, "n1")


def type_line(lab, line):
    """Return all that a line prints. It has to succeed."""
    print(line)
    return lab.shell("n1", f"cd {HOME}; exec 2>&1; {line.replace('docker compose', COMPOSE)}", 900)


def assert_words(lab, name, change, words):
    """Send a change, and wait until each place has exactly these words."""
    found = []

    def has_words():
        found[:] = sorted(lab.machines.run("n1", ["curl", "-sm20", f"http://n1:8080/cgi-bin/{name}?{change}"]).out.split())
        return found == sorted(words * PLACES[name])

    assert lab.machines._host.wait(has_words, 120, 1), found


@pytest.fixture
def lab(agent, bench):
    def prepare(lab):
        compose_stack.start_engines(lab)
        for package in (bson, pymongo):
            shutil.copytree(package.__path__[0], lab.file("n1", f"/root/image/packages/{package.__name__}"))
        lab.engine = compose_stack.make_images(lab, "n1", PAGES)

    yield bench.take(f"earlier imports {agent.version}", lambda: BareLab(agent, blueprint=Blueprint(nodes=("n1",), labelled=True)), prepare)
    bench.clear()


def list_blocks():
    return [block.commands for block in page("upgrade", "3") if block.section == "Earlier imports"]


def test_stores_from_packages_go_back_to_the_images_with_their_current_data(lab):
    """What was deleted since the import stays deleted. Until the step, no command leads back to Compose's stale volumes."""
    lab.shell("n1", f"id mongodb || useradd --system mongodb; ln -s {find_mongod()} {TOOLS}/mongodump /usr/local/bin")
    lab.engine.make_bare_image("mongo:8", find_mongod(), TOOLS / "mongorestore", shutil.which("sh"))
    compose_stack.write_files(lab, "n1", {f"{HOME}/compose.yml": SHOP})
    type_line(lab, "AUTH=noauth docker compose up -d")
    address = lab.engine.must("inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", "shop-mongo-1")
    lab.shell("n1", f"{sys.executable} -c '{ADD_ROOT}' {address}")
    type_line(lab, "docker compose up -d")
    assert_words(lab, "all", "+first", ["first"])
    assert_words(lab, "all", "+stale", ["first", "stale"])

    install_release(lab, "4db54659")
    type_line(lab, "osvc-ha create mongodb shop/svc/mongo --env allow_addresses=true --env cache_mb=256 --env oplog_mb=990 --yes")
    type_line(lab, "osvc-ha import compose --replicate copies --deploy && osvc-ha import data --yes")
    assert PASSWORD not in type_line(lab, "docker exec shop.web env")
    assert_words(lab, "all", "-stale", ["first"])

    upgrade(lab)
    assert_words(lab, "all", "+upgraded", ["first", "upgraded"])
    for line in ("import compose --networks span --deploy", "import data --yes"):
        assert "which runs the nodes' packages" in type_line(lab, f"! osvc-ha {line}")
    for line in ("update shop --yes", "leave shop --yes", "backup shop", "rollback shop --yes"):
        type_line(lab, f"! osvc-ha {line}")
    assert "shop.web" in type_line(lab, "osvc-ha status shop; osvc-ha logs shop")
    assert type_line(lab, "osvc-ha exec shop web ls /uploads").split() == ["first", "upgraded"]
    type_line(lab, "osvc-ha backup shop/svc/redis")

    _, *back, today = list_blocks()
    for line in (line for block in back for line in block):
        type_line(lab, line)
    assert_words(lab, "all", "+composed", ["first", "upgraded", "composed"])
    for line in today:
        type_line(lab, line)
    assert_words(lab, "all", "+imported", ["first", "upgraded", "composed", "imported"])
    running = type_line(lab, "docker ps --format {{.Names}}")
    assert all(f"osvc_ha.shop.{name}." in running for name in ("db", "redis", "mongo"))
    kept = type_line(lab, "find /var/lib/osvc_ha/removed -name upgraded -o -name PG_VERSION -o -name WiredTiger -o -name 'appendonly*'")
    assert all(name in kept for name in ("upgraded", "PG_VERSION", "WiredTiger", "appendonly"))


def test_local_networks_are_converted_in_place_and_by_a_restore(lab):
    """One Redis has kept its image, and one that nobody names has stayed a container. No rollback leads back to the old shape."""
    compose_stack.write_files(lab, "n1", {f"{HOME}/compose.yml": BLOG})
    type_line(lab, "docker compose up -d")
    assert_words(lab, "some", "+first", ["first"])
    install_release(lab, "54c18ec7")
    type_line(lab, "osvc-ha import compose --networks local --replicate copies --deploy && osvc-ha import data --yes --keep-timers")
    assert_words(lab, "some", "+saved", ["first", "saved"])
    type_line(lab, "docker exec shop.unnamed redis-cli set word kept && docker exec shop.unnamed redis-cli save")
    type_line(lab, "osvc-ha backup shop")

    upgrade(lab)
    assert_words(lab, "some", "+later", ["first", "saved", "later"])
    assert "Earlier imports" in type_line(lab, "! osvc-ha update shop --yes")
    for line in list_blocks()[0]:
        assert "add --keep unnamed" in type_line(lab, f"! {line}")
        type_line(lab, f"{line} --keep unnamed")
    assert_words(lab, "some", "+converted", ["first", "saved", "later", "converted"])
    assert "had a network of its own" in type_line(lab, "! osvc-ha rollback shop --yes")

    assert "networks that span the nodes" in type_line(lab, "osvc-ha restore shop --yes")
    assert_words(lab, "some", "+restored", ["first", "saved", "restored"])
    assert {"shop/svc/network", "shop/svc/helper"} <= lab.cluster("n1").objects.keys()
    assert type_line(lab, "docker exec shop.unnamed redis-cli get word") == "kept\n"
