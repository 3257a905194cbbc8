"""`osvc-ha VERB SERVICE`, typed on a node that is not the one where the work is done."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from redis import Redis

from osvc_ha.lab.load import start_client, survivors
from osvc_ha.lab.scenes import run_under

pytestmark = pytest.mark.timeout(400)


@pytest.mark.long
def test_the_redis_master_goes_to_the_named_node_and_the_old_one_runs_on(redis):
    """n3 is preferred for the move, and no follower may undo that meanwhile. No acknowledged write is lost."""
    redis.bring_up("n1")
    redis.await_whole()
    pid = redis.at("n1").info()["process_id"]
    redis.await_done("n1", f"switchover {redis.path} --to n3", "cannot")
    assert not redis.switch_over("n2", "--to=n3")["done"] and redis.await_master() == "n1"
    assert "choose one of n1 n2 n3" in redis.cli("n2", f"switchover {redis.path} --to n7 --yes").err
    astray = redis.cli("n2", f"switchover {redis.path} --yes", redis.via().replace("{node}", "n3"))
    assert astray.code == 2 and "--via leads to n3 instead of n1" in astray.err
    client = start_client(redis.run, "writer", redis.addresses["n2"], redis.write_port, rate=20)

    def beside_a_busy_follower():
        with ThreadPoolExecutor() as pool:
            moved = pool.submit(redis.switch_over, "n2", "--to=n3", "--yes")
            while not moved.done():
                redis.cli("n3", "apply redis follow")
        assert moved.result()["to"] == "n3"

    [ledger] = run_under([client], beside_a_busy_follower)
    assert ledger.acked <= set(survivors([client], redis.addresses["n3"], redis.redis_port)[client.name])
    assert (redis.await_master(), redis.role("n1"), redis.at("n1").info()["process_id"]) == ("n3", "slave", pid)
    assert "n3 leads already" in redis.outside(f"switchover {redis.path} --to n3 --yes").out
    redis.stop("n2")
    assert redis.outside(f"switchover {redis.path} --to n2 --yes").code == 4 and redis.await_master() == "n3"


@pytest.mark.long
def test_the_mongo_primary_goes_to_the_named_node_and_back(mongo):
    """MongoDB alone would choose the first secondary, and would not elect the old primary again at once."""
    mongo.give("mongo", prefer_first=False, election_timeout=5200)
    mongo.start(*mongo.nodes)
    mongo.await_whole()
    old = mongo.await_master()
    bystander, heir = (node for node in mongo.nodes if node != old)
    pid, client = mongo.server(old).pid, mongo.client("writer", 20)

    def there_and_back():
        for node in (heir, old):
            assert mongo.switch_over(bystander, "--to", node, "--yes")["to"] == node == mongo.await_master()

    [ledger] = run_under([client], there_and_back)
    assert ledger.acked <= mongo.kept(client) and mongo.server(old).pid == pid


def test_a_mongo_primary_that_would_take_the_role_back_stays(mongo):
    """Services from older templates prefer their first node."""
    mongo.give("mongo", prefer_first=True, election_timeout=5200)
    mongo.start(*mongo.nodes)
    assert mongo.host.wait(lambda: mongo.named_master() == "n1", 120, 0.5)
    mongo.await_whole()
    done = mongo.cli("n1", f"switchover {mongo.path} --yes", mongo.via())
    assert done.code == 4 and "set prefer_first=false" in done.err


def test_one_command_restores_redis_on_all_nodes(redis, agent_keys):
    """The file travels to the first node. A file that is cut off, here or on its way, changes no node."""
    redis.give("redis", allow_stop_without_handover=True)
    redis.start(*redis.nodes)
    redis.at("n1").pipeline(False).set("order", "7").wait(2, 20000).execute()
    file = json.loads(redis.must("n1", f"backup {redis.path} --format json --to", redis.run.directory / "saved", redis.via()))["backup"]
    redis.at("n1").set("order", "spoilt")
    restore = f"restore {redis.path} --yes"
    assert redis.cli("n3", restore, file, redis.via()).code == 4
    redis.stop("n3", "n2", "n1")
    assert "which does not take it" in redis.cli("n3", restore, file, "--accept-gap").err
    assert "FILE is missing" in redis.cli("n3", restore).err
    assert redis.cli("n3", restore, redis.write("half.rdb", "REDIS0010"), redis.via()).code == 2
    lossy = redis.via().replace("=", "=sh -c 'head -c 20 | $0 \"$@\"' ")
    assert "20 of" in redis.cli("n3", restore, file, lossy).err
    assert "n2 becomes empty" in redis.must("n3", restore, file, "--dry-run", redis.via())
    assert not list(redis.run.directory.glob("n*/redis/before-restore-*"))
    done = redis.outside(restore, file)
    assert done.code == 0 and "done; start the service" in done.out, done
    redis.start(*redis.nodes)
    assert [redis.at(node).get("order") for node in redis.nodes] == ["7"] * 3


def test_a_password_is_changed_from_outside_of_the_service(redis):
    """It is in no output."""
    redis.nodes = ("n1", "n2")
    redis.own_passwords("old")
    redis.start(*redis.nodes)
    done = redis.outside(f"rotate-password {redis.path} --yes --finish --new", redis.write("new", "Pw4711x", 0o600))
    assert done.code == 0 and "Pw4711x" not in done.out + done.err, done
    assert all(Redis(redis.addresses[node], redis.redis_port, password="Pw4711x").ping() for node in redis.nodes)
