"""The local cluster with a MongoDB replica set as its service."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing

from osvc_ha.planner.errors import ApplyError

from .load import Client, start_module
from .mongo_program import find_mongod
from .process import Process
from .processes import wait_until
from .redis_lab import Lab

SET = "demo"
# Milliseconds; the keyword's default is 10000.
ELECTION_TIMEOUT = 2000
STATUS_SECONDS = 2.0


class MongoLab(Lab):
    """Nodes n1..n3 with a mongod each."""

    path = "demo/svc/mongo"
    system = "mongo"

    @property
    def port(self) -> int:
        """Of mongod, on every node."""
        return self.redis_port

    def labels(self) -> Mapping[str, str]:
        """Return no labels: MongoDB's drivers find the primary without HAProxy."""
        return {}

    def _settings(self, node: str, redis: Mapping[str, str], haproxy: Mapping[str, str]) -> dict[str, dict[str, str]]:
        keywords = {
            "path": self.path,
            "replica_set": SET,
            "port": str(self.port),
            # The nodes share one machine, and have no host names.
            "allow_addresses": "true",
            "directory": str(self.directory(node) / "mongo"),
            "mongod": find_mongod(),
            "cache_mb": "256",
            "oplog_mb": "990",
            "election_timeout": str(ELECTION_TIMEOUT),
            "prefer_first": "false",
            "seedlists": str(self.directory(node) / "seedlists"),
        }
        return {"mongo": keywords}

    def server(self, node: str) -> Process:
        """Return the mongod of one node."""
        return self.run.adopt(f"mongod {node}", self.directory(node) / "mongo" / "mongod.pid")

    def roles(self) -> dict[str, str]:
        """Map each node to PRIMARY, SECONDARY …; "" for a node that does not answer."""
        from osvc_ha.systems.mongo.client.link import Peer, Trouble, session

        found = dict.fromkeys(self.nodes, "")
        for node, address in self.addresses.items():
            try:
                with session(Peer(address, self.port), STATUS_SECONDS) as talk:
                    members = talk.ask("replSetGetStatus")["members"]
                    found[node] = next(str(member["stateStr"]) for member in members if member.get("self"))
            except Trouble, StopIteration:
                continue
        return found

    def leaders(self) -> list[str]:
        """Return the nodes that say they are primary."""
        return [node for node, role in self.roles().items() if role == "PRIMARY"]

    def named_master(self) -> str:
        """Return the one node that says it is primary, or ""."""
        found = self.leaders()
        return found[0] if len(found) == 1 else ""

    def await_complete(self) -> None:
        """Wait for one primary and two secondaries."""
        wait_until("a primary and two secondaries", lambda: sorted(self.roles().values()) == ["PRIMARY", "SECONDARY", "SECONDARY"], 30.0)

    def _settled(self, node: str) -> bool:
        """Has this member known the primary for so long that its death would not be taken for a crash loop?"""
        from osvc_ha.systems.mongo.client.link import Peer, Trouble, session
        from osvc_ha.systems.mongo.plan.takeover import YOUNG_SECONDS

        try:
            with session(Peer(self.addresses[node], self.port), STATUS_SECONDS) as talk:
                status = talk.ask("replSetGetStatus")
        except Trouble:
            return False
        elected = [member["electionDate"] for member in status["members"] if member["stateStr"] == "PRIMARY"]
        if not elected:
            return False
        # The plan counts from the start of the term. That comes after the election, whose date also lacks the fraction of its second.
        began = max(elected[0], status.get("electionParticipantMetrics", {}).get("newTermStartDate", elected[0]))
        return bool((status["date"] - began).total_seconds() > YOUNG_SECONDS + 1)

    def client(self, name: str, rate: float) -> Client:
        """Return a client that writes like an application: with the set's names, majority writes, and the driver's retries."""
        return start_module(self.run, name, "osvc_ha.lab.mongo_client", (self.uri, name, str(rate)))

    @property
    def uri(self) -> str:
        """For drivers."""
        hosts = ",".join(f"{address}:{self.port}" for address in self.addresses.values())
        return f"mongodb://{hosts}/?replicaSet={SET}&w=majority&retryWrites=true&connectTimeoutMS=2000"

    def kept(self, client: Client) -> frozenset[int]:
        """Return the writer's numbers that a majority of the set has. ApplyError when they cannot be read."""
        from pymongo.errors import PyMongoError

        from osvc_ha.plugins.collection import Collection

        try:
            with closing(Collection(self.uri, client.key, readConcernLevel="majority", serverSelectionTimeoutMS=10000)) as numbers:
                return frozenset(numbers.newest(0))
        except PyMongoError as error:
            raise ApplyError(f"cannot read the acknowledged writes: {error}") from error
