"""Services that were made from the templates of the first release run with this version.

The later releases lie between these templates and today's. tests/unit/service_templates/test_trees.py checks their keywords.
"""

import json
import sys
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod, why_no_mongod
from tests.support.clients import mongo_outsider
from tests.support.clusters.agent_lab import ADMIT_OUTSIDER
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import INGRESS, QUICK, REDIS
from tests.support.inputs.released import unpack

pytestmark = [pytest.mark.timeout(900), pytest.mark.skipif(bool(why_no_mongod()), reason=why_no_mongod())]
MONGO = "prod/svc/mongo"


def test_its_services_are_started_followed_and_stopped(installed, tmp_path):
    """The listeners follow when the instances with Redis' master and MongoDB's primary stop."""
    unpack("service_templates", tmp_path)
    lab = installed
    small = f"--env allow_addresses=true --env mongod={find_mongod()} --env cache_mb=256 --env oplog_mb=990"
    services = {INGRESS: ("l4-ingress", ""), REDIS: ("redis-sentinel", QUICK), MONGO: ("mongodb-replicaset", small)}
    for path, (template, values) in services.items():
        lab.file("n1", "/root/old.conf").write_text((tmp_path / "service_templates" / lab.agent.version / f"{template}.conf").read_text())
        lab.make(path, "/root/old.conf", f"{values} {ADMIT_OUTSIDER}")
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
    # Agent 2.1 keeps the order to purge for a while, and the next test needs the first two names.
    for path in (REDIS, INGRESS, MONGO):
        lab.order("n1", "purge", seconds=90.0, path=path)
    lab.wait("no server", lambda: not any(lab.machines.run(node, ["pgrep", "redis-|mongod|haproxy"]).out for node in lab.names))
