"""Several services on one port, told apart by their TLS names: who gets which client, and what a mistake changes."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.planner.types import Verb
from osvc_ha.systems.haproxy.state import digest_of, join_fragments, split_fragments

WEB = {"prod/svc/web": {"labels": {"port": 80}}}


def named(name: str, **labels: object) -> dict[str, dict[str, object]]:
    """A service on port 443 with this TLS name."""
    return {"labels": {"port": 443, "sni": name, **labels}}


TWO = {"prod/svc/a": named("a.example.com"), "prod/svc/b": named("b.example.com"), **WEB}


def common(world) -> str:
    """The lines of the common frontend, "" when there is none."""
    found = re.search(r"\nfrontend port:443\n((?: .*\n)*)", world.actual.text or "")
    return found[1] if found else ""


def routes(world) -> list[str]:
    """Those that choose a service: ``<service> <condition>``."""
    chosen = (re.match(r"    (?:use|default)_backend l4:prod:svc:(\S+?):\S+(.*)", line) for line in common(world).splitlines())
    return [one[1] + one[2].replace(" if { req.ssl_sni", "").replace(" }", "") for one in chosen if one]


def test_names_lead_to_their_services_and_exact_ones_come_first(make_world) -> None:
    """Whatever the order of the services is: the first line that fits decides."""
    names = {"all": "*.example.com", "deep": "*.eu.example.com", "one": "one.eu.example.com", "zero": "x.example.com"}
    world = make_world({f"prod/svc/{name}": named(sni) for name, sni in names.items()})
    world.converge()
    assert routes(world) == [
        "one -i one.eu.example.com",
        "zero -i x.example.com",
        "deep -m end -i .eu.example.com",
        "all -m end -i .example.com",
    ]
    assert "    tcp-request content reject\n" in common(world)


def test_the_default_gets_everybody_else(make_world) -> None:
    """Unknown names, and clients that say none."""
    world = make_world({**TWO, "prod/svc/rest": {"labels": {"port": 443, "sni_default": "true"}}})
    world.converge()
    assert routes(world) == ["a -i a.example.com", "b -i b.example.com", "rest"]
    assert "reject" not in common(world)


def test_readers_find_a_replica_by_the_name_of_their_listener(make_world) -> None:
    """A listener that chooses between two backends does so for its own clients."""
    redis = {"check": "redis-replica", "sentinel_port": 26380}
    world = make_world({"prod/svc/cache": named("ro.example.com", **redis), "prod/svc/b": named("b.example.com", sni_default="true")})
    world.converge()
    assert routes(world) == [
        "cache -i ro.example.com { nbsrv(l4:prod:svc:cache:main:ro:prod:svc:cache:cache) gt 0",
        "cache -i ro.example.com",
        "b -i b.example.com",
        "b",
    ]


def test_each_service_refuses_its_own_strangers(make_world) -> None:
    """A private service beside a public one on the same port."""
    world = make_world({**TWO, "prod/svc/a": named("a.example.com", allow="10.0.0.0/8")})
    world.converge()
    backends = dict(re.findall(r"\nbackend l4:prod:svc:(\w):main\n((?: .*\n)*)", world.actual.text or ""))
    assert "    acl allowed src 10.0.0.0/8\n    tcp-request content reject if !allowed\n" in backends["a"]
    assert "allowed" not in backends["b"]


@pytest.mark.parametrize("typo", [{"maxcon": 5}, {"check": "nonsense"}, {"allow": "10.0.0.0/99"}])
def test_a_typo_takes_nobody_off_the_port(make_world, typo) -> None:
    """Not even a reload: the file stays as it is, byte for byte, also when only one of two names is asked for correctly."""
    world = make_world(TWO)
    world.converge()
    world.turn({**TWO, "prod/svc/a": named("a.example.com", **typo)})
    assert world.plan(Verb.FOLLOW) == ()
    assert world.notes()[1:] == ["prod/svc/a:main: the last good listener stays until this is fixed"]
    more = {**TWO, "prod/svc/a": named("a.example.com", **typo), "prod/svc/c": named("c.example.com")}
    world.turn(more).converge(Verb.FOLLOW)
    assert routes(world) == ["a -i a.example.com", "b -i b.example.com", "c -i c.example.com"]
    assert world.plan(Verb.FOLLOW) == ()


def test_a_name_that_a_broken_label_still_holds_is_not_given_away(make_world) -> None:
    """The service that had it keeps it until its labels can be read; the port itself is free for other names."""
    world = make_world(TWO)
    world.converge()
    world.turn({**TWO, "prod/svc/a": named("a.example.com", maxcon=5), "prod/svc/c": named("a.example.com")})
    assert world.plan(Verb.FOLLOW) == ()
    assert "prod/svc/c:main: port 443 belongs to prod/svc/a:main, which had it first; choose another osvc.l4.port" in world.notes()


def test_a_service_that_leaves_takes_only_its_name_along(make_world) -> None:
    """The last one has the port alone, as before there were others."""
    world = make_world(TWO)
    world.converge()
    world.turn({path: one for path, one in TWO.items() if path != "prod/svc/a"})
    assert [step.why for step in world.converge(Verb.FOLLOW)][0].endswith("(gone: prod/svc/a:main (env))")
    alone = make_world({path: one for path, one in TWO.items() if path != "prod/svc/a"})
    alone.converge()
    assert world.actual.text == alone.actual.text


def test_what_haproxy_refuses_takes_only_its_name_along(make_world) -> None:
    """The others keep their lines of the common frontend."""
    world = make_world({**TWO, "prod/svc/c": named("c.example.com")})
    bad = next(one for one in split_fragments(text_of(world))[1] if one.startswith("# --- prod/svc/b:"))
    world.actual = replace(world.actual, rejected={digest_of(bad): "no such thing"})
    world.converge()
    assert routes(world) == ["a -i a.example.com", "c -i c.example.com"]
    assert world.notes() == ["prod/svc/b:main: HAProxy refuses it: no such thing"]


def test_a_file_that_was_written_and_not_loaded_blames_nobody(make_world) -> None:
    """After a crash between the two, the port is still known as HAProxy's own."""
    world = make_world(TWO)
    world.converge()
    world.turn({**TWO, "prod/svc/c": named("c.example.com")})
    write, reload = world.plan(Verb.FOLLOW)
    world.do(write)
    assert world.plan(Verb.FOLLOW) == (reload,)
    assert world.notes() == []


