"""The follower looks when its group's member says that there is another primary."""

import queue
import threading

import pytest

from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.node.follower import elections
from osvc_ha.node.follower.elections import Elections
from osvc_ha.node.follower.loop import Followed
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.types import Failover, Follows, Neighbours, System

CLUSTER = Cluster("id", "calm", "n1", {"n1": Node("n1", True)}, {})
PATIENCE = 10


class Member:
    """Says what the test puts into ``says``."""

    def __init__(self):
        self.says = queue.Queue()
        self.heard = queue.Queue()

    def after(self, config, cluster, host, heard):
        self.heard.put(heard)
        said = self.says.get(timeout=PATIENCE)
        if isinstance(said, Exception):
            raise said
        return said


@pytest.fixture
def member():
    found = Member()
    yield found
    # For the thread that still waits.
    found.says.put("")


def followed(member):
    neighbours = Neighbours(None, None, None, member.after)
    return Followed(System("toy", Follows.NOTHING, (), dict, *(None,) * 4, failover=Failover(neighbours=neighbours)), None)


def test_each_election_wakes_the_loop_once(member):
    """Not what was there at the beginning, nor an answer that says the same."""
    woken = queue.Queue()
    with Elections(lambda: woken.put(True), Host()) as ears:
        for _ in range(3):
            ears.look(followed(member), CLUSTER, None, 0.0)
        for said in ("one", "one", "two", "two"):
            member.says.put(said)
        assert [member.heard.get(timeout=PATIENCE) for _ in range(5)] == ["", "one", "one", "two", "two"]
    assert woken.qsize() == 1


def test_a_member_that_was_down_is_asked_again(member, monkeypatch):
    """What it says then is news, too: it may have missed an election."""
    monkeypatch.setattr(elections, "AGAIN_SECONDS", 0.01)
    woken = threading.Event()
    with Elections(woken.set, Host()) as ears:
        ears.look(followed(member), CLUSTER, None, 0.0)
        for said in ("one", ObserveError("mongod does not run"), "", "two", "two"):
            member.says.put(said)
        assert woken.wait(PATIENCE)
