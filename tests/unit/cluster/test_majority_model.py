"""Never two writers, never one on old data, and always one after the faults have ended. long/ has more."""

import pytest

from osvc_ha.cluster import fencing, majority
from tests.support.clusters import model


def test_one_fault_of_any_length():
    """On each node, and for each owner."""
    assert model.explore(model.NAMES, 1, (*model.FAULTS, *model.ONE_WAY)) > 1000


def test_any_two_faults_in_every_order():
    """Each begins and ends in every second."""
    assert model.explore(["n1"], 2) > 10_000


@pytest.mark.parametrize("off", [(), (("power", "n3"),)], ids=["three nodes", "one is off"])
@pytest.mark.parametrize("name", ["n1", "n2"])
def test_a_restart_of_a_daemon_pauses_nothing(name, off):
    """It takes longer than a killed daemon may be away."""
    world = model.make_calm_world("n1")
    wait = [("wait", None)]
    restart = [("begin", ("stop", name)), *wait * 2, ("end", ("stop", name))]
    for move in (*(("begin", fault) for fault in off), *wait * 8, *restart, *wait * 8):
        world = model.make_move(world, move)
        assert [one.name for one in world.writers] == ["n1"], move


def test_many_faults_at_random():
    """Up to four at a time."""
    assert [model.wander(seed, 40).is_healed for seed in range(60)] == [True] * 60


@pytest.mark.parametrize(
    ("module", "name", "fault", "words"),
    [
        (fencing, "must_give_up", ("kill", "n1"), "two writers"),
        (majority, "needs_hold", ("link", "n1", "n2"), "two writers"),
        (majority, "may_release", ("apart",), "stays held"),
    ],
)
def test_the_model_notices_a_missing_part_of_the_rule(monkeypatch, request, module, name, fault, words):
    """So its silence means something."""
    model.step_machine.cache_clear()
    request.addfinalizer(model.step_machine.cache_clear)
    monkeypatch.setattr(module, name, lambda *_: False)
    with pytest.raises(model.Broken, match=words):
        model.explore(["n1"], 1, [fault])