def test_a_shared_port_counts_once_in_the_limits(make_world) -> None:
    """A hundred names on a port need no more connections than one."""
    one, many = (
        make_world({"prod/svc/s0": named("s0.example.com")}),
        make_world({f"prod/svc/s{n}": named(f"s{n}.example.com") for n in range(100)}),
    )
    totals = []
    for world in (one, many):
        world.actual = replace(world.actual, file_limit=50_000)
        world.converge()
        totals.append(re.findall(r"    maxconn (\d+)\n", world.actual.text or "")[0])
    assert totals == ["20100", "20100"]


NAMES = st.sampled_from(["", "a.x", "b.x", "*.x"])


@given(st.lists(st.tuples(st.sampled_from([80, 443, 444]), NAMES, st.booleans(), st.sampled_from(["", "5"])), min_size=1))
def test_a_file_is_read_back_as_it_was_written(make_world, asked) -> None:
    """Fragments of every kind, shared or not, come out of the file as they went in, and another pass changes nothing."""
    world = make_world({})
    services = {}
    for number, (port, sni, others, maxconn) in enumerate(asked):
        labels = {"port": port, "sni": sni, "sni_default": str(others).lower(), "maxconn": maxconn}
        services[f"prod/svc/s{number}"] = {"labels": {key: value for key, value in labels.items() if value}}
    world.turn(services).converge()
    preamble, fragments = split_fragments(world.actual.text or "")
    assert join_fragments(re.sub(r"    description .*\n", "", preamble), fragments) == (world.actual.text or "")
    assert all("\n#" not in one for one in fragments)
    assert world.plan(Verb.FOLLOW) == ()


def text_of(world) -> str:
    """The file of an HAProxy of its own."""
    other = type(world)({})
    other.cluster = world.cluster
    other.converge()
    return other.actual.text or ""
