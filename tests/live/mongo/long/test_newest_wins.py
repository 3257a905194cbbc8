"""A member with older data meets the primary's death. The writes have w:1, so no majority protects them."""

import signal

import pymongo
import pytest

from osvc_ha.planner.types import Verb

pytestmark = pytest.mark.timeout(300)


def connect(group, node):
    return pymongo.MongoClient(group.addresses[node], group.port, directConnection=True, w=1, readPreference="nearest")


def has_write(group, node):
    with connect(group, node) as client:
        return client.shop.orders.count_documents({}) == 1


def write_through(group, primary, secondary):
    with connect(group, primary) as client:
        client.shop.orders.insert_one({})
    group.eventually(lambda: has_write(group, secondary), 60)


def test_a_member_that_was_away_does_not_win_by_its_priority(running):
    """No follower asks for the election. That member is the primary again in the end, but only with the write."""
    running.stop("n1")
    primary = running.await_primary()
    (fresh,) = {"n2", "n3"} - {primary}
    write_through(running, primary, fresh)
    running.signal(primary, signal.SIGKILL)
    running.placed.add("n1")
    running.start("n1")
    assert has_write(running, running.await_primary())
    running.eventually(lambda: running.primary() == "n1", 60)
    assert has_write(running, "n1")


def test_a_takeover_lets_the_winner_catch_up_with_a_member_that_cannot_be_elected(make_group):
    """That member has no vote, and the only copy of the write. Both voters return as the primary's node falls silent."""
    group = make_group(4, election_timeout="120000")
    group.start()
    group.eventually(lambda: group.primary() == "n1" and group.settled(), 60)
    # Otherwise the voters might fetch the write before the election.
    config = group.ask("n1", "replSetGetConfig")["config"]
    config["settings"]["chainingAllowed"] = False
    group.ask("n1", "replSetReconfig", {**config, "version": config["version"] + 1}, seconds=30)
    (fresh,) = (node for node, votes in group.votes().items() if not votes)
    voters = sorted({"n2", "n3", "n4"} - {fresh})
    for node in voters:
        group.signal(node, signal.SIGKILL)
    write_through(group, "n1", fresh)
    group.signal("n1", signal.SIGSTOP)
    group.dead = {"n1"}
    group.start(*voters)
    group.eventually(lambda: all(group.ask(node, "hello")["secondary"] for node in voters), 60)
    group.reconcile(voters[0], Verb.TAKEOVER)

    def find_writable():
        return [node for node in voters if group.ask(node, "hello")["isWritablePrimary"]]

    group.eventually(lambda: bool(find_writable()), 60)
    assert has_write(group, find_writable()[0])
