"""DRBD in a file. tests/agents/test_folder_drbd.py has the real thing."""

import pytest

from osvc_ha.planner.types import Verb
from osvc_ha.systems.drbd import SYSTEM
from osvc_ha.systems.drbd.state import Actual, BackingFile, Desired

NODES = ("n1", "n2")
CONFIG = SYSTEM.parse({"path": "prod/svc/files", "res": "files", "render": "true", "disk": "/dev/loop100", "disk_file": "/var/disk"})


@pytest.mark.parametrize(
    ("verb", "backing", "steps"),
    [
        (Verb.PROVISION, BackingFile(), ["allocate", "attach"]),
        (Verb.PROVISION, BackingFile(True), ["attach"]),
        (Verb.PROVISION, BackingFile(False, "/var/other"), ["resolve"]),
        (Verb.START, BackingFile(), ["resolve"]),
        (Verb.START, BackingFile(True), ["attach"]),
        (Verb.UNPROVISION, BackingFile(True, "/var/disk"), ["detach"]),
        (Verb.UNPROVISION, BackingFile(True, "/var/other"), []),
    ],
)
def test_only_a_provision_makes_the_file_and_a_foreign_loop_device_is_left_alone(verb, backing, steps):
    """A file that exists is never made anew."""
    desired = Desired(verb, CONFIG, "n1", NODES, NODES, True, NODES, {"n1": "10.0.0.1", "n2": "10.0.0.2"})
    planned = SYSTEM.plan(Actual("n1", backing=backing), desired)
    assert [step.do for step in planned if step.do in ("allocate", "attach", "detach", "resolve")] == steps
