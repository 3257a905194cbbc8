"""A folder by snapshots, between nodes that lose their power, their network and their room."""

import os
import shlex
import sys

import pytest

from osvc_ha import PROGRAM
from osvc_ha.admin.operations.obstacles import try_senders
from osvc_ha.lab.processes import wait_until
from osvc_ha.machine.peers import write_request
from tests.support.folders.folder_nodes import DATA, HOME
from tests.support.folders.snapshot_nodes import DISK, FOLDERS, LOG, SENDER, SENDERS, WHY_NOT, Nodes

pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
ODD = r"""mkdir -p a/b 'with space'; echo 3 >"$(printf 'line\nend\377é')"; ln -s /var/outside out; ln kept a/hard; mkfifo a/pipe
    chown -R 999:998 a .; chmod 2750 a ."""
# At any one moment the first file equals the second, or is ahead by one.
COUNTERS = """
import itertools, os
files = [os.open(name, os.O_CREAT | os.O_WRONLY) for name in "xy"]
for number in itertools.count():
    for file in files:
        os.pwrite(file, b"%12d" % number, 0)
"""
LARGE = 8 * 2**20


@pytest.fixture
def nodes():
    found = Nodes("interval=1")
    try:
        found.do("n1", "start")
        found.write("n1", f"echo first >kept; echo first >changed; head -c {LARGE} /dev/urandom >large")
        found.copied("n1")
        yield found
    finally:
        found.machines.close()


def assert_equal(nodes, active):
    nodes.copied(active)
    for name in nodes.alive():
        assert nodes.listing(name) == nodes.listing(active)


def move(nodes, source, target):
    written = nodes.listing(source)
    assert "lacks" not in nodes.do(source, "stop")
    nodes.do(target, "start")
    assert nodes.listing(target) == written


def test_moves_lose_nothing_and_stay_incremental_in_every_direction(nodes):
    """Also with reflinks, with a container's own subvolume, and to a node that was away during a move."""
    before = {name: nodes.count_received(name) for name in ("n1", "n2")}
    nodes.write("n1", f"{ODD}; btrfs subvolume create own; echo inner >own/file")
    nodes.warns("n1", "'own' is a subvolume, so no standby has its files; restart prod/svc/files")
    nodes.cut_power("n3")
    move(nodes, "n1", "n2")
    nodes.write("n2", "cp --reflink large twin; rm large; echo second >changed")
    nodes.copied("n2")
    move(nodes, "n2", "n1")
    nodes.write("n1", "cp --reflink twin large")
    nodes.boot("n3")
    move(nodes, "n1", "n3")
    nodes.write("n3", "echo third >changed; cat own/file")
    assert_equal(nodes, "n3")
    assert all(nodes.count_received(name) - before.get(name, 0) < LARGE for name in nodes.names)
    assert "aside" not in nodes.do("n3", "status")
    count = f"ls {DISK}/snapshots | wc -l"
    wait_until("old snapshots go", lambda: nodes.write("n3", "date >changed") or int(nodes.sh("n1", count)) <= 3, 60)


def test_mariadb_and_its_files_agree_after_a_power_cut(nodes):
    """The node that returns keeps and names what it had not sent. `make bench` repeats this."""
    bank, _ = nodes.open_bank("n1")
    bank, lost, shown = nodes.cut_under_bank("n1", "n2", bank, 0.5)
    assert lost <= shown
    nodes.warns("n2", f"n1 has set aside files with writes that may be lost, in {DISK}/aside/2")
    assert "changed 'db/ib_logfile0'" in nodes.sh("n1", f"cat {DISK}/aside/*/changes.txt; test -s {DISK}/aside/*/files/db/ibdata1")
    nodes.sh("n1", f"rm -r {DISK}/aside/*")
    wait_until("the warning goes", lambda: "aside" not in nodes.attempt("n2", "status").err, 60)


