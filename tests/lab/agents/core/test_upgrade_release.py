"""Services that were made from the templates of a release run with this version."""

import json
import sys
from pathlib import Path

import mongo_outsider
import pytest
from agreement import agree
from ha_lab import INGRESS, REDIS, SERVICES, HaLab
from released import RELEASES, unpack

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(why_no_mongod()), reason=why_no_mongod())]
MONGO = "prod/svc/mongo"


@pytest.mark.parametrize("release", RELEASES)
def test_its_services_are_started_followed_and_stopped(agent, bench, tmp_path, release):
    """The listeners follow when the instances with Redis' master and MongoDB's primary stop."""
    unpack("service_templates", tmp_path, release)
    lab = bench.take(f"{release} {agent.version}", lambda: HaLab(agent))
    small = f"--env allow_addresses=true --env mongod={find_mongod()} --env cache_mb=256 --env oplog_mb=990"
    for path, (template, values) in {**SERVICES, MONGO: ("mongodb-replicaset", small)}.items():
        lab.file("n1", "/root/old.conf").write_text((tmp_path / "service_templates" / agent.version / f"{template}.conf").read_text())
        lab.make(path, "/root/old.conf", values)
        lab.wait(f"{path} up", lambda path=path: len(lab.placed(path)) == 3)

    def primary_behind_n3():
        asked = [sys.executable, str(Path(mongo_outsider.__file__).resolve()), "states", "17017", f"n3={lab.machines.addresses['n3']}"]
        return json.loads(Host().run(lab.machines.outside(asked)).out) == {"n3": 1}

    agree(lab)
    lab.wait("the listener leads to a primary", primary_behind_n3)
    master = lab.master()
    lab.order(master, "stop", seconds=90.0, path=REDIS)
    agree(lab, *lab.names, members=lab.others(master))
    # The first node has the highest priority.
    lab.order("n1", "stop", seconds=90.0, path=MONGO)
    lab.wait("the listener leads to the next primary", primary_behind_n3)
    for path in (MONGO, REDIS, INGRESS):
        lab.order("n1", "purge", seconds=90.0, path=path)
    lab.wait("no server", lambda: not any(lab.machines.run(node, ["pgrep", "redis-|mongod|haproxy"]).out for node in lab.names))
    bench.clear()
