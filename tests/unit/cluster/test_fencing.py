"""Which services a node gives up, what becomes of them, and how long the other nodes wait before they start them."""

from dataclasses import replace
from pathlib import Path

import pytest

from osvc_ha.agents.om import sections_in
from osvc_ha.cluster.fencing import (
    STOP_WITHOUT_AGENT,
    Duty,
    Elsewhere,
    Fate,
    choose_fate,
    find_duties,
    find_wrong_label,
    list_surplus,
    look_elsewhere,
    must_give_up,
)
from osvc_ha.cluster.freezes import NODE, Flag, Report
from osvc_ha.cluster.majority import Backing, Standing, read_terms
from osvc_ha.cluster.timers import find_earliest_takeover
from osvc_ha.cluster.types import HELD_AT, Cluster, Instance, Node, Object

NODES = ("n1", "n2", "n3")
PATH = "prod/svc/shop"
CONFIG = {"container#1": {}, "app#1": {"type": "haapplication"}}
SHOP = Object(PATH, NODES, {node: Instance(node, "up" if node == "n1" else "down") for node in NODES}, "failover", "ha", CONFIG)
QUICK = {"hb#1": {"timeout": "5s", "interval": "1s"}, "node": {"ready_period": "3s"}}
TEMPLATES = Path(__file__).parents[3] / "service_templates"
IDLE = {"n1": Report("idle")}
PERSON = Flag(5.0)


def cluster_of(service):
    return Cluster("id", "lab", "n1", {node: Node(node, node in service.instances) for node in NODES}, {PATH: service})


def gives_up(service, standing, reports=IDLE, earlier=None):
    duty = find_duties(cluster_of(service), reports, earlier or {}).get(PATH)
    return duty is not None and must_give_up(duty, Backing(standing))


@pytest.mark.parametrize(
    ("changes", "standings"),
    [
        ({}, {Standing.SILENT, Standing.OUTVOTED}),
        ({"config": {"ip#1": {}}}, {Standing.SILENT, Standing.OUTVOTED}),
        ({"instances": {"n1": Instance("n1", "down", state="starting")}}, {Standing.SILENT, Standing.OUTVOTED}),
        ({"instances": {"n1": Instance("n1", "down")}}, set()),
        ({"topology": "flex"}, set()),
        ({"orchestrate": "no"}, set()),
        ({"scope": ("n1",)}, set()),
        ({"config": {**CONFIG, "env": {STOP_WITHOUT_AGENT: "false"}}}, {Standing.OUTVOTED}),
        ({"config": {**CONFIG, "disk#0": {"type": "hadrbd"}}}, {Standing.OUTVOTED}),
        ({"config": {**CONFIG, "fs#0": {"blocking_pre_start": "/bin/osvc-ha resource drbd start"}}}, {Standing.OUTVOTED}),
    ],
)
def test_a_node_gives_up_what_another_one_would_start(changes, standings):
    """Also a service that is no application, and one without a label."""
    assert {standing for standing in Standing if gives_up(replace(SHOP, **changes), standing)} == standings


def test_a_service_goes_on_if_a_person_has_frozen_all_its_other_nodes():
    """As during an upgrade of the agent. That still counts when those nodes are gone, and a hold never does."""
    frozen = {**IDLE, "n2": Report(flags={NODE: PERSON}), "n3": Report(flags={PATH: PERSON})}
    assert not gives_up(SHOP, Standing.OUTVOTED, frozen)
    assert gives_up(SHOP, Standing.OUTVOTED, {**frozen, "n2": Report(flags={NODE: Flag(HELD_AT)})})
    alone = replace(SHOP, instances={"n1": SHOP.instances["n1"]})
    assert not gives_up(alone, Standing.OUTVOTED, earlier=find_duties(cluster_of(SHOP), frozen, {}))


def test_a_daemon_that_ends_does_not_take_the_duty_with_it():
    """Agent 3 goes on answering for a moment, without its own instances. A deleted service does take it."""
    duties = find_duties(cluster_of(SHOP), IDLE, {})
    empty = replace(cluster_of(SHOP), objects={})
    assert find_duties(empty, {"n1": Report("")}, duties) == duties != find_duties(empty, IDLE, duties)


@pytest.mark.parametrize("agent", ["2.1", "3"])
@pytest.mark.parametrize("folder", ["", "folder-copies", "folder-snapshots", "folder-mirror", "folder-drbd"])
def test_an_application_of_the_templates_is_paused(agent, folder):
    """With an address of its own it has to be stopped."""
    config = {}
    for name in filter(None, (folder, "app")):
        config |= sections_in((TEMPLATES / agent / f"{name}.conf").read_text(), name)
    duty = find_duties(cluster_of(replace(SHOP, config=config)), IDLE, {})[PATH]
    assert (duty.may_pause, duty.keeps_data, duty.programs) == (True, bool(folder), ())
    assert duty.has_mirror == (folder == "folder-mirror")
    assert duty.directory == "/run/osvc_ha/applications/prod.shop"
    assert not find_duties(cluster_of(replace(SHOP, config={**config, "ip#1": {}})), IDLE, {})[PATH].may_pause


