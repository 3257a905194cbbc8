"""From the templates to a cluster that serves, as an operator does it."""

from __future__ import annotations

import pytest

from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import REDIS, HaLab

pytestmark = pytest.mark.timeout(300)


def test_services_made_from_the_templates_serve_once_provisioned(installed: HaLab) -> None:
    """`om create` and `om provision`, nothing else: then there is one master, and every door leads to it."""
    lab = installed
    lab.create()
    assert lab.cluster("n2").object(REDIS).placed() == (), "nothing runs before it is provisioned"
    lab.provision()
    agree(lab)
