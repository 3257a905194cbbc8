"""A folder on DRBD in a file, on nodes with one disk, under the real agents."""

import pytest

from tests.support.calls.pasted import lines
from tests.support.clusters.agent_lab import OSVC_HA
from tests.support.clusters.uml_agents import AgentLab
from tests.support.clusters.uml_service import Service
from tests.support.runner.levels import why_not

pytestmark = [pytest.mark.timeout(1800), pytest.mark.skipif(bool(why_not("drbd")), reason=why_not("drbd") or "")]


def service_of(lab):
    service = Service(lab, "prod/svc/shop", "folder-drbd")
    service.res, service.mount = "prod.shop", "/var/lib/osvc_ha/folders/prod.shop/data/uploads"
    return service


def replicate(lab):
    lab.nodes["n1"].must("mkdir -p /var/uploads; echo kept >/var/uploads/file")
    lab.nodes["n1"].must(lines("folders")[1].replace("osvc-ha", OSVC_HA), 900)
    assert "resource-and-stonith" in lab.nodes["n2"].must("drbdsetup show")


def cut_power(lab):
    service = service_of(lab)
    service.write("n1")
    lab.nodes["n1"].kill()
    service.await_placed("n2", other="")
    assert service.acknowledged("n1") <= service.held("n2")
    lab.boot("n1")
    service.await_placed("n2")
    service.await_good()


def drain(lab):
    service = service_of(lab)
    lab.nodes["n2"].must("om node drain", 200)
    lab.until("up on n1", lambda: service.told().get("n1"), ("up", "idle").__eq__, 300)
    assert lab.nodes["n1"].must(f"cat {service.mount}/file /var/uploads/file") == "kept\nkept"


def purge(lab):
    service = service_of(lab)
    service.purge()
    assert lab.nodes["n1"].must("ls /var/lib/osvc_ha/folders/prod.shop/disk").endswith("/disk")
    assert not lab.nodes["n1"].must("losetup -a")


@pytest.mark.only_on("3")
def test_one_command_puts_a_folder_on_drbd_and_no_flushed_write_is_lost(agent, bench):
    """Nobody writes a .res. The node that has lost its power attaches its file again."""
    bench.clear()
    with AgentLab(agent) as lab:
        lab.make()
        for step in (replicate, cut_power, drain, purge):
            step(lab)