def test_a_snapshot_is_one_moment_and_no_death_leaves_a_container_paused(nodes):
    """The sender is killed, and stopped, during a pause; and then it is killed together with its guard.

    A sandboxed daemon of the node, which has only inherited a volume's mount, is not paused.
    """
    daemon = f"{nodes.cgroup('n1')}/../../daemon"
    nodes.sh("n1", f"mount --mkdir --bind {DATA} /var/volume; mkdir -p {daemon}")
    nodes.machines.spawn("n1", ["sh", "-c", f"echo $$ >{daemon}/cgroup.procs; exec unshare --mount sleep 1h"])
    writer, frozen = nodes.contain("n1", sys.executable, "-c", COUNTERS), f"{nodes.cgroup('n1')}/../cgroup.freeze"
    wait_until("the counters", lambda: nodes.write("n1", "cat y || true"), 60)
    for _ in range(3):
        nodes.copied("n1")
        first, second = map(int, nodes.sh("n2", f"flock {HOME}/lock sh -c 'cd $(ls -dt {DISK}/snapshots/* | head -1); cat x y'").split())
        assert first - second in (0, 1)
    stop = f"kill -STOP $sender && sleep 0.1 && grep -q 1 {frozen}"
    catch = f"until read state <{frozen}; test $state = 1 && {stop}; do test $state = 0 || kill -CONT $sender; done"
    # The guard goes first, because it ends by itself as soon as the sender is dead.
    for kill in ("-9 $sender", "-9 $(pgrep -f 'read -[t] 10') $sender"):
        nodes.sh("n1", f"sender=$({SENDER}); {catch}; test $(cat {nodes.cgroup('n1')}/cgroup.freeze) = 0 && kill {kill}")
        stood = nodes.write("n1", "cat x")
        wait_until("the writer goes on", lambda stood=stood: nodes.write("n1", "cat x") != stood, 60)
        nodes.copied("n1")
    paused = nodes.sh("n1", f"sender=$({SENDER}); {catch}; cat /run/osvc_ha/folders/*/paused; kill -9 $(ps -o ppid= $sender) $sender")
    assert paused == os.path.normpath(frozen)
    wait_until("the guard ends the pause", lambda: nodes.sh("n1", f"cat {frozen}") == "0\n", 60)
    nodes.warns("n1", "its sender does not run")
    nodes.do("n1", "start")
    nodes.end_container("n1", writer)
    assert_equal(nodes, "n1")


def test_of_two_active_nodes_the_later_one_wins_and_the_other_sets_its_writes_aside(nodes):
    """An idle folder tells the standbys that it is still active, so one broken link is not enough for a second start."""
    assert "still gets copies from n1" in nodes.attempt("n2", "start", lost=["n1"]).err
    nodes.machines.part("n1", "n2", "n3")
    nodes.write("n1", "echo n1 >changed; echo n1 >only; rm large")
    nodes.do("n2", "start", lost=["n1"])
    nodes.write("n2", "echo n2 >changed")
    nodes.machines.heal("n1")
    nodes.warns("n1", "n2 has become active after n1")
    assert "lacks the last changes" in nodes.do("n1", "stop")
    assert_equal(nodes, "n2")
    assert nodes.write("n2", "cat changed; ls") == "n2\nchanged\nkept\nlarge\n"
    assert nodes.sh("n1", f"cd {DISK}/aside/*; cat changes.txt files/only") == "changed 'changed'\nnew 'only'\nremoved 'large'\nn1\n"


def fill_disk(nodes, name, leave=0):
    """As another program of the node would."""
    free = f"$(($(df -B1 --output=avail {FOLDERS} | tail -1) - {leave}))"
    nodes.sh(name, f"fallocate -l {free} {FOLDERS}/filler{leave}; test {leave} != 0 || cat /dev/zero >{FOLDERS}/filler || true")


def test_the_file_grows_and_full_disks_damage_nothing(nodes):
    """First the file of a standby is full, and then its disk. Then the disk of the active node, and then its file."""
    fill_disk(nodes, "n3", leave=20 * 2**20)
    nodes.warns("n1", f"n3: {HOME} has room for")
    before = nodes.listing("n3")
    nodes.write("n1", f"kill -STOP $({SENDER}); head -c 500M /dev/zero >zeros; kill -CONT $({SENDER})")
    nodes.warns("n1", "No space left")
    for name in ("n3", "n1"):
        fill_disk(nodes, name)
    nodes.write("n1", "echo second >changed")
    nodes.copied("n1", "n2")
    assert nodes.listing("n3") == before and nodes.listing("n2") == nodes.listing("n1")
    nodes.warns("n1", f"n1: {HOME} has room for")
    assert "No space left" in nodes.write("n1", "cat /dev/zero 2>&1 >full || true")
    nodes.write("n1", "rm full zeros; sync -f .; echo third >changed")
    nodes.copied("n1", "n2")
    for name in ("n1", "n3"):
        nodes.sh(name, f"rm {FOLDERS}/filler*")
    assert_equal(nodes, "n1")


