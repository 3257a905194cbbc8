"""A system as a resource of a service, whichever agent asks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.agents import last_keywords, steps
from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner.errors import ConfigError, NotConverged, ObserveError, UnsafePlan
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Execution, Follows, Keyword, Status, Step, System, Verb

PATH = "prod/svc/lamp"
KEYWORDS = (Keyword("path", "", required=True), Keyword("colour", "", "white"))


class Lamp:
    """A system to be on or off. hidden: what shows only once it is on. kept: what STOP leaves and UNPROVISION does not."""

    def __init__(self, hidden: int = 0, kept: bool = False) -> None:
        self.on = False
        self.kept = kept
        self.hidden = hidden
        self.trouble: Callable[[], None] = lambda: None
        self.seen: Mapping[str, str] = {}

    def parse(self, keywords: Mapping[str, str]) -> Mapping[str, str]:
        if keywords.get("colour") == "black":
            raise ConfigError("colour=black is no light")
        self.seen = dict(keywords)
        return keywords

    def observe(self, *_: Any) -> Lamp:
        self.trouble()
        return self

    def plan(self, actual: Any, verb: Verb) -> tuple[Step, ...]:
        if verb is Verb.START:
            return () if self.on and not self.hidden else (Step("set" if self.on else "switch on", "lamp", "it is dark"),)
        off = (Step("switch off", "lamp", "it shines"),) if self.on else ()
        return (*off, Step("remove", "lamp", "it stands about")) if self.kept and verb is Verb.UNPROVISION else off

    def apply(self, config: Any, step: Step, host: Host) -> None:
        self.hidden -= step.do == "set"
        self.on = step.do in ("switch on", "set")
        self.kept = self.kept and step.do != "remove"

    def resource(self, scope: tuple[str, ...] = ("n1",), **given: str) -> Resource:
        """As the agent on n1 has it."""
        system: System[Any, Any, Any] = System(
            "lamp", Follows.NOTHING, KEYWORDS, self.parse, self.observe, lambda config, cluster, verb: verb, self.plan, self.apply
        )
        instances = {name: Instance(name, "up") for name in scope}
        cluster = Cluster("1", "test", "n1", {"n1": Node("n1", True)}, {PATH: Object(PATH, scope, instances)})
        return Resource(system, given, PATH, lambda: cluster, Host())


def test_the_service_it_is_about_is_its_own() -> None:
    """Unless the section says otherwise; a keyword left empty has its default."""
    lamp = Lamp()
    lamp.resource(colour="").do(Verb.START)
    assert lamp.seen == {"path": PATH}
    lamp.resource(path="prod/svc/other").do(Verb.STOP)
    assert lamp.seen == {"path": "prod/svc/other"}


def test_a_start_looks_twice() -> None:
    """What a program that did not run keeps in its own files shows only once it runs; beyond that it has not converged."""
    lamp = Lamp(hidden=1)
    lamp.resource().do(Verb.START)
    assert lamp.resource().health().status is Status.UP
    with pytest.raises(NotConverged, match="lamp start: still to do: it is dark"):
        Lamp(hidden=2).resource().do(Verb.START)


def raising(error: Exception) -> Callable[[], None]:
    """For a Lamp's trouble."""

    def trouble() -> None:
        raise error

    return trouble


def test_only_what_is_certain_refuses_a_start_beforehand() -> None:
    """A mistake, or danger; what cannot be told now may be told when the start gets there."""
    lamp = Lamp()
    assert lamp.resource().refusal() == ""
    assert lamp.resource(colour="black").refusal() == "colour=black is no light"
    lamp.trouble = raising(ObserveError("no answer"))
    assert lamp.resource().refusal() == ""
    lamp.trouble = raising(UnsafePlan("two lamps claim the socket"))
    assert lamp.resource().refusal() == "two lamps claim the socket"
    assert not lamp.on


