"""`rotate-password` on groups that serve."""

import pymongo
import pytest

from osvc_ha.drill.client import Failure, Wire
from osvc_ha.drill.load import start_client, wait_flowing
from osvc_ha.drill.scenes import run_under

pytestmark = [pytest.mark.live, pytest.mark.timeout(400)]


@pytest.mark.timed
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
        with pytest.raises(Failure, match="WRONGPASS"):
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
