"""Bare servers and a laptop. The tests of a file go on with the same ones."""

import pytest

from tests.support.clusters.bare_lab import BareLab
from tests.support.nodes import boot_image


@pytest.fixture
def servers(agent, bench, request):
    """Of the distribution that the test's file names."""
    if why := boot_image.why_not():
        pytest.skip(why)
    return bench.take(request.module.__name__, lambda: BareLab(agent, request.module.SYSTEM), BareLab.start)
