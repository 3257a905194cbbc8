"""A service with only osvc.l4.port is a warning, and scripts that test the exit code go on."""

from __future__ import annotations

import pytest


@pytest.mark.parametrize("command", ["labels", "status"])
def test_one_port_is_reported_and_the_exit_code_is_0(osvc_ha, snapshot, document, command: str) -> None:
    """A mistake beside it still ends with 2."""
    labels = document["objects"]["prod/svc/web"]["config"]["env"]
    del labels["osvc.l4.target_port"]
    done = osvc_ha(command, "--snapshot", snapshot(), "--format", "json")
    assert done.code == 0
    assert ["set osvc.l4.target_port=8080" in one["message"] for one in done.json["problems"]] == [True]
    labels["osvc.l4.other.port"] = "none"
    assert osvc_ha(command, "--snapshot", snapshot()).code == 2
