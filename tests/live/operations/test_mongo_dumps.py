"""A dump of MongoDB restores, whatever the application does meanwhile."""

import subprocess
from datetime import datetime
from pathlib import Path

import pymongo
import pytest
import yaml

from osvc_ha.agents.sources.cluster import Source
from osvc_ha.host import Completed, Host
from osvc_ha.lab.programs import why_missing
from osvc_ha.planner.types import Verb
from osvc_ha.systems.mongo import SYSTEM
from osvc_ha.systems.mongo.client import backups

pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(why_missing("mongodump")), reason="mongodump is not installed")]
RULE = {"validator": {"email": {"$exists": True}}}
DAY = datetime(2026, 1, 1)


class Meanwhile(Host):
    """Each mongodump is held in the first collection that it reads, while the application does the next of these things."""

    def __init__(self, *deeds):
        self.deeds = list(deeds)

    def run(self, argv, *_):
        file = Path(next(word for word in argv if word.startswith("--archive=")).partition("=")[2])
        with subprocess.Popen([*argv, "--archive=-", "-j1"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as dump:
            head = dump.stdout.read(200_000)
            self.deeds.pop(0)()
            file.write_bytes(head + dump.stdout.read())
            said = dump.stderr.read().decode()
        return Completed(dump.returncode, "", said)


def fill(client):
    shop = client.shop
    # More than mongodump reads ahead.
    client.a.large.insert_many({"_id": number, "text": "x" * 100_000} for number in range(400))
    for name in ("old", "later", "gone", "before"):
        shop[name].insert_many({"_id": number, "code": number} for number in range(3))
    shop.command("collMod", "old", **RULE, validationLevel="moderate")
    shop.later.create_index("code", unique=True)
    shop.old.create_index("code")
    shop.command("create", "view", viewOn="old", pipeline=[])
    shop.create_collection("capped", capped=True, size=4096, max=3).insert_many({"_id": number} for number in range(3))
    for name in ("series", "brief"):
        shop.create_collection(name, timeseries={"timeField": "at", "metaField": "of"}).insert_one({"at": DAY, "of": 1})


def change(client):
    shop = client.shop
    client.a.large.delete_one({"_id": 0})
    client.a.large.insert_one({"_id": 0})
    shop.old.insert_one({"_id": 7, "code": 7}, bypass_document_validation=True)
    shop.later.insert_one({"_id": 7, "code": 7})
    for number, code in ((0, 9), (1, 0), (0, 1)):
        shop.later.update_one({"_id": number}, {"$set": {"code": code}})
    shop.command("collMod", "later", **RULE, validationLevel="strict")
    with client.start_session() as session, session.start_transaction():
        new = shop.create_collection("new", session=session, **RULE, validationLevel="strict")
        new.insert_one({"_id": 1}, bypass_document_validation=True, session=session)
    shop.gone.update_one({"_id": 1}, {"$set": {"code": 5}})
    shop.command("collMod", "view", viewOn="later", pipeline=[])
    for number in range(3, 8):
        shop.capped.insert_one({"_id": number})
        shop.series.insert_one({"at": DAY.replace(second=number), "of": 1})
    for name in ("gone", "brief"):
        shop[name].drop()


def content(client):
    shop, found = client.shop, {"large": sorted(client.a.large.distinct("_id"))}
    for one in shop.list_collections(filter={"name": {"$not": {"$regex": "^system"}}}):
        indexes = shop[one["name"]].index_information() if one["type"] == "collection" else None
        options = {"validationAction": "error", **one["options"]}
        found[one["name"]] = options, indexes, list(shop[one["name"]].find(sort=None if options.get("capped") else {"_id": 1}))
    return found


def test_a_dump_restores_whatever_the_application_did(mongo):
    """After a rename, and after an index was made unique, it is taken again. Everything else is replayed."""
    mongo.nodes = ("n1",)
    mongo.start("n1")
    host, file = Host(), mongo.run.directory / "demo.mongo-000001-20260101T000000Z.archive"
    config = SYSTEM.parse(yaml.safe_load((mongo.directory("n1") / "settings.yaml").read_text())["mongo"])
    with pymongo.MongoClient(mongo.uri) as client:
        fill(client)
        application = Meanwhile(
            lambda: (client.shop.before.rename("after"), client.shop.after.insert_one({"_id": 9})),
            lambda: [client.shop.command("collMod", "old", index={"name": "code_1", key: True}) for key in ("prepareUnique", "unique")],
            lambda: change(client),
        )
        backups.save(SYSTEM.desired(config, Source(mongo.snapshot, "n1", host).read(), Verb.START), file, application)
        before = content(client)
        for database in ("a", "shop"):
            client.drop_database(database)
        mongo.must("n1", f"restore {mongo.path} --yes", file)
        assert not application.deeds and content(client) == before