STEADY = Backing(lasted=5, backers=frozenset(NODES), is_joined=True)


@pytest.mark.parametrize(
    ("keeps_data", "elsewhere", "backing", "fate"),
    [
        (True, Elsewhere(was_started=False), STEADY, Fate.RESUME),
        (True, Elsewhere(was_started=False), STEADY._replace(lasted=1), Fate.WAIT),
        (False, Elsewhere(frozenset({"n2"})), Backing(Standing.OUTVOTED), Fate.STOP),
        (False, Elsewhere(was_started=True), STEADY, Fate.STOP),
        (False, Elsewhere(), STEADY, Fate.RESUME),
        (True, Elsewhere(), STEADY, Fate.STOP),
        (False, Elsewhere(is_undecided=True), STEADY, Fate.WAIT),
        (False, Elsewhere(is_undecided=True), STEADY._replace(lasted=60), Fate.STOP),
        (False, Elsewhere(), STEADY._replace(standing=Standing.DOUBTFUL), Fate.WAIT),
        (False, Elsewhere(), STEADY._replace(standing=Standing.DOUBTFUL, lasted=60), Fate.STOP),
    ],
)
def test_a_paused_service_goes_on_only_if_nobody_else_has_had_it(keeps_data, elsewhere, backing, fate):
    """A missing node cannot tell whether it has written newer data."""
    terms = read_terms(QUICK, "n1", NODES, needs_majority=True)
    assert choose_fate(Duty(True, NODES[1:], keeps_data=keeps_data), elsewhere, backing, terms) == fate


@pytest.mark.parametrize(("starts", "was_started"), [((9, 0, 5), False), ((5, 9, 0), True), ((9, 0), None), ((5, 9), True), ((), None)])
def test_the_last_starts_tell_whether_a_service_has_run_elsewhere(starts, was_started):
    """Agent 2.1 reports none."""
    reports = {node: Report(starts={PATH: start}) for node, start in zip(NODES, starts)}
    assert look_elsewhere(SHOP, cluster_of(SHOP), reports).was_started is was_started


def test_a_start_that_is_under_way_counts_from_its_beginning():
    """It has taken the service over from the node that started it last."""
    starting = replace(SHOP, instances={**SHOP.instances, "n1": Instance("n1", "down", state="starting")})
    reports = {"n1": Report(starts={PATH: 1}, changes={PATH: 9}), "n2": Report(starts={PATH: 5}), "n3": Report(starts={PATH: 0})}
    assert look_elsewhere(starting, cluster_of(starting), reports).was_started is False


def test_of_two_runs_the_earlier_one_is_stopped():
    """Unless a person has frozen it, or one of them is on its way out."""
    twice = replace(SHOP, instances={**SHOP.instances, "n3": Instance("n3", "up")})
    reports = {"n1": Report(starts={PATH: 5}), "n3": Report(starts={PATH: 9})}
    assert list_surplus(twice, cluster_of(twice), reports) == ("n1",)
    assert list_surplus(twice, cluster_of(twice), {}) == ("n3",)
    assert list_surplus(twice, cluster_of(twice), {**reports, "n1": Report(flags={PATH: PERSON})}) == ()
    moving = replace(twice, instances={**twice.instances, "n1": Instance("n1", "up", state="stopping")})
    assert list_surplus(moving, cluster_of(moving), reports) == list_surplus(replace(twice, topology="flex"), cluster_of(twice), {}) == ()


def test_a_misspelt_label_is_a_warning_and_the_service_is_still_given_up():
    """The safe default stays in force."""
    service = replace(SHOP, config={**CONFIG, "env": {STOP_WITHOUT_AGENT: "flase"}})
    assert find_wrong_label(service) and gives_up(service, Standing.SILENT)


@pytest.mark.parametrize(
    ("config", "announced", "seconds"),
    [
        ({}, False, 15),
        (QUICK, False, 7),
        (QUICK, True, 63),
        ({**QUICK, "node": {"ready_period": "7s"}}, False, 9),
        ({**QUICK, "hb#2": {}}, False, 13),
        ({**QUICK, "node": {"ready_period": "9s", "ready_period@n2": "1s"}}, False, 5),
        ({**QUICK, "node": {"ready_period": "0s"}}, False, 4),
        ({**QUICK, "node": {"ready_period": "soon"}}, False, 9),
    ],
)
def test_the_earliest_takeover_counts_from_the_last_beat(config, announced, seconds):
    """A node is lost when its last heartbeat is; the quickest peer decides."""
    assert find_earliest_takeover(config, "n1", announced) == seconds
