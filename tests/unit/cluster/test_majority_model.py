"""Never two writers, never one on old data, and always one after the faults have ended. long/ has every pair of faults."""

import pytest

from osvc_ha.cluster import fencing, majority
from tests.support.clusters import model


def test_one_fault_of_any_length():
    """On each node, and for each owner."""
    assert model.explore(model.NAMES, 1, (*model.FAULTS, *model.ONE_WAY)) > 1000


@pytest.mark.parametrize(
    "faults",
    [
        [("cut", "n1"), ("kill", "n1"), ("stop", "n1")],
        [("link", "n1", "n2"), ("kill", "n3"), ("stall", "n1")],
        [("power", "n3"), ("stall", "n2"), ("apart",)],
    ],
    ids=str,
)
def test_two_faults_in_every_order(faults):
    """These are the pairs that the rule has its special cases for."""
    assert model.explore(["n1"], 2, faults) > 500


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
