"""The network of a soak between distant nodes."""

import contextlib
import re

import pytest

from osvc_ha.lab import far_lab
from tests.support.nodes import namespaces
from tests.support.nodes.far_machines import FarMachines

WHY_NOT = namespaces.why_not() or far_lab.why_not()


@pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)
def test_the_delay_outlasts_a_partition_and_a_power_cut():
    """No packet finds a direct way."""
    with contextlib.closing(FarMachines(2, 0.1)) as machines:
        for name in machines.names:
            machines.boot(name, namespaces.Contents())
        machines.shell("n1", "ping -c1 n2")
        machines.part("n1", "n2")
        machines.shell("n2", "! ping -c1 -W1 n1")
        machines.heal("n1")
        machines.kill("n2")
        machines.boot("n2", namespaces.Contents())
        assert min(map(float, re.findall(r"time=([\d.]+)", machines.shell("n1", "ping -c5 -i0.2 n2")))) > 94