def test_a_file_system_that_has_become_read_only_is_mounted_anew_by_a_restart(nodes):
    """fstrim has undone the reservation, and the disk fills before the sender can renew it."""
    nodes.sh("n1", f"kill -STOP $({SENDER}); fstrim {DISK}; sync -f {FOLDERS}")
    fill_disk(nodes, "n1")
    nodes.write("n1", "mkdir many; seq 999999 | split -b 2000 -a 5 - many/ || true; sync -f . || true")
    nodes.sh("n1", f"rm {FOLDERS}/filler*; kill -CONT $({SENDER})")
    nodes.warns("n1", "is read-only after an error; make room, and restart prod/svc/files")
    assert "not sent" not in nodes.do("n1", "stop")
    nodes.do("n1", "start")
    nodes.write("n1", "rm -rf many; cat kept >>changed")
    assert_equal(nodes, "n1")


def test_a_part_of_a_snapshot_or_a_damaged_one_is_never_started(nodes):
    """n3 loses its copy, and then the link during the new one. n2 gets a wrong block, and a stream that it cannot use."""
    nodes.write("n1", "yes the-marked-block | head -c 1M >marked")
    nodes.copied("n1")
    nodes.sh("n1", "tc qdisc add dev eth0 root tbf rate 8mbit burst 32k latency 50ms")
    nodes.sh("n3", f"flock {HOME}/lock sh -c 'umount {DISK}; rm {DISK}.img'")
    wait_until("a part", lambda: "large" in nodes.sh("n3", f"ls {DISK}/incoming/*/* 2>&1; true"), 60)
    nodes.sh("n1", "ss --kill dst n3 >/dev/null; kill $(pgrep -f '^ssh .* n3 '); tc qdisc del dev eth0 root")
    nodes.warns("n1", "the copy on n3 is not current")
    assert_equal(nodes, "n1")

    nodes.sh("n2", f"flock {HOME}/lock sh -c 'cd {nodes.newest('n2')}; btrfs property set -f . ro false; rm kept'")
    nodes.write("n1", "echo more >>kept")
    assert_equal(nodes, "n1")
    assert "sending all files" in nodes.sh("n1", f"cat {LOG}")

    written = nodes.listing("n1")
    nodes.do("n1", "stop")
    nodes.cut_power("n1")
    places = "grep -abo the-marked-block btrfs.img | sed -n '1~9999s/:.*//p'"
    damage = f"for at in $({places}); do echo x | dd of=btrfs.img bs=1 seek=$at conv=notrunc,fsync; done"
    nodes.sh("n2", f"cd {HOME}; umount btrfs; {damage}")
    nodes.machines.part("n2", "n3")
    refusal = nodes.attempt("n2", "start", "allow_start_alone=true", lost=["n3"]).err
    assert f"no node has a whole copy (n2: {DISK}.img has blocks" in refusal
    nodes.machines.heal("n2")
    nodes.do("n2", "start")
    assert nodes.listing("n2") == written
    nodes.warns("n2", f"n2 has set aside files with writes that may be lost, in {HOME}/aside/2")


def test_plain_files_are_taken_in_and_a_missing_btrfs_is_named(nodes):
    """A second folder shares the sender, and its stop leaves the first one alone. Copies do not touch snapshots."""
    nodes.sh("n1", f"mkdir -p {FOLDERS}/prod.second/data; echo plain >{FOLDERS}/prod.second/data/file")
    assert "n1 has files in it" in nodes.attempt("n2", "start", service="second").err
    nodes.do("n1", "start", service="second")
    wait_until("one sender", lambda: len(nodes.sh("n1", SENDERS).split()) == 1, 60)
    nodes.do("n1", "stop", service="second")
    nodes.do("n2", "start", service="second")
    assert nodes.sh("n2", f"cat {FOLDERS}/prod.second/data/file") == "plain\n"
    nodes.write("n1", "echo second >changed")
    assert_equal(nodes, "n1")
    nodes.keywords = ()
    assert "has its files in snapshots" in nodes.attempt("n3", "start").err and nodes.sh("n1", f"cat {DATA}/kept") == "first\n"

    nodes.sh("n3", "rm $(which mkfs.btrfs)")
    request = write_request(try_senders, (["n2", "n3"], "snapshots"), {})
    said = nodes.sh("n1", f"printf %s {shlex.quote(request)} | {PROGRAM} answer")
    assert '"n2": ""' in said and "install btrfs-progs, or replicate the folder by copies or as a mirror" in said
    assert "trial" not in "".join(nodes.sh(name, f"ls {FOLDERS}; cat /proc/mounts") for name in nodes.names)
