"""A mirror with full disks, without a majority, and after a disaster. The tests go on with the same nodes."""

import pytest

from osvc_ha.machine.parallel import of_each
from tests.support.folders.folder_nodes import DATA, HOME
from tests.support.folders.mirror_nodes import FOLDERS, MirrorLab

pytestmark = pytest.mark.timeout(900)
# Blocks that the file system has, and that the sparse files lack.
RESERVE = "fallocate -l 60M reserved; sync"
OVERWRITE = "dd if=/dev/urandom of=reserved bs=1M count=8 conv=notrunc,fsync seek={}"


@pytest.fixture(scope="module")
def lab():
    with MirrorLab("partner_timeout=10", "headroom=200") as nodes:
        nodes.boot()
        with nodes.far_away("n3"):
            nodes.do("n1", "start")
        nodes.await_holders("n1", "n2")
        yield nodes


def test_an_idle_mirror_writes_nothing(lab):
    """Although it asks the other nodes again and again."""
    lab.write("n1", f"{RESERVE}; sync")
    counts = "grep -o 'dw:[0-9]*' /proc/drbd; stat -c %y /var/lib/osvc_ha/folders/*/*"
    report = "/run/osvc_ha/folders/prod.files/mirror/n2.report"

    def is_quiet():
        before = [lab.sh(name, counts) for name in lab.names]
        for _ in range(2):
            told = lab.nodes["n1"].read(report)
            lab.expect("another question", lambda told=told: lab.nodes["n1"].read(report) != told)
        return [lab.sh(name, counts) for name in lab.names] == before

    # ext4 writes its last changes to their own places within half a minute.
    assert any(is_quiet() for _ in range(4))


def test_writes_go_on_when_the_partner_is_lost_during_a_growth(lab):
    """DRBD's resize waits for the writes that the partner has not confirmed, and keeps every other command out."""
    lab.begin_writing("n1")
    lab.cut("n1:n2:17000")
    lab.sh("n1", "setsid drbdsetup resize /dev/drbd1000 >/dev/null 2>&1 &")
    lab.await_holders("n1")
    lab.await_writes()
    lab.heal()
    lab.await_holders("n1", "n2")
    lab.end_writing("n1")


def test_a_full_partner_is_replaced(lab):
    """The writer notices nothing."""
    lab.begin_writing("n1")
    lab.fill_disk("n2")
    lab.write("n1", OVERWRITE.format(0))
    lab.await_holders("n1", "n3")
    lab.await_writes()
    lab.free_disk("n2")


def test_a_full_disk_of_the_active_node_damages_nothing(lab):
    """A new file is refused as on any full disk. A write that the file cannot take goes to the partner alone, until there is room."""
    lab.end_writing("n1")
    lab.fill_disk("n1")
    lab.expect("no room", lambda: "No space" in lab.nodes["n1"].run(f"fallocate -l 9M {DATA}/new; rm {DATA}/new").err)
    written = lab.write("n1", f"{OVERWRITE.format(10)}; md5sum reserved")
    lab.await_holders("n3")
    lab.free_disk("n1")
    lab.await_holders("n1", "n3")
    lab.nodes["n3"].kill()
    lab.await_holders("n1")
    assert lab.write("n1", "echo 3 >/proc/sys/vm/drop_caches; md5sum reserved") == written
    lab.assert_no_loss("n1")


def test_the_last_copy_survives_its_full_disk(lab):
    """It is as after a power cut."""
    lab.cut("n1:n2:17000")
    lab.fill_disk("n1")
    lab.sh("n1", f"cd {DATA}; setsid {OVERWRITE.format(20)} >/dev/null 2>&1 &")
    lab.says("n1", "make room on that disk, and restart")
    lab.do("n1", "stop")
    lab.free_disk("n1")
    lab.heal()
    lab.do("n1", "start")
    lab.assert_no_loss("n1")
    lab.await_holders("n1", "n2")


def test_a_stop_ends_without_a_majority(lab):
    """The writes that wait are never confirmed."""
    lab.begin_writing("n1")
    lab.cut("n1")
    lab.says("n1", "writes wait")
    lab.do("n1", "stop", lost=["n2"])
    assert "Primary" not in lab.nodes["n1"].read("/proc/drbd")
    assert "another node may have newer data" in lab.attempt("n1", "start", lost=["n2"]).err
    lab.heal()
    lab.do("n1", "start")
    lab.assert_no_loss("n1")
    lab.await_holders("n1", "n2")


def test_writes_that_a_person_gives_up_are_set_aside(lab):
    """The node that had them returns later."""
    lab.boot("n3")
    lab.cut("n1:n2", "n1:n3:17000")
    lab.expect("n1 alone", lambda: lab.read_holders("n3") == ["n1"])
    lab.write("n1", "echo late >late; sync")
    lab.nodes["n1"].kill()
    lab.heal()
    assert "allow_start_alone=true" in lab.attempt("n2", "start").err
    lab.do("n2", "start", "allow_start_alone=true")
    lab.boot("n1")
    lab.says("n2", "n1 has set aside files")
    assert lab.sh("n1", f"debugfs -R 'cat live/late' {HOME}/aside/*/ext4.img") == "late"


def test_several_folders_start_and_fail_over_at_once(lab):
    """They share one sender, and each gets its own devices and port."""
    names = [f"more{number}" for number in range(4)]
    with lab.far_away("n3"):
        of_each(lambda service: lab.do("n1", "start", service=service), names)
    for service in names:
        lab.sh("n1", f"echo {service} >{FOLDERS}/prod.{service}/data/name; sync")
        lab.await_holders("n1", "n2", service=service)
    lab.nodes["n1"].kill()
    of_each(lambda service: lab.do("n2", "start", service=service), names)
    assert lab.sh("n2", f"cat {FOLDERS}/prod.more*/data/name").split() == names
    lab.boot("n1")
    for node in ("n2", "n1", "n3"):
        of_each(lambda service, node=node: lab.do(node, "unprovision", service=service), names)


def test_a_removed_service_leaves_nothing_in_the_kernel(lab):
    """Its files stay."""
    for name in ("n2", "n1", "n3"):
        lab.do(name, "unprovision")
        assert "cs:" not in lab.nodes[name].read("/proc/drbd") and not lab.sh(name, "losetup -a")
    assert "ext4.img" in lab.sh("n2", f"ls {FOLDERS}/*")
