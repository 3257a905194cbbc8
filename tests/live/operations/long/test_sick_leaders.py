"""A sick node gives the leading role of Redis and MongoDB to a healthy one."""

import pytest

from osvc_ha.lab.load import start_client, survivors
from osvc_ha.lab.scenes import run_under
from tests.support.stores.sick_leader import hand_over

pytestmark = pytest.mark.timeout(400)


def test_the_redis_master_goes_to_the_healthy_node(redis):
    """The old master runs on while its disk takes writes, and ends otherwise. No acknowledged write is lost."""
    redis.bring_up("n1")
    redis.await_whole()
    redis.await_done("n1", f"switchover {redis.path} --to n3", "cannot")
    assert not hand_over(redis, "n2", "n1", "n3", can_write=False)
    client = start_client(redis.run, "writer", redis.addresses["n2"], redis.write_port, rate=20)

    def fall_sick():
        assert hand_over(redis, "n1", "n3")
        assert (redis.await_master(), redis.role("n1")) == ("n3", "slave")
        redis.await_done("n3", f"switchover {redis.path}", "cannot")
        server = redis.server("n3")
        assert hand_over(redis, "n3", "n1", "n2", can_write=False)
        assert not redis.host.alive(server.pid)

    [ledger] = run_under([client], fall_sick)
    assert ledger.acked <= set(survivors([client], redis.addresses[redis.await_master()], redis.redis_port)[client.name])


def test_the_mongo_primary_goes_to_the_healthy_node(mongo):
    """As for Redis."""
    mongo.give("mongo", prefer_first=False, election_timeout=5200)
    mongo.start(*mongo.nodes)
    mongo.await_whole()
    old = mongo.await_master()
    bystander, heir = (node for node in mongo.nodes if node != old)
    client = mongo.client("writer", 20)

    def fall_sick():
        assert hand_over(mongo, old, heir)
        assert mongo.await_master() == heir
        mongo.await_whole()
        assert hand_over(mongo, heir, old, bystander, can_write=False)
        assert mongo.await_master() != heir

    [ledger] = run_under([client], fall_sick)
    assert ledger.acked <= mongo.kept(client)
