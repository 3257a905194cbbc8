"""Clients of a service on three nodes: it moves, dies, and is nowhere."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from osvc_ha.admin.operations.asking import ask_services
from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Verb

PATIENCE = 30.0
SHOP = "shop.ha.example.com"


def follow(doors) -> None:
    """What the followers do after a change of placement."""
    for door in doors.values():
        door.do(Verb.FOLLOW)


def answered_by(door, node: str, name: str = SHOP) -> Callable[[], bool]:
    """Does the service on that node answer a client of this one?"""
    return lambda: door.ask(name).words.get("node") == node


def test_a_service_is_reached_through_every_node(lab, containers, doors) -> None:
    """First the instance of the node itself, else another one, in one hop and under the service's own name."""
    containers.run("shop", "n1")
    lab.service("shop", ["n1"])
    follow(doors)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)
    answer = doors["n3"].ask("shop.n3.ha.example.com")
    assert (answer.words["host"], answer.words["hop"]) == (SHOP, "n3")
    assert doors["n1"].ask(SHOP).words["hop"] == ""
    containers.run("shop", "n3")
    wait_until("n3 has its own now", answered_by(doors["n3"], "n3"), PATIENCE)


def test_each_name_with_the_node_in_it_is_passed_on_under_its_own_common_name(lab, containers, doors) -> None:
    """One rule has two of them, and the other node knows neither."""

    def write_rule(node: str) -> dict[str, str]:
        names = (f"{name}.{domain}" for name in ("shop", "tv") for domain in ("ha.example.com", f"{node}.ha.example.com"))
        return {"traefik.enable": "true", "traefik.http.routers.shop.rule": " || ".join(f"Host(`{name}`)" for name in names)}

    containers.run("shop", "n1", **write_rule("n1"))
    lab.service("shop", ["n1"], **write_rule("{nodename}"))
    follow(doors)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)
    hosts = [doors["n3"].ask(f"{name}.ha.example.com").words.get("host") for name in ("shop", "shop.n3", "tv", "tv.n3")]
    assert hosts == [SHOP, SHOP, "tv.ha.example.com", "tv.ha.example.com"]


def test_the_status_asks_a_route_through_every_node_as_a_client_does(lab, containers, doors) -> None:
    """A container that has died serves nobody, although the agent still calls it up."""

    def ask_nodes() -> dict[str, str]:
        keywords = {"type": "hatraefik", **doors["n1"].keywords}
        traefik = replace(lab.objects["prod/svc/shop"], path="prod/svc/http", config={"app#1": keywords})
        cluster = replace(lab.cluster("n1"), objects={**lab.objects, traefik.path: traefik})
        return {answer.question.node: answer.refusal for answer in ask_services(cluster, ["prod/svc/shop"], Host())}

    containers.run("shop", "n1")
    lab.service("shop", ["n1"])
    follow(doors)
    wait_until("every node serves", lambda: ask_nodes() == dict.fromkeys(doors, ""), PATIENCE)
    doors["n2"].process.kill()
    assert ask_nodes() == {"n1": "", "n2": "connection refused", "n3": ""}
    doors["n2"].serve(*containers.settings("n2"))
    containers.kill("shop", "n1")
    assert all(ask_nodes().values())


def test_t12_a_killed_service_is_taken_over_at_once(lab, containers, doors) -> None:
    """The other node answers before anybody has written a file, and a POST is not lost either."""
    for node in ("n1", "n2"):
        containers.run("shop", node)
    lab.service("shop", ["n1", "n2"])
    follow(doors)
    wait_until("n1 has its own", answered_by(doors["n1"], "n1"), PATIENCE)
    containers.kill("shop", "n1")
    wait_until("n2 answers for n1", answered_by(doors["n1"], "n2"), PATIENCE)
    assert {doors["n3"].ask(SHOP, method="POST", body=b"x" * 1000).words.get("node") for _ in range(10)} == {"n2"}


