"""docs/start.md on nodes that boot, and what status and doctor say there."""

import json

import pytest

from tests.support.clusters.boot_lab import BEYOND

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(1800)]


def test_after_the_page_the_doctor_has_no_warning(cluster):
    """On any node, and --fix has nothing left to do."""

    def complaints():
        checks = (one for name in cluster.names for one in json.loads(cluster.osvc_ha(name, "doctor", "--format=json").out)["checks"])
        cluster.seen = [one for one in checks if one["verdict"] in ("warn", "fail") and one["name"] not in BEYOND]
        return cluster.seen

    cluster.wait("no warning", lambda: not complaints())
    assert [
        one for one in json.loads(cluster.osvc_ha("n2", "doctor", "--fix", "--format=json").out)["fixes"] if one["check"] not in BEYOND
    ] == []


def test_status_has_a_row_for_each_data_service(cluster):
    """With the backup that another node has taken."""
    cluster.shell("n1", "osvc-ha backup prod/svc/redis")
    cluster.wait("the backup on n1's page", lambda: cluster.status("n1", "prod/svc/redis")[1]["stores"][0]["backup_age"] is not None)
    code, document = cluster.status("n2")
    rows = {one["system"]: one for one in document["stores"]}
    assert code == 0 and document["reasons"] == []
    assert {name: (one["leader"] in cluster.names, one["in_sync"]) for name, one in rows.items()} == dict.fromkeys(rows, (True, 3))
    assert sorted(rows) == ["etcd", "mongo", "patroni", "redis"]
    assert (rows["redis"]["url"], rows["patroni"]["url"]) == ("redis://n2:6379", "postgresql://n2:15432")
    assert list(cluster.status("n2", "pg")[1]["services"]) == ["prod/svc/pg"]
    assert "prod/svc/redis" in cluster.osvc_ha("n2", "password", "prod/svc/reddis").err


def test_a_second_redis_with_the_default_ports_harms_nothing(cluster):
    """Its name sorts first. Status names the free ports, and the listener's owner as HAProxy has it."""
    second = "prod/svc/cache"
    cluster.order("n1", "create", path=second, file=cluster.template("redis"), values="")
    cluster.wait("its order", lambda: cluster.machines.run("n1", ["om", second, "provision"]).code == 0)
    cluster.wait(
        "the free ports", lambda: "--env port=16380 --env sentinel_port=26380 --env osvc.l4.port=6380" in str(cluster.status("n2"))
    )
    assert [one["listener"] for one in cluster.status("n2")[1]["listeners"] if one["port"] == 6379] == ["prod/svc/redis:main"]
    cluster.machines.run("n1", ["om", second, "abort"])
    cluster.wait("its removal", lambda: not cluster.machines.run("n1", ["om", second, "delete"]).code)
    cluster.await_serving()
    assert cluster.shell("n1", "REDISCLI_AUTH=$(osvc-ha password prod/svc/redis) redis-cli -h n3 get hello").strip() == "world"
