"""Certificates that are renewed while the servers run."""

import os
import ssl
from concurrent.futures import ThreadPoolExecutor

import pymongo
import pytest
import redis as redis_py

from osvc_ha.lab.processes import listening
from osvc_ha.lab.programs import why_missing
from tests.support.inputs.dated_certificates import issue, write_pem

pytestmark = pytest.mark.timeout(400)


@pytest.mark.long
def test_redis_takes_renewals_of_all_nodes_at_once_and_refuses_a_wrong_name(redis):
    """A client keeps its connection, and never two Sentinels are away. HAProxy's copy is renewed, too."""
    for node in redis.nodes:
        ca, own = redis.certify(node)
        redis.give("redis", node, tls=True, tls_ca=ca, tls_cert=own, tls_key=own)
    copy = redis.write("credentials/demo.redis.pem", own.read_text(), 0o600)
    redis.set_env({"osvc.l4.check_cert": str(copy)})
    redis.start(*redis.nodes)
    tls = {"ssl": True, "ssl_ca_certs": ca, "ssl_certfile": own, "ssl_exclude_verify_flags": [ssl.VERIFY_X509_STRICT]}
    client = redis_py.Redis(redis.addresses["n1"], redis.redis_port, **tls)
    connection = client.client_id()

    redis.certify("n2", "DNS:other.example.com")
    assert f"lacks the name {redis.addresses['n2']}" in redis.must("n2", "apply redis follow")
    assert not redis.shows_its_file("n2", redis.redis_port)

    redis.give("redis", "n1", tls_cert=own, tls_key=own)
    assert "older certificate" not in redis.must("n1", "apply redis follow"), "its servers read another file"
    redis.give("redis", "n1", **dict.fromkeys(("tls_cert", "tls_key"), redis.directory("n1") / "member.pem"))

    texts, away = [redis.certify(node)[1].read_text() for node in redis.nodes], set()
    with ThreadPoolExecutor() as pool:
        jobs = [pool.submit(redis.await_done, node, "apply redis follow", "older certificate") for node in redis.nodes]

        def all_done():
            away.add(sum(not listening(address, redis.sentinel_port) for address in redis.addresses.values()))
            return all(job.done() for job in jobs)

        assert redis.host.wait(all_done, 200) and not any(job.result() for job in jobs)
    assert all(redis.shows_its_file(node, port) for node in redis.nodes for port in (redis.redis_port, redis.sentinel_port))
    assert max(away) <= 1 and client.client_id() == connection and copy.read_text() in texts


def test_mongod_takes_a_renewal_and_refuses_a_wrong_name(mongo, agent_keys):
    """Without a restart, and also as an account that reads only copies. A backup speaks TLS."""
    mongo.nodes = ("n1",)
    ca, own = mongo.certify("n1")
    ca = mongo.write("public.pem", ca.read_text().partition("END PRIVATE KEY-----\n")[2])
    mongo.run.directory.chmod(0o755)
    mongo.give("mongo", tls=True, tls_ca=ca, tls_cert_key=own, user="" if os.geteuid() else "nobody")
    mongo.start("n1")
    pid = mongo.server("n1").pid
    mongo.certify("n1", "DNS:other.example.com")
    assert "lacks the name" in mongo.must("n1", "apply mongo follow") and not mongo.shows_its_file("n1", mongo.port)
    mongo.certify("n1")
    assert "older certificate" not in mongo.must("n1", "apply mongo follow")
    assert mongo.shows_its_file("n1", mongo.port) and mongo.server("n1").pid == pid
    with pymongo.MongoClient(mongo.uri, tlsCAFile=str(ca)) as client:
        client.shop.orders.insert_one({})
    assert why_missing("mongodump") or "is complete" in mongo.must("n1", f"backup {mongo.path} --here --to {mongo.run.directory}/saved")
    write_pem(ca, issue("ca", 3))
    assert f"the certificate ca of {ca} expires on" in mongo.cli("n1", "status mongo --format json").out