def test_a_post_is_not_sent_twice(lab, containers, doors) -> None:
    """When a node dies while its service works on a request, nobody knows how far it came. The other node gets only its own."""
    for node in ("n1", "n2"):
        containers.run("shop", node)
    lab.service("shop", ["n1", "n2"])
    follow(doors)
    seen: set[str] = set()
    wait_until("n3 leads to both", lambda: seen.add(doors["n3"].ask(SHOP).words.get("node", "")) or {"n1", "n2"} <= seen, PATIENCE)
    with ThreadPoolExecutor() as pool:
        sent = [pool.submit(doors["n3"].ask, SHOP, "/cgi-bin/who?slow", "POST", b"x") for _ in range(2)]
        wait_until("both work on it", lambda: containers.busy() == {"n1", "n2"}, PATIENCE, every=0.02)
        doors["n1"].process.kill()
        assert sorted(one.result().status for one in sent) == [200, 502]
    doors["n1"].serve(*containers.settings("n1"))


def test_a_service_that_moves_is_followed(lab, containers, doors) -> None:
    """Without another instance, it is away for as long as OpenSVC needs."""
    containers.run("shop", "n1")
    lab.service("shop", ["n1"])
    follow(doors)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)
    containers.kill("shop", "n1")
    containers.run("shop", "n2")
    lab.service("shop", ["n2"])
    follow(doors)
    wait_until("n3 leads to n2", answered_by(doors["n3"], "n2"), PATIENCE)
    wait_until("n1 leads to n2", answered_by(doors["n1"], "n2"), PATIENCE)


def test_t1_a_service_that_nobody_has_is_refused_at_once(lab, doors) -> None:
    """503 after one hop at most, also while OpenSVC still says that it runs elsewhere."""
    lab.service("shop", ["n1", "n2"])
    follow(doors)
    wait_until("n3 knows it", lambda: doors["n3"].ask(SHOP).status == 503, PATIENCE)
    before = {node: door.requests("/once") for node, door in doors.items()}
    assert doors["n3"].ask(SHOP, "/once").status == 503
    lab.service("shop", [])
    follow(doors)
    hops = {node: door.requests("/once") - before[node] for node, door in doors.items()}
    assert hops["n3"] == 1
    assert hops["n1"] + hops["n2"] <= 3


def test_a_client_that_marks_its_request_itself_is_not_passed_on(lab, containers, doors) -> None:
    """It gets what runs on that node, or nothing."""
    containers.run("shop", "n1")
    lab.service("shop", ["n1"])
    follow(doors)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)
    assert doors["n3"].ask(SHOP, X_Osvc_Hop="me").status == 418
    assert doors["n1"].ask(SHOP, X_Osvc_Hop="me").words["node"] == "n1"


def test_t8_a_service_sees_the_client_and_its_whole_upload(lab, containers, doors) -> None:
    """Through another node as through its own."""
    containers.run("shop", "n1")
    lab.service("shop", ["n1"])
    follow(doors)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)
    for node in ("n1", "n3"):
        answer = doors[node].ask(SHOP, method="POST", body=b"x" * 100_000_000, client="127.0.77.7")
        assert (answer.words["from"].partition(",")[0], answer.words["body"]) == ("127.0.77.7", "100000000")


def test_an_allow_list_holds_on_every_node(lab, containers, doors) -> None:
    """The container sees the other node, which therefore has to be on the list; so each node asks its own clients who they are."""
    labels = {
        "traefik.http.routers.shop.rule": f"Host(`{SHOP}`)",
        "traefik.http.routers.shop.middlewares": "office",
        "traefik.http.middlewares.office.ipallowlist.sourcerange": "127.0.77.0/24,127.0.0.1",
    }
    containers.run("shop", "n1", **labels)
    lab.service("shop", ["n1"], **labels)
    follow(doors)
    wait_until("n3 leads to n1", lambda: doors["n3"].ask(SHOP, client="127.0.77.7").words.get("node") == "n1", PATIENCE)
    for node in ("n1", "n3"):
        assert doors[node].ask(SHOP, client="127.0.77.7").status == 200
        assert doors[node].ask(SHOP, client="127.0.88.8").status == 403


