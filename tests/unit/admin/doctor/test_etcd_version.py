"""The doctor's row for etcd."""

import pytest

from osvc_ha.host import Host
from osvc_ha.systems.etcd.doctor import examine


@pytest.mark.parametrize(("version", "warns"), [("3.4.23", True), ("3.5.9", True), ("3.5.23", True), ("3.5.24", False), ("3.6.0", False)])
def test_an_etcd_that_cannot_go_to_3_6_is_named(version, warns, tmp_path):
    """It names the version that has to come first."""
    program = tmp_path / "versioned"
    Host().replace(program, f"#!/bin/sh\necho etcd Version: {version}\n", 0o755)
    found = examine([{"etcd": str(program)}], "3", Host())
    assert ("too many learner members" in found.found and "3.5.24" in found.found) if warns else found is None
