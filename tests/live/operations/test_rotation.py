"""`rotate-password` and `rotate-keyfile` on groups that serve."""

from concurrent.futures import ThreadPoolExecutor

import pymongo
import pytest

from osvc_ha.lab.client import Failure, Wire
from osvc_ha.lab.load import start_client, wait_flowing
from osvc_ha.lab.scenes import run_under

pytestmark = pytest.mark.timeout(400)


@pytest.mark.long
def test_no_client_of_redis_fails_however_often_a_rotation_is_interrupted(redis):
    """A restart in between keeps both passwords. Afterwards the old one is refused, and the master can be moved."""
    redis.own_passwords("old")
    auth = redis.write("credentials/redis", ":old", 0o600)
    redis.give("haproxy", credentials_dir=auth.parent)
    redis.set_env({"osvc.l4.auth": str(auth)})
    redis.start(*redis.nodes)
    redis.start_front_doors()

    def under_load(password, act):
        client = start_client(redis.run, password, redis.addresses["n2"], redis.write_port, rate=50, timeout=5, password=password)
        wait_flowing([client], seconds=60)
        began = redis.host.now()
        assert [op for op in run_under([client], act)[0].failed if op.at > began] == []

    assert "without spaces" in redis.rotate("two words").err
    under_load("old", lambda: redis.rotate_interrupted("new", "check", "accept", "store", "use"))
    redis.stop("n3")
    assert "its instance is down" in redis.rotate("new").err
    redis.start("n3")
    Wire(redis.addresses["n3"], redis.redis_port, 5, password="old").close()
    under_load("new", lambda: redis.rotate("new", "--finish"))
    redis.stop("n1")
    redis.start("n1")
    for address in redis.addresses.values():
        assert Wire(address, redis.write_port, 5, password="new").ask([("SET", "a", "1")]) == ["OK"]
        with pytest.raises(Failure, match="invalid username-password"):
            Wire(address, redis.redis_port, 5, password="old")


def test_mongo_gets_its_password_after_an_interruption(mongo):
    """A client that is connected goes on."""
    mongo.nodes = ("n1", "n2")
    mongo.own_passwords("old")
    mongo.give("mongo", username="admin", election_timeout=5200, keyfile=mongo.write("keyfile", "thekeyfile", 0o600))
    mongo.start(*mongo.nodes)
    with pymongo.MongoClient(mongo.uri, username="admin", password="old") as client:
        client.shop.orders.insert_one({})
        mongo.rotate_interrupted("new", "accept", "store")
        client.shop.orders.insert_one({})
    with pymongo.MongoClient(mongo.uri, username="admin", password="new") as client:
        assert client.shop.orders.count_documents({}) == 2
    mongo.start(*mongo.nodes)


@pytest.mark.timeout(600)
@pytest.mark.long
def test_mongo_gets_another_keyfile_while_it_serves(mongo):
    """The command is killed on its way, and a third key is refused until it has been repeated. Then the old key is refused."""
    mongo.own_passwords("secret")
    for node in mongo.nodes:
        mongo.give("mongo", node, username="admin", election_timeout=5200, keyfile=mongo.write(f"{node}/key", "theold\nkey\n", 0o400))
    mongo.start(*mongo.nodes)
    mongo.await_whole()
    assert "of base64" in mongo.rotate("no key!", what="keyfile").err
    assert mongo.rotate("thenewkey", what="keyfile", dies_at="store").code == -9
    assert "end that one first" in mongo.rotate("athirdkey", what="keyfile").err
    with pymongo.MongoClient(mongo.uri, username="admin", password="secret") as client, ThreadPoolExecutor() as pool:
        job, written = pool.submit(mongo.rotate, "thenewkey", what="keyfile"), []
        mongo.host.wait(lambda: written.append(client.shop.orders.insert_one({})) or job.done(), 400, 0.2)
        assert job.result().code == 0 and client.shop.orders.count_documents({}) == len(written)
    for address in mongo.addresses.values():
        member = f"mongodb://__system:theoldkey@{address}:{mongo.port}/local?directConnection=true"
        with pymongo.MongoClient(member) as client, pytest.raises(pymongo.errors.OperationFailure, match="Authentication failed"):
            client.admin.command("ping")
