"""Three nodes for Redis or MongoDB. Nothing runs yet."""

import pytest
import redis as redis_py

from osvc_ha.lab.mongo_lab import MongoLab
from osvc_ha.lab.mongo_program import find_mongod
from osvc_ha.lab.processes import Run, reserve
from osvc_ha.lab.redis_lab import Lab
from tests.support.clusters.operated import Operated


class RedisNodes(Operated):
    def at(self, node, port=0):
        return redis_py.Redis(self.addresses[node], port or self.redis_port, decode_responses=True, socket_timeout=30)


class MongoNodes(Operated, MongoLab):
    def labels(self):
        own = {"enable": "true", "check": "mongo-primary", "port": self.write_port, "target_port": self.port}
        return {f"osvc.l4.{key}": str(value) for key, value in own.items()}

    def _settings(self, node, redis, haproxy):
        return {**super()._settings(node, redis, haproxy), "haproxy": Lab._settings(self, node, redis, haproxy)["haproxy"]}


@pytest.fixture
def redis():
    with Run() as run, reserve() as reserved:
        yield RedisNodes(run, reserved, {"down_after": "3000"}, {"check_timeout": "1000"})


@pytest.fixture
def mongo():
    if not find_mongod():
        pytest.skip("mongod is not installed")
    with Run() as run, reserve() as reserved:
        yield MongoNodes(run, reserved)
