"""The model of the guard under every pair of faults, and under long random series."""

import pytest

from tests.support.clusters import model


@pytest.mark.parametrize("owner", model.NAMES[1:])
def test_any_two_faults_in_every_order(owner):
    """The service begins on a node that the agents do not prefer."""
    assert model.explore([owner], 2) > 10_000


def test_long_series_of_faults():
    """Up to four at a time."""
    assert all(model.wander(seed, 100).is_healed for seed in range(1000))
