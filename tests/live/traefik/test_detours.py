"""n1 does not reach n3, where the service runs: it has an address for n3 at which nobody answers. No follower runs."""

from __future__ import annotations

import socket
from dataclasses import replace

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Verb
from osvc_ha.systems.traefik.state import Settings
from osvc_ha.systems.traefik.state.rendering import name_for

PATIENCE = 30.0
SHOP, STAFF = "shop.ha.example.com", "staff.ha.example.com"
INSIDER, STRANGER = "127.0.77.7", "127.0.88.8"


@pytest.fixture(scope="module")
def services(lab, containers):
    """One for everybody, and one with an allow list."""
    office = {
        "traefik.http.routers.staff.rule": f"Host(`{STAFF}`)",
        "traefik.http.routers.staff.middlewares": "office",
        "traefik.http.middlewares.office.ipallowlist.sourcerange": ",".join(
            ("127.0.0.1", INSIDER, "127.0.66.0/24", *lab.addresses.values())
        ),
    }
    for name, labels in (("shop", {}), ("staff", office)):
        containers.run(name, "n3", **labels)
        lab.service(name, ["n3"], **labels)


@pytest.fixture(params=("3.0.0", "3.7.15"))
def cut(request, lab, containers, services, make_door, monkeypatch):
    """The Traefiks, and the set of the nodes whose agents miss n3."""
    whole, missing = lab.cluster, set()

    def cluster(local):
        seen = whole(local)
        n3 = replace(seen.nodes["n3"], alive=local not in missing)
        n3 = replace(n3, labels={"osvc_ha_address": "127.0.66.3"}) if local == "n1" else n3
        left = {
            path: replace(one, instances={node: at for node, at in one.instances.items() if node != "n3"})
            for path, one in seen.objects.items()
        }
        return replace(seen, nodes={**seen.nodes, "n3": n3}, objects=left if local in missing else seen.objects)

    monkeypatch.setattr(lab, "cluster", cluster)
    doors = {node: make_door(node, request.param if node != "n3" else "3.7.15") for node in lab.addresses}
    with socket.create_server(("127.0.66.3", lab.ports[0])):
        for node, door in doors.items():
            door.keywords["relay"] = "true"
            door.serve(*(containers.settings(node) if node == "n3" else ()))
            door.do(Verb.START)
        yield doors, missing


def serves(door):
    return lambda: door.ask(SHOP, method="POST", body=b"x").words.get("node") == "n3"


def test_requests_go_through_a_node_that_reaches_the_service(lab, containers, cut):
    """Also when n1's agent has given n3 up, and no longer when n2's has, too."""
    doors, missing = cut
    wait_until("n3 knows its container", serves(doors["n3"]), PATIENCE)
    wait_until("the warning", lambda: "node n3: requests go through another node" in str(doors["n1"].health().lines), PATIENCE)
    answer = doors["n1"].ask(SHOP, client=INSIDER)
    assert (answer.words["node"], answer.words["hop"], answer.words["from"].strip(",")) == ("n3", "n1", INSIDER)
    wait_until("n3 has the list", lambda: doors["n1"].ask(STAFF, client=INSIDER).status == 200, PATIENCE)
    assert doors["n1"].ask(STAFF, client=STRANGER).status == 403
    # The name is no way for a client: n3 would take it for n2.
    relay = name_for("n3", Settings("hop.ha.example.com", ""))
    assert [doors["n2"].ask(relay, "/", client=client).status for client in (STRANGER, "127.0.0.1")] == [404, 418]
    missing.add("n1")
    doors["n1"].do(Verb.FOLLOW)
    wait_until("n1 still serves", serves(doors["n1"]), PATIENCE)
    missing.add("n2")
    doors["n2"].do(Verb.FOLLOW)
    wait_until("n2 relays no new connection", lambda: doors["n2"].ask(relay, "/", client="127.0.0.1").status == 404, PATIENCE)
    # n1 uses its open connections for as long as n3 answers on them.
    doors["n3"].process.kill()
    wait_until("a dead node gets no clients", lambda: doors["n1"].ask(SHOP).status == 503, PATIENCE)
    doors["n3"].serve(*containers.settings("n3"))
    missing.remove("n2")
    doors["n2"].do(Verb.FOLLOW)
    wait_until("n3 is back", serves(doors["n1"]), PATIENCE)
