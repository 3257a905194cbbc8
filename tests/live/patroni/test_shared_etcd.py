"""An etcd with logins, as the templates make it and the stores with an image share it."""

import base64
import json
import shutil

import pytest
import requests

from osvc_ha.lab.patroni_lab import ETCD
from osvc_ha.lab.processes import wait_until
from osvc_ha.systems.patroni.state.rendering import MARK
from tests.support.clusters.operated import PATIENCE

pytestmark = pytest.mark.timeout(600)
OTHER = "/service/demo.pg2/leader"


def encode(text):
    return base64.b64encode(text.encode()).decode()


def ask_as_root(lab, *words):
    folder = lab.directory("n1") / "etcd"
    tls = f"--cacert={folder}/ca.pem", f"--cert={folder}/root.pem", f"--key={folder}/root.pem"
    done = lab.host.run(["etcdctl", f"--endpoints=https://{lab.addresses['n1']}:{lab.ports['etcd']}", *tls, *words], PATIENCE)
    assert done.code == 0, done
    return done.out


def test_a_member_reaches_only_its_own_keys(lab):
    """With all that its container can read. Its user comes back when it is lost, outlives a restore, and goes with the service."""
    lab.scope = ("n1",)
    lab.require_logins()
    lab.start_etcd("n1", "n2", "n3")
    lab.start("n1")
    ask_as_root(lab, "put", OTHER, "theirs")
    own = json.loads((lab.directory("n1") / "pg/patroni.yml").read_text().removeprefix(MARK))["etcd3"]
    client = requests.Session()
    client.trust_env, client.verify, client.cert = False, own["cacert"], own["cert"]
    # Without this header, etcd's gateway takes the member's own certificate for the client's.
    del client.headers["Accept"]

    def call(route, token="", **body):
        url = f"https://{lab.addresses['n2']}:{lab.ports['etcd']}/v3/{route}"
        return client.post(url, json=body, headers={"Authorization": token} if token else {}, timeout=30)

    token = call("auth/authenticate", name=own["username"], password=own["password"]).json()["token"]
    assert call("kv/range", token, key=encode("/service/demo.pg/leader")).json()["kvs"][0]["value"] == encode("n1")
    attempts = {
        "kv/range": {"key": encode(OTHER)},
        "kv/put": {"key": encode(OTHER), "value": encode("ours")},
        "kv/deleterange": {"key": encode("/service/demo.pg/"), "range_end": encode("/service/z")},
        "auth/disable": {},
        "cluster/member/add": {"peerURLs": ["https://127.0.0.1:1"], "isLearner": True},
    }
    for route, body in attempts.items():
        assert {call(route, login, **body).status_code for login in (token, "")} <= {400, 403, 412}, route
    with pytest.raises(requests.ConnectionError):
        client.get(f"https://{lab.addresses['n2']}:{lab.ports['peer']}/members", timeout=30)

    ask_as_root(lab, "user", "delete", own["username"])
    ask_as_root(lab, "del", "/service/demo.pg/members/n1")
    lab.must("n1", "apply patroni follow")
    wait_until("Patroni's key", lambda: ask_as_root(lab, "get", "/service/demo.pg/members/n1"), PATIENCE, 0.5)

    lab.stop("n1")
    lab.finish([lab.driver(node, "etcd", "stop") for node in lab.nodes])
    lab.others[ETCD]["instances"] = {}
    lab.publish()
    assert "Patroni's keys below /service/demo.pg/ are left out" in lab.must("n1", f"restore {ETCD} --yes")
    lab.password_file.write_text("another password of at least 32 characters")
    lab.start_etcd("n1")
    assert "theirs" in ask_as_root(lab, "get", OTHER)
    shutil.rmtree(lab.data("n1"))
    lab.start("n1")
    lab.stop("n1")
    lab.must("n1", "apply patroni unprovision")
    assert ask_as_root(lab, "user", "list").split() == ["root"]
