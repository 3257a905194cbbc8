"""Redis, MongoDB and PostgreSQL as clients see them: writers at every node's listener, and what the servers say of each other."""

import contextlib
import itertools
import threading
import time

import psycopg
import pymongo
import redis

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.drills import LONG, load_drill
from tests.support.clusters.ha_lab import REDIS
from tests.support.nodes.node_looks import inside

ERRORS = (HaError, psycopg.Error, pymongo.errors.PyMongoError, redis.RedisError)
PAUSE, SECONDS = 0.2, 2


class Group:
    """acknowledged: number -> when. served: node -> when the last write that its listener took began."""

    name, path, door = "", "", 0

    def __init__(self, lab, **keywords):
        self.addresses = {node: lab.machines.addresses[node] for node in lab.names}
        self.acknowledged, self.served, self.ended = {}, dict.fromkeys(lab.names, 0.0), threading.Event()
        self._config, self._numbers = load_system(self.name).parse({"path": self.path, **keywords}), itertools.count(1)

    def _opened(self, node, seconds=LONG):
        return contextlib.closing(load_drill(self.name).store(self._config, self.addresses[node], self.door, seconds, Host()))

    def begin(self):
        """False while the listener is closed."""
        try:
            with self._opened("n1") as store:
                store.prepare()
        except ERRORS:
            return False
        for node in self.addresses:
            threading.Thread(target=self._write, args=(node,), daemon=True).start()
        return True

    def _write(self, node):
        while not self.ended.wait(2 * PAUSE):
            with contextlib.suppress(*ERRORS), self._opened(node, SECONDS) as store:
                while not self.ended.wait(PAUSE):
                    number, began = next(self._numbers), time.monotonic()
                    store.write(number)
                    self.acknowledged[number], self.served[node] = time.monotonic(), began

    def lost(self):
        """When each write was acknowledged that has vanished since the last call."""
        due = set(self.acknowledged.copy())
        with self._opened("n1") as store:
            return [self.acknowledged.pop(number) for number in due - set(store.newest(2**30))]

    def leads(self, node):
        """Does its server say so, whatever the state of the others?"""
        try:
            return self._replicas(self.addresses[node]) is not None
        except ERRORS:
            return False

    def leader(self):
        """The one node that takes writes, with the two others in step. AssertionError for anything else."""
        seen = {node: self._replicas(address) for node, address in self.addresses.items()}
        assert [one for one in seen.values() if one is not None] == [(2, 2)], f"{self.name}: (replicas in step, known) by leader: {seen}"
        return next(node for node in seen if seen[node])


class Redis(Group):
    name, path, door = "redis", REDIS, 16379

    def _replicas(self, address):
        with redis.Redis(address, socket_timeout=SECONDS, retry=None) as client:
            said = client.info("replication")
        states = [said.get(f"slave{number}", {}).get("state") for number in range(said["connected_slaves"])]
        return (states.count("online"), len(states)) if said["role"] == "master" else None


class Mongo(Group):
    name, path, door = "mongo", "prod/svc/mongo", 17017

    def _replicas(self, address):
        with pymongo.MongoClient(address, directConnection=True, timeoutMS=1000 * SECONDS) as client:
            states = [one["stateStr"] for one in client.admin.command("replSetGetStatus")["members"]]
            hello = client.admin.command("hello")
        return (states.count("SECONDARY"), len(hello["hosts"]) - 1) if hello["isWritablePrimary"] else None


class Patroni(Group):
    name, path, door = "patroni", "prod/svc/pg", 15432
    QUESTION = """SELECT (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'),
        (SELECT count(*) FROM pg_replication_slots) WHERE NOT pg_is_in_recovery()"""

    def __init__(self, lab, folder):
        with open(inside(lab, "n1", "/etc/osvc_ha/secrets/prod.pg/password")) as file:
            self._password = file.read().strip()
        Host().replace(folder / "password", self._password, 0o600)
        super().__init__(lab, password_file=str(folder / "password"))

    def _replicas(self, address):
        with psycopg.connect(host=address, user="postgres", password=self._password, connect_timeout=SECONDS) as session:
            return session.execute(self.QUESTION).fetchone()
