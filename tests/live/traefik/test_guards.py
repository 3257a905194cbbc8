"""A client gets the same answer at every node: generated routers and middlewares in the labels of a real container, on real Traefiks.

The container runs on n1, and clients also enter at n3. The nodes are inside of the allowed network, as in any LAN.
"""

from __future__ import annotations

import http.client
import json
import random
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from osvc_ha.lab.http_programs import DOMAIN
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Verb

PATIENCE = 30.0
LATEST = "3.7.15"
INSIDER, STRANGER, PROXY = "127.0.77.7", "127.0.88.8", "127.0.66.6"
# The address from which one node connects to another one here.
SOURCE = "127.0.0.1"
CLIENTS = (
    {"client": INSIDER},
    {"client": STRANGER},
    {"client": STRANGER, "X_Forwarded_For": INSIDER},
    {"client": PROXY, "X_Forwarded_For": INSIDER},
    {"client": PROXY, "X_Forwarded_For": STRANGER},
)
CONDITIONS = ("", f" && ClientIP(`{SOURCE}`, `{INSIDER}`)", f" && !ClientIP(`{SOURCE}`, `{INSIDER}`)", f" && ClientIP(`{STRANGER}`)")
NEUTRAL = ("login", "zip", "zip@file")
GUARDS = ("lan", "office", "depth", "excluded", "chained", "sso", "lan@file", "chained@file", "theirs@docker")
NAMES, SEED = 30, 1


class Login(BaseHTTPRequestHandler):
    """A login service that lets insiders pass, as Authelia's rules for networks do."""

    def do_GET(self) -> None:
        self.send_response(401 if self.headers["X-Forwarded-For"] == STRANGER else 200)
        self.end_headers()

    def log_message(self, *_) -> None:
        """Nothing."""


def lan_of(lab) -> list[str]:
    """The nodes, the proxy and the insider."""
    return [SOURCE, *lab.addresses.values(), PROXY, INSIDER]


def generated() -> dict[str, list[tuple[str, tuple[str, ...]]]]:
    """Name -> its routers as (condition, middlewares). Each middleware and condition alone, then combinations of them."""
    chance = random.Random(SEED)
    alone = [[("", (name,))] for name in (*NEUTRAL, *GUARDS)]
    alone += [[(condition, ()), ("", ("login",))] for condition in CONDITIONS[1:]]

    def router() -> tuple[str, tuple[str, ...]]:
        return chance.choice(("", "", *CONDITIONS)), tuple(chance.sample((*NEUTRAL, *GUARDS), chance.randrange(3)))

    mixed = [[router() for _ in range(chance.randint(1, 3))] for _ in range(NAMES - len(alone))]
    return {f"s{number}": routers for number, routers in enumerate((*alone, *mixed))}


