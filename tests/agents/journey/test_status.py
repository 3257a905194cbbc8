"""For each fault that this lab can make, `osvc-ha status` names it and does not end with 0. Without a fault it ends with 0.

Each test begins where the last has ended.
"""

import re

import pytest

from tests.support.calls.pasted import blocks
from tests.support.clusters import status_faults as faults
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image
from tests.support.sites import small_site
from tests.support.sites.journey import MOVE, PREPARE

pytestmark = [pytest.mark.only_on("3"), pytest.mark.timeout(1500)]
SITE = faults.Project("site", "front", "files", "prod/svc/redis")


def import_site(lab):
    small_site.set_up(lab)
    # This cluster has no Traefik.
    lab.file("n1", f"{small_site.HOME}/compose.yaml").write_text(re.sub(r" +labels: .*\n", "", small_site.COMPOSE))
    lab.shell("n1", f"cd {small_site.HOME}; {PREPARE[0]} && {PREPARE[1]} && {MOVE}")


def begin(lab):
    lab.start()
    lab.paste(blocks(lab.agent.version), "4. For a Compose project")
    import_site(lab)
    faults.await_zero(lab)


@pytest.fixture
def lab(agent, bench):
    if why := boot_image.why_not():
        pytest.skip(why)
    return bench.take(f"status {agent.version}", lambda: BootLab(agent, "13"), begin)


@pytest.mark.parametrize(
    "fault", [faults.block_senders, faults.start_twice, faults.remove_image, faults.freeze_standby, faults.flush_rules, faults.fill_disk]
)
def test_a_fault_that_no_client_notices_is_named_while_it_lasts(lab, fault):
    """The agents call each service up meanwhile."""
    with fault(lab, SITE) as words:
        faults.assert_named(lab, SITE.name, words)
    faults.await_zero(lab)


def test_a_store_that_serves_nobody_gives_a_message_and_its_return_another(lab):
    """Its processes run all the time."""
    with small_site.receiving(lab) as (url, messages):
        lab.shell("n1", f"echo {url} >/root/urls.txt; osvc-ha alerts --to /root/urls.txt --yes")
        with faults.close_store(lab, SITE) as words:
            faults.assert_named(lab, SITE.store, words)
            lab.wait("the message", lambda: f"{SITE.store} does not serve" in str(messages))
        lab.wait("the second message", lambda: f"{SITE.store} serves again" in str(messages))
        lab.shell("n1", "osvc-ha alerts --off --yes")
    faults.await_zero(lab)


def test_a_lost_node_is_named_and_then_the_writes_that_it_had_not_sent(lab):
    """Until a person has removed them."""
    with faults.cut_power(lab, SITE) as words:
        faults.assert_named(lab, SITE.name, words)
    lab.wait("the lost writes", lambda: "has set aside files" in faults.read_trouble(lab, "n2", SITE.name))
    faults.remove_asides(lab, SITE)
    lab.await_serving()


def test_a_broken_link_is_named_on_all_three_nodes(lab):
    """It comes last, because a container may run twice afterwards."""
    with faults.break_link(lab, SITE) as words:
        faults.assert_named(lab, SITE.name, words)
