"""What osvc_ha wrote is known as ours, and nothing else is."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from osvc_ha.planner.reconcile import judge
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.haproxy import SYSTEM
from osvc_ha.systems.haproxy.plan.claim import is_config, is_edited, is_strange
from osvc_ha.systems.haproxy.state import Server, merge_state

FIRST_RELEASE = (Path(__file__).parent / "samples" / "first-release.cfg").read_text()
BY_HAND = "# ask the night shift\nglobal\n    maxconn 100\nfrontend shop\n    mode tcp\n    bind 127.0.0.1:1\n"
WEB = {"prod/svc/web": {"labels": {"port": 80}}}


def test_a_config_of_any_version_is_ours_and_one_by_hand_is_not(make_world) -> None:
    """An upgrade takes over what the first release wrote; whoever wrote another file keeps it."""
    world = make_world(WEB)
    world.converge()
    for text in (FIRST_RELEASE, world.actual.text, None, "", "\n"):
        assert is_config(text)
        assert not is_edited(text or "")
    assert not is_config(BY_HAND)
    assert is_edited(FIRST_RELEASE.replace("maxconn", "maxconn  ")) and is_config(FIRST_RELEASE + "# mine\n")


STATE = merge_state("", [Server("l4:prod:svc:web:main", "n1", "10.0.0.1", 80), Server("role:a:n1", "n1", "10.0.0.1", 80)])


@pytest.mark.parametrize(
    ("name", "ours", "another"),
    [
        ("servers.state", STATE, STATE.replace("l4:prod:svc:web:main", "web")),
        ("rejected.json", '{"0123456789abcdef": "no such thing"}', '{"servers": []}'),
        ("reload.stamp", "1790000000.25 0123456789abcdef", "do not reload on Fridays"),
        ("haproxy.pid", "4711\n", "the pid is in /run/haproxy.pid"),
        ("owner", "prod/svc/ingress\n", "the web team owns this\n"),
    ],
)
def test_a_file_beside_it_is_told_by_its_shape(name: str, ours: str, another: str) -> None:
    """Ours may be cut short or spoilt by a crash, and is written anew; a text of somebody else's is not ours to replace."""
    assert not any(is_strange(name, ours[:size]) for size in range(len(ours) + 1))
    assert not is_strange(name, "\0" * 20) and not is_strange(name, "\ufffd\0x") and not is_strange(name, None)
    assert is_strange(name, another)


def test_start_is_refused_where_somebody_else_s_file_is_and_a_purge_leaves_it(make_world) -> None:
    """The sentence names the file and the way out, and nothing is done to it by any verb."""
    world = make_world(WEB, path="prod/svc/web")
    world.actual = replace(world.actual, text=BY_HAND, strangers=("/etc/haproxy/haproxy.cfg",))
    (refused,) = world.plan(Verb.START)
    assert (refused.do, refused.on) == ("resolve", "paths")
    assert refused.why.startswith("osvc_ha did not write /etc/haproxy/haproxy.cfg, so it stays as it is; set another config_file")
    assert [world.plan(verb) for verb in (Verb.FOLLOW, Verb.STOP, Verb.UNPROVISION)] == [(), (), ()]
    health = judge(SYSTEM, world.config, world.cluster, world.actual)
    assert (health.status, health.lines) == (Status.DOWN, (refused.why,))


def test_a_file_that_is_put_there_while_haproxy_runs_stops_no_placement(make_world) -> None:
    """What runs follows the instances on; nothing is written or reloaded, and the status says why."""
    world = make_world(WEB)
    world.converge()
    world.actual = replace(world.actual, text=BY_HAND, strangers=("/c",))
    world.turn({"prod/svc/web": {"labels": {"port": 81}, "up": ["n2"]}})
    assert {step.do for step in world.plan(Verb.FOLLOW)} == {"set"}
    assert world.notes()[0].startswith("osvc_ha did not write /c")
    assert [step.do for step in world.plan(Verb.UNPROVISION)] == ["stop"]