def test_status_is_never_an_error() -> None:
    """What cannot be told is undef with the sentence, for it is not down; a node out of the scope is n/a."""
    lamp = Lamp()
    assert lamp.resource().health().status is Status.DOWN
    told = lamp.resource(colour="black").health()
    assert (told.status, told.lines) == (Status.UNDEF, ("colour=black is no light",))
    lamp.trouble = raising(ObserveError("no answer"))
    assert (lamp.resource().health().status, lamp.resource().health().lines) == (Status.UNDEF, ("no answer",))
    assert lamp.resource(scope=("n2", "n3")).health().status is Status.NA


def test_provisioned_is_what_unprovisioning_would_take_away() -> None:
    """Beyond what a stop ends; None while it cannot be told."""
    lamp = Lamp(kept=True)
    assert lamp.resource().provisioned() is True
    lamp.resource().do(Verb.START)
    lamp.resource().do(Verb.UNPROVISION)
    assert (lamp.resource().provisioned(), lamp.on) == (False, False)
    lamp.on = True
    assert lamp.resource().provisioned() is False
    lamp.trouble = raising(ObserveError("no answer"))
    assert lamp.resource().provisioned() is None


@pytest.mark.parametrize(
    ("states", "removed"),
    [
        ({0: "idle", 2: "unprovisioning"}, True),
        ({0: "stopping", 60: "idle", 61: "wait non-leader"}, True),
        ({0: "idle", 2: "stopping", 60: "unprovisioning"}, True),
        ({0: "idle"}, False),
        ({0: "stopping", 3: "idle"}, False),
        ({0: "stopping", 3: "purge failed"}, False),
        ({0: "stopping", 3: "deleted"}, True),
        ({0: "stopping", 3: "dead"}, False),
    ],
)
def test_a_member_that_cannot_leave_goes_only_if_a_slower_node_is_purged_too(states, removed):
    """states: second -> what the other node reports from then on."""
    lamp, host = Lamp(kept=True), FakeHost()
    resource, begun = lamp.resource(scope=("n1", "n2")), host.monotonic()

    def read():
        state = states[max(second for second in states if second <= host.monotonic() - begun)]
        instances = {} if state in ("deleted", "dead") else {"n2": Instance("n2", "down", state=state)}
        nodes = {"n1": Node("n1", True), "n2": Node("n2", state != "dead")}
        return Cluster("1", "test", "n1", nodes, {PATH: Object(PATH, ("n1", "n2"), instances)})

    def observe(config, cluster, host):
        if not cluster.is_last(PATH):
            raise UnsafePlan("no majority")
        return lamp

    with nullcontext() if removed else pytest.raises(UnsafePlan, match="no majority"):
        replace(resource, system=replace(resource.system, observe=observe), read=read, host=host).do(Verb.UNPROVISION)
    assert lamp.kept is not removed


def unread() -> Cluster:
    """No agent answers."""
    raise ObserveError("lsnr.sock: Connection refused")


def test_what_needs_no_cluster_is_stopped_without_one() -> None:
    """While no agent answers: a stop is a stop. A start is still refused."""
    lamp = Lamp()
    lamp.on = True
    resource = lamp.resource()
    alone = replace(resource, read=unread, system=replace(resource.system, execution=Execution(stops_alone=True)))
    assert [step.do for step in alone.steps(Verb.STOP)] == ["switch off"]
    alone.do(Verb.STOP)
    assert not lamp.on
    with pytest.raises(ObserveError, match="refused$"):
        alone.do(Verb.START)
    assert alone.health().status is Status.UNDEF


def test_a_stop_that_needs_the_cluster_names_the_way_out() -> None:
    """It is refused without one, and says what to do: start the agent, or end the processes oneself."""
    lamp = Lamp()
    lamp.on = True
    with pytest.raises(ObserveError, match="refused; stopping lamp may hand over .*om daemon start.* by hand"):
        replace(lamp.resource(), read=unread).do(Verb.STOP)
    assert lamp.on


@pytest.mark.parametrize(("name", "alone"), [("haproxy", True), ("follow", True), ("redis", False)])
def test_only_what_hands_over_needs_the_cluster_to_stop(name: str, alone: bool) -> None:
    """HAProxy and the follower are this node's own; Redis gives its role away first."""
    assert load_system(name).execution.stops_alone is alone


