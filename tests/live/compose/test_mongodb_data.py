"""A database moves from MongoDB 7 to the node's server, which asks for logins."""

from datetime import datetime

import pytest
from bson import Decimal128, Int64, Timestamp
from pymongo import MongoClient

from osvc_ha.cluster.stores import KINDS
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.planner.errors import ApplyError
from osvc_ha.project.apply import mongodb_data
from tests.support.stores.store_moves import MARKS, NEW, OLD, VERSIONS, Project, serving, writing

pytestmark = MARKS
ADMIN = ("root", "the-administrators")


@pytest.fixture(scope="module")
def clients():
    programs = {OLD: f"{VERSIONS}/mongodb-7/bin/mongod --setParameter cursorTimeoutMillis=700000", NEW: f"{find_mongod()} --auth"}
    with serving(KINDS["mongodb"], {at: f"exec {program} --dbpath . --nounixsocket --bind_ip {at}" for at, program in programs.items()}):
        with MongoClient(NEW) as first:
            first.admin.command("createUser", ADMIN[0], pwd=ADMIN[1], roles=["root"])
        with MongoClient(OLD) as old, MongoClient(NEW, username=ADMIN[0], password=ADMIN[1]) as new:
            yield old, new


@pytest.fixture
def project(clients):
    made = Project(KINDS["mongodb"], "wiki", admin=ADMIN)
    yield made
    made.plan().clear()
    clients[0].drop_database("wiki")


def test_indexes_views_and_a_later_validator_move(project, clients):
    """The types of values stay, and an index does not take its collection's collation."""
    old, new = (client.wiki for client in clients)
    old.create_collection("pages", collation={"locale": "de", "strength": 1})
    old.pages.insert_one({"views": Int64(1), "price": Decimal128("0.10"), "at": datetime(2020, 1, 1)})
    old.pages.create_index([("title", "text")], collation={"locale": "simple"})
    old.pages.create_index("slug", unique=True, collation={"locale": "simple"})
    old.pages.create_index("ends", expireAfterSeconds=0, hidden=True, partialFilterExpression={"draft": True})
    old.command("collMod", "pages", validator={"title": {"$exists": True}})
    old.command("create", "long", viewOn="pages", pipeline=[{"$match": {"views": {"$type": "long"}}}])
    old.create_collection("empty", capped=True, size=5000)
    old.create_collection("clustered", clusteredIndex={"key": {"_id": 1}, "unique": True})
    old.create_collection("visits", timeseries={"timeField": "at", "metaField": "page"}).insert_one({"at": datetime(2020, 1, 1)})
    old["system.js"].insert_one({"_id": "seven", "value": 7})
    old.command("createUser", "reports", pwd="own", roles=[])
    notes = project.assert_moves_once("3 documents")
    assert "do not move: reports" in notes and "cursorTimeoutMillis was '700000'" in notes
    assert list(new.long.find()) == list(old.pages.find())
    before, after = old.pages.index_information(), new.pages.index_information()
    assert before.keys() == after.keys() and all(before[name] == after[name] for name in ("slug_1", "title_text"))
    assert after["ends_1"]["expireAfterSeconds"] == 0 and after["ends_1"]["collation"]["locale"] == "de"
    assert new.pages.options()["validator"] == old.pages.options()["validator"]


def test_one_trial_names_all_obstacles(project, clients):
    """A view may not read more than the login may."""
    old = clients[0]
    old.admin.forgotten.insert_one({})
    old.wiki.command("create", "profiled", viewOn="system.profile", pipeline=[])
    old.wiki.stamps.update_one({}, {"$set": {"at": Timestamp(0, 0)}}, upsert=True)
    found = project.find_obstacles()
    old.admin.forgotten.drop()
    for cause in ("the database admin has data too", "profiled: not authorized", "stamps: the new server changes a document"):
        assert cause in found


def test_writes_do_not_disturb_the_trial(project, clients):
    """A unique value passes to a later document while the collection is read."""
    jobs = clients[0].wiki.jobs
    jobs.insert_many({"slot": slot} for slot in range(300))
    jobs.create_index("slot", unique=True)
    with writing(lambda number: (jobs.delete_one({"slot": number % 300}), jobs.insert_one({"slot": number % 300}))):
        for _ in range(2):
            project.rehearse()


@pytest.fixture
def disturb(project, monkeypatch):
    """Calls a function when a batch has been read and is not yet written: the copy checks for an interruption there."""
    return lambda change: monkeypatch.setattr(project.copying.host, "sleep", lambda seconds: change())


def test_a_write_stops_the_real_move(project, clients, disturb):
    """After the application has stopped, it would be lost. Where documents expire, their number proves nothing."""
    pages = clients[0].wiki.pages
    pages.insert_one({})
    disturb(lambda: pages.insert_one({}))
    with pytest.raises(ApplyError, match="pages: it has 2 documents, and its copy has 1; stop whatever else writes"):
        project.move()
    pages.create_index("ends", expireAfterSeconds=0)
    assert project.move().amount == "2 documents"


def test_a_changed_option_is_an_obstacle(project, clients, disturb):
    """No command fails here."""
    old, new = (client.wiki for client in clients)
    old.create_collection("pages", validator={"title": {"$exists": True}}, validationLevel="moderate").insert_one({"title": "a"})
    disturb(lambda: new.command("collMod", "pages", validator={}, validationLevel="strict"))
    found = project.find_obstacles()
    assert "the copy lacks the option validator of pages" in found
    assert "the option validationLevel of pages is (moderate) in the old server, and (strict) in the copy" in found


def test_a_changed_index_is_an_obstacle(project, clients, monkeypatch):
    """One index is hidden and one is dropped, after the server has made both."""
    old, new = (client.wiki for client in clients)
    old.pages.create_index("slug")
    old.pages.create_index("title")
    list_indexes = mongodb_data._list_indexes

    def change_and_list(collection):
        if collection.database.client.address[0] == NEW:
            new.command("collMod", "pages", index={"name": "slug_1", "hidden": True})
            new.pages.drop_index("title_1")
        return list_indexes(collection)

    monkeypatch.setattr(mongodb_data, "_list_indexes", change_and_list)
    with pytest.raises(ApplyError, match=r"pages: the index slug_1 is .*'hidden': True.* in the copy; the copy lacks the index title_1"):
        project.rehearse()