def test_t7_a_service_with_tls_options_of_its_own_is_reached(lab, containers, doors) -> None:
    """Traefik refuses a request whose name has other options than the name of the connection."""
    rule, options = {"traefik.http.routers.shop.rule": f"Host(`{SHOP}`)"}, {"traefik.http.routers.shop.tls.options": "strict@file"}
    lab.service("shop", ["n1"], **rule, **options)
    doors["n3"].do(Verb.FOLLOW)
    # A connection keeps the options that its name had at the handshake, and n1 does not know the name yet.
    wait_until("n3 asks n1 in vain", lambda: doors["n3"].ask(SHOP).status == 503, PATIENCE)
    containers.run("shop", "n1", **rule, **options)
    follow(doors)
    wait_until("n1 serves it", answered_by(doors["n1"], "n1"), PATIENCE)
    wait_until("n3 leads to n1", answered_by(doors["n3"], "n1"), PATIENCE)


def test_a_container_that_opensvc_does_not_know_may_be_searched(containers, doors) -> None:
    """By its name in the domain, on whichever node it is."""
    doors["n3"].keywords["search"] = "true"
    doors["n3"].do(Verb.FOLLOW)
    containers.run("wiki", "n2")
    wait_until("n3 finds it on n2", answered_by(doors["n3"], "n2", "wiki.ha.example.com"), PATIENCE)
    containers.kill("wiki", "n2")
    containers.run("wiki", "n1")
    wait_until("n3 finds it on n1", answered_by(doors["n3"], "n1", "wiki.ha.example.com"), PATIENCE)
    assert doors["n3"].ask("nobody.ha.example.com").status == 503


def test_a_service_that_is_no_container_is_reached_through_haproxy(lab, containers, doors) -> None:
    """Each node's Traefik asks the HAProxy of its node, which knows where the service runs."""
    door, port = doors["n3"], lab.ports[2]
    server = containers.run("plain", "n1", **{"traefik.enable": "false"})
    config = lab.run.directory / "haproxy.cfg"
    timeouts = "timeout connect 5s\n timeout client 30s\n timeout server 30s"
    config.write_text(f"listen plain\n mode tcp\n {timeouts}\n bind {door.address}:{port}\n server n1 127.0.0.1:{server}\n")
    haproxy = lab.run.start("haproxy", ["haproxy", "-db", "-f", str(config)])
    door.keywords["listener"] = door.address
    opened = {"osvc.l4.enable": "true", "osvc.l4.port": str(port), "osvc.l4.target_port": str(server)}
    lab.service("plain", ["n1"], env={**opened, "traefik.http.routers.plain.rule": "Host(`plain.ha.example.com`)"})
    door.do(Verb.FOLLOW)
    wait_until("n3 leads to it", answered_by(door, "n1", "plain.ha.example.com"), PATIENCE)
    assert door.ask("plain.ha.example.com").words["hop"] == ""
    haproxy.terminate()


def test_the_follower_leads_clients_after_a_move(lab, containers, doors) -> None:
    """`osvc-ha watch traefik`, with nothing but the news that OpenSVC has moved the service."""
    door, seen = doors["n3"], lab.run.directory / "cluster.json"
    for node in ("n1", "n2"):
        containers.run("shop", node)
    lab.service("shop", ["n1"])
    seen.write_text(json.dumps(snapshot_of(lab.cluster("n3"))))
    words = [word for name, value in door.keywords.items() for word in ("--set", f"{name}={value}")]
    program = Path(sys.executable).with_name("osvc-ha")
    follower = lab.run.start("follower", [str(program), "watch", "traefik", "--snapshot", str(seen), *words])
    wait_until("n3 leads to n1", answered_by(door, "n1"), PATIENCE)
    lab.service("shop", ["n2"])
    door.host.replace(seen, json.dumps(snapshot_of(lab.cluster("n3"))))
    wait_until("n3 leads to n2", answered_by(door, "n2"), PATIENCE)
    follower.terminate()
    assert "differs from the labels and the placement (prod_shop_default)" in follower.log.read_text()
