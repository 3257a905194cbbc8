"""A folder that the default command puts into a mirror, under both agents."""

import pytest

from osvc_ha import PROGRAM
from tests.support.calls.pasted import lines
from tests.support.clusters.uml_docker import SshLab
from tests.support.clusters.uml_service import Service
from tests.support.runner.levels import why_not

pytestmark = [pytest.mark.timeout(1800), pytest.mark.skipif(bool(why_not("drbd")), reason=why_not("drbd") or "")]
PATH = "prod/svc/shop"
HOME = "/var/lib/osvc_ha/folders/prod.shop"
SECONDS = 400


def follow_faults(lab):
    service = Service(lab, PATH, "folder-mirror")
    service.mount = f"{HOME}/data/uploads"
    lab.sh("n1", "mkdir -p /var/uploads; echo kept >/var/uploads/file")
    lab.sh("n1", lines("folders")[0].replace("osvc-ha", PROGRAM), 900)
    first = lab.await_two_copies("n3", PATH, SECONDS)
    service.write(first)
    witness = next(name for name in lab.names if name != first)
    lab.nodes[first].kill()
    second = lab.await_two_copies(witness, PATH, SECONDS)
    assert service.acknowledged(first) <= service.held(second)
    lab.boot(first)
    lab.await_whole()
    lab.until(f"{first} is ready", lambda: getattr(lab.instances(witness, PATH).get(first), "state", ""), "idle".__eq__, SECONDS)
    lab.sh(second, "om node drain")
    lab.until(f"{second} lets go", lambda: lab.nodes[second].read("/proc/drbd"), lambda state: "ro:Primary" not in state, SECONDS)
    third = lab.await_two_copies(first, PATH, SECONDS)
    assert third != second
    assert lab.sh(third, f"cat {service.mount}/file") == "kept"


def test_one_command_mirrors_a_folder_through_a_power_cut_and_a_drain(agent, bench):
    """No synced write is lost, and the folder has two copies again after each."""
    bench.clear()
    with SshLab(agent) as lab:
        lab.make()
        follow_faults(lab)