@pytest.fixture(scope="module")
def guarded(lab, containers) -> Iterator[dict[str, str]]:
    """The labels of the service. Beside it runs a container that OpenSVC does not know, with a middleware and a guarded router."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Login) as login:
        threading.Thread(target=login.serve_forever, daemon=True).start()
        lan = ",".join(lan_of(lab))
        defined = {
            "login.basicauth.users": "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=",
            "zip.compress": "true",
            "lan.ipallowlist.sourcerange": lan,
            "office.ipallowlist.sourcerange": INSIDER,
            "depth.ipallowlist.sourcerange": lan,
            "depth.ipallowlist.ipstrategy.depth": "1",
            "excluded.ipallowlist.sourcerange": lan,
            "excluded.ipallowlist.ipstrategy.excludedips": PROXY,
            "chained.chain.middlewares": "zip,lan@file",
            "sso.forwardauth.address": f"http://127.0.0.1:{login.server_port}/",
        }
        labels = {f"traefik.http.middlewares.{key}": value for key, value in defined.items()}
        for name, routers in generated().items():
            for number, (condition, middlewares) in enumerate(routers):
                # Traefik 3 takes one address for each matcher.
                either = condition.replace("ClientIP(", "(ClientIP(").replace("`, `", "`) || ClientIP(`") + (")" if condition else "")
                options = {"rule": f"Host(`{name}.{DOMAIN}`){either}", "priority": str(100 - 10 * number)}
                options.update({"middlewares": ",".join(middlewares)} if middlewares else {})
                labels.update({f"traefik.http.routers.{name}-{number}.{key}": value for key, value in options.items()})
        inner = {"rule": f"Host(`inner.{DOMAIN}`)", "entrypoints": "internal"}
        labels.update({f"traefik.http.routers.inner.{key}": value for key, value in inner.items()})
        theirs = {
            "middlewares.theirs.ipallowlist.sourcerange": lan,
            "routers.wiki.rule": f"Host(`wiki.{DOMAIN}`) || (Host(`s1.{DOMAIN}`) && Path(`/cgi-bin/who/private`))",
            "routers.wiki.priority": "200",
            "routers.wiki.middlewares": "theirs",
        }
        containers.run("shop", "n1", **labels)
        containers.run("wiki", "n1", **{f"traefik.http.{key}": value for key, value in theirs.items()})
        lab.service("shop", ["n1"], **labels)
        yield labels
        login.shutdown()


def start(lab, containers, doors, trusted: list[str]) -> None:
    """n1 and n3, each with the same middlewares in a file. trusted: whose PROXY header they take."""
    own = {"zip": {"compress": {}}, "lan": {"ipAllowList": {"sourceRange": lan_of(lab)}}, "chained": {"chain": {"middlewares": ["lan"]}}}
    for door in doors:
        (door.dynamic / "shared.yml").write_text(json.dumps({"http": {"middlewares": own}}))
        proxy = [f"--entryPoints.websecure.proxyProtocol.trustedIPs={','.join(trusted)}"] if trusted else []
        door.serve(*containers.settings(door.node), f"--entryPoints.internal.address={door.address}:{lab.ports[2]}", *proxy)
    there, here = doors
    wait_until("n1 has both containers", lambda: {status(there, name, client=INSIDER) for name in ("s1", "wiki")} == {200}, PATIENCE)
    wait_until("n3 has read its files", lambda: status(here, "s1") == 404, PATIENCE)
    for door in doors:
        door.do(Verb.START)
    wait_until("n3 leads to n1", lambda: status(here, "s1") == 200, PATIENCE)


def status(door, name: str, **request) -> int:
    """0 without an answer, as before Traefik has its certificate."""
    try:
        return door.ask(f"{name}.{DOMAIN}", **request).status
    except OSError:
        return 0


def differences(there, here) -> dict[str, set[tuple[int, int]]]:
    """Name -> (status at n1, status through n3) of the clients who get another answer there."""
    answers = {name: {(status(there, name, **one), status(here, name, **one)) for one in CLIENTS} for name in generated()}
    assert {own for pairs in answers.values() for own, _ in pairs} >= {200, 401, 403}
    return {name: other for name, pairs in answers.items() if (other := {pair for pair in pairs if pair[0] != pair[1]})}


@pytest.mark.parametrize("version", ["2.11.2", "3.0.0", LATEST])
def test_a_client_gets_the_same_answer_at_every_node(lab, containers, guarded, make_door, version) -> None:
    """Whatever the rules and middlewares are, once Traefik takes the PROXY header of the nodes."""
    there, here = make_door("n1", version), make_door("n3", version)
    start(lab, containers, (there, here), [SOURCE, *lab.addresses.values()])
    wait_until("n3 passes connections on", lambda: status(here, "s9", client=INSIDER) == 200, PATIENCE)
    assert differences(there, here) == {}
    assert [line for line in here.health().lines if "prod" in line] == []
    # As a browser does, with the connection that it has for another name of the same certificate.
    assert status(here, "s1", Host=f"s9.{DOMAIN}") == (421 if version == LATEST else 503)
    assert status(here, "s1", path="/cgi-bin/who/private", client=STRANGER) == 503
    with closing(http.client.HTTPConnection(here.address, lab.ports[2], timeout=PATIENCE)) as plain:

        def inner() -> bytes:
            plain.request("GET", "/cgi-bin/who", headers={"Host": f"inner.{DOMAIN}"})
            return plain.getresponse().read()

        wait_until("the second entry point leads to n1", lambda: b"node=n1" in inner(), PATIENCE)
    assert status(here, "inner") == 404


def test_without_the_proxy_header_a_route_is_the_same_or_closed_and_named(lab, containers, guarded, make_door) -> None:
    """Nobody is let in whom n1 refuses, also not by a search. Routes without a guard, and plain allow lists in labels, stay."""
    there, here = make_door("n1", LATEST), make_door("n3", LATEST)
    here.keywords["search"] = "true"
    start(lab, containers, (there, here), [])
    other, said = differences(there, here), "\n".join(here.health().lines)
    for name, pairs in other.items():
        assert {through for _, through in pairs} <= {403, 503}, name
        assert f"the router {name}-" in said or pairs == {(401, 403)}, name
    assert {"s0", "s1", "s2", "s3"} & set(other) == set()
    assert "add every node to entryPoints.websecure.proxyProtocol.trustedIPs" in said
    assert status(here, "wiki", client=STRANGER) == 503


def test_a_node_whose_proxy_header_would_be_skipped_is_refused(lab, containers, guarded, make_door) -> None:
    """Traefik would take that node for the client. It may be new, or have newer settings."""
    there, here = make_door("n1", LATEST), make_door("n3", LATEST)
    start(lab, containers, (there, here), [PROXY])
    assert [status(there, "s9", client=client) for client in (INSIDER, here.address)] == [200, 503]
    assert any("refuses its clients who enter at" in line and here.address in line for line in there.health().lines)
