"""For tests of plans: a Patroni cluster of three whose leader is n1."""

from dataclasses import replace

from osvc_ha.systems.patroni.config import parse
from osvc_ha.systems.patroni.state import Actual, Answer, Desired, Server
from osvc_ha.systems.patroni.state.keys import Stored
from osvc_ha.systems.patroni.state.rendering import MARK

NODES = {f"n{number}": f"10.0.0.{number}" for number in (1, 2, 3)}
KEYS = {"initialize": "7", "leader": "n1", "config": '{"synchronous_mode": "quorum"}', "sync": '{"sync_standby": "n2,n3", "quorum": 1}'}
LEADER = Answer("running", True, streaming={"n2": "quorum", "n3": "quorum"})
REPLICAS = dict.fromkeys(("n2", "n3"), Answer("running"))


def wanted(verb, **keywords):
    config = parse({"path": "prod/svc/pg", "password_file": "/secret", **keywords})
    return Desired(verb, config, "n1", tuple(NODES), NODES, NODES, staying=("n2", "n3"), restarts=True)


def seen(keys=(), **changed):
    well = Actual(5, 1.0, 6, files={"started": MARK}, answers={"n1": LEADER, **REPLICAS}, server=Server("", True))
    return replace(well, stored=Stored({**KEYS, **dict(keys)}), **changed)


def dead(keys=(), **changed):
    return seen(keys, **{"pid": 0, "postmaster": 0, "answers": REPLICAS, **changed})
