"""A mistake in a label or a file never closes a door that works."""

from __future__ import annotations

from dataclasses import replace

import pytest

from osvc_ha.planner.types import Verb

LOGIN = "/etc/osvc_ha/credentials/x"
GOOD = {"port": 16379, "target_port": 6379, "check": "redis"}
OTHERS = {"prod/svc/a": {"labels": {"port": 80}}, "prod/svc/z": {"labels": {"port": 81}}}


@pytest.mark.parametrize("typo", [{"chekc": "redis"}, {"port": "6379x"}, {"maxconn": "many"}, {"check": "rediss"}])
def test_a_typo_changes_nothing_and_is_told(make_world, typo) -> None:
    """Not even a reload: the file stays the same, byte for byte. Mended, all is as asked."""
    world = make_world({**OTHERS, "prod/svc/redis": {"labels": GOOD}})
    world.converge()
    world.turn({**OTHERS, "prod/svc/redis": {"labels": {**GOOD, **typo}}})
    assert world.plan(Verb.FOLLOW) == world.plan(Verb.START) == ()
    assert "prod/svc/redis:main: the last good listener stays until this is fixed" in world.notes()
    assert any(next(iter(typo)) in line for line in world.notes())
    world.turn({**OTHERS, "prod/svc/redis": {"labels": {**GOOD, "port": 16380}}}).converge(Verb.FOLLOW)
    assert "bind *:16380" in (world.actual.text or "") and "bind *:16379" not in (world.actual.text or "")


def test_a_listener_that_stays_follows_its_service(make_world) -> None:
    """The instances move on while somebody looks for the typo."""
    world = make_world({"prod/svc/web": {"labels": {"port": 8080}, "up": ["n1"]}, **OTHERS})
    world.converge()
    world.turn({"prod/svc/web": {"labels": {"port": 8080, "balanec": "first"}, "up": ["n2"]}, **OTHERS})
    moves = {(step.on.rpartition("/")[2], step.arg("state")) for step in world.converge(Verb.FOLLOW)}
    assert moves == {("n1", "maint"), ("n2", "ready")}
    assert world.plan(Verb.FOLLOW) == ()


def test_whoever_takes_the_label_away_closes_the_door(make_world) -> None:
    """It stays for a mistake, not for a wish; and a service that is gone is gone."""
    for later in ({}, {"prod/svc/web": {"labels": {"enable": "false", "port": 80}}}):
        world = make_world({"prod/svc/web": {"labels": {"port": 90}}, **OTHERS})
        world.converge()
        world.turn({**OTHERS, **later}).converge(Verb.FOLLOW)
        assert "prod/svc/web" not in (world.actual.text or "")


def test_the_last_door_closes_when_somebody_says_so(make_world) -> None:
    """`enable = false` on the only listener is a wish; a reading without any label is none."""
    world = make_world({"prod/svc/web": {"labels": {"port": 90}}})
    world.converge()
    assert world.turn({}).plan(Verb.FOLLOW) == ()
    world.turn({"prod/svc/web": {"labels": {"enable": "false", "port": 90}}}).converge(Verb.FOLLOW)
    assert "bind" not in (world.actual.text or "").partition("backend lease")[2]


def test_a_port_stays_with_the_listener_that_has_it(make_world) -> None:
    """A service that comes first by its name, and names another's port by mistake, takes no clients away."""
    world = make_world({"prod/svc/web": {"labels": {"port": 8080}}, **OTHERS})
    world.converge()
    world.turn({"prod/svc/b": {"labels": {"port": 8080}}, "prod/svc/web": {"labels": {"port": 8080}}, **OTHERS})
    assert world.plan(Verb.FOLLOW) == ()
    wanted = "prod/svc/b:main: port 8080 belongs to prod/svc/web:main, which had it first; choose another osvc.l4.port"
    assert wanted in world.notes()


def test_credentials_that_were_spoilt_close_nothing(make_world) -> None:
    """HAProxy goes on with those it has, and the status names the file and what is wrong with it."""
    world = make_world({"prod/svc/redis": {"labels": {**GOOD, "auth": LOGIN}}, **OTHERS})
    world.actual = replace(world.actual, credentials={LOGIN: "    tcp-check send-binary 00\n"})
    world.converge()
    world.actual = replace(world.actual, credentials={}, refused={LOGIN: "is empty"})
    assert world.plan(Verb.FOLLOW) == ()
    assert world.notes() == [f"prod/svc/redis:main: osvc.l4.auth={LOGIN}: is empty; the last good listener stays until this is fixed"]


def test_a_change_that_cannot_go_in_leaves_the_old_listener(make_world) -> None:
    """A port that somebody else has, or a text that HAProxy refuses: clients find the old door."""
    world = make_world({"prod/svc/web": {"labels": {"port": 8080}}, **OTHERS})
    world.converge()
    world.actual = replace(world.actual, busy=world.actual.busy | {("*", 22)})
    world.turn({"prod/svc/web": {"labels": {"port": 22}}, **OTHERS})
    assert world.plan(Verb.FOLLOW) == ()
    assert any("port 22 on * is taken" in line and "last good listener stays" in line for line in world.notes())