@pytest.fixture
def sectioned(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Callable[..., Resource]:
    """A resource of an agent's, by its section, whose keywords are remembered."""
    monkeypatch.setattr(last_keywords, "DIRECTORY", tmp_path)
    return lambda lamp, **given: replace(lamp.resource(**given), rid="app#1")


def test_a_typo_changes_nothing_that_works(sectioned: Callable[..., Resource]) -> None:
    """The keywords that were right last stay in force: for the status, which says so, for a stop, and for a start after it."""
    lamp = Lamp()
    sectioned(lamp, colour="red").do(Verb.START)
    wrong = sectioned(lamp, colour="black")
    health = wrong.health()
    assert (health.status, health.lines) == (Status.UP, ("colour=black is no light; the previous keywords stay in use",))
    assert lamp.seen["colour"] == "red"
    told: list[Step] = []
    wrong.do(Verb.STOP, told.append)
    assert not lamp.on
    assert told[0].why.startswith("colour=black is no light; ")
    assert wrong.refusal() == ""
    wrong.do(Verb.START)
    assert lamp.on
    assert lamp.seen["colour"] == "red"


def test_a_passive_node_remembers_too(sectioned: Callable[..., Resource]) -> None:
    """Its status was asked while the keywords were right: so the service can fail over to it after somebody's typo."""
    lamp = Lamp()
    assert sectioned(lamp, colour="red").health().status is Status.DOWN
    sectioned(lamp, colour="black").do(Verb.START)
    assert lamp.on


def test_what_was_never_right_can_be_purged(sectioned: Callable[..., Resource]) -> None:
    """Nothing runs, so there is nothing to stop. Where something does, it may be somebody else's: the stop is refused."""
    lamp = Lamp()
    wrong = sectioned(lamp, colour="black")
    with pytest.raises(ConfigError, match="^colour=black is no light$"):
        wrong.do(Verb.START)
    wrong.do(Verb.STOP)
    wrong.do(Verb.UNPROVISION)
    lamp.on = True
    with pytest.raises(ConfigError, match="^colour=black is no light$"):
        wrong.do(Verb.STOP)
    assert lamp.on


def test_unprovisioning_leaves_no_memory(sectioned: Callable[..., Resource], tmp_path: Path) -> None:
    """Of all resources of that system in the service: a trigger does not say which one it is for."""
    lamp = Lamp()
    sectioned(lamp, colour="red").do(Verb.START)
    assert list(tmp_path.iterdir()) != []
    lamp.resource(colour="red").do(Verb.UNPROVISION)
    assert list(tmp_path.iterdir()) == []
    # The agent looks once more before it deletes the service.
    gone = sectioned(lamp, colour="red")
    nobody = replace(gone.read().object(PATH), instances={"n1": Instance("n1", "down")})
    replace(gone, read=lambda: replace(lamp.resource().read(), objects={PATH: nobody})).health()
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(("agent", "kept"), [("3", False), ("2.1", False), ("snapshot", True)])
def test_only_an_agent_can_say_that_another_service_is_gone(sectioned: Callable[..., Resource], agent: str, kept: bool) -> None:
    """`osvc-ha conformance` runs beside real services, with a cluster that has none of them."""
    real = Lamp()
    replace(sectioned(real, colour="red"), path="prod/svc/other").do(Verb.START)
    resource = sectioned(Lamp())
    replace(resource, read=lambda: replace(resource.read(), agent=agent)).health()
    after_a_typo = replace(sectioned(real, colour="black"), path="prod/svc/other")
    assert after_a_typo.health().status is (Status.UP if kept else Status.UNDEF)


def test_the_status_says_why_the_last_start_failed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Until a start ends well. The agents keep only that it has failed."""
    monkeypatch.setattr(steps, "DIRECTORY", tmp_path / "starts")
    monkeypatch.setattr(last_keywords, "DIRECTORY", tmp_path / "keywords")
    lamp = Lamp(hidden=3)
    resource = replace(lamp.resource(), rid="app#1")
    with pytest.raises(NotConverged):
        resource.do(Verb.START)
    assert resource.health().facts == (("last start failed", "lamp start: still to do: it is dark"),)
    resource.do(Verb.START)
    lamp.on = False
    assert resource.health().facts == ()
