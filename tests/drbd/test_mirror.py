"""A folder as a mirror, through its life. The tests go on with the same nodes, and each leaves two copies."""

import time

import pytest

from tests.support.folders.folder_nodes import DATA, HOME, LISTING
from tests.support.folders.mirror_nodes import PROGRAMS, MirrorLab

pytestmark = pytest.mark.timeout(900)
FILES = "mkdir old; echo kept >old/file; ln old/file old/twin; ln -s /etc old/link; chown 7:8 old/file; chmod 2750 old"


@pytest.fixture(scope="module")
def lab():
    with MirrorLab("partner_timeout=10", "headroom=200") as nodes:
        nodes.boot()
        yield nodes


def make_it_grow(lab, name):
    """Two files that do not fit together at first."""
    free = int(lab.write(name, "df -m --output=avail . | tail -n 1"))
    lab.write(name, f"fallocate -l {free - 40}M first")
    lab.expect("room for more", lambda: lab.nodes[name].run(f"fallocate -l 90M {DATA}/second && rm {DATA}/first {DATA}/second").code == 0)


def list_synced_directories(lab, name, top):
    return sorted(lab.write(name, f"lsattr -R {top} | awk '$1 ~ /D/ && $2 {{print $2}}'").split())


def test_a_plain_folder_becomes_a_mirror_that_takes_little_room(lab):
    """Nobody names a size, a port or a partner, and no block is copied for a first sync."""
    lab.sh("n1", f"mkdir -p {DATA}")
    lab.write("n1", f"{FILES}; {PROGRAMS} commit old delete 1; {PROGRAMS} commit old wal 1")
    before = lab.write("n1", f"cd old; {LISTING}")
    with lab.far_away("n3"):
        lab.do("n1", "start")
    lab.await_holders("n1", "n2")
    assert lab.write("n1", f"cd old; {LISTING}") == before
    assert list_synced_directories(lab, "n1", "old") == ["old/delete"]
    assert "copies: n1 n2" in lab.do("n1", "status")
    assert "Began resync" not in lab.sh("n2", "dmesg")
    assert [int(lab.sh(name, f"du -sm {HOME}").split()[0]) < 50 for name in lab.names] == [True] * 3


def test_it_grows_under_a_writer_and_moves_to_its_partner(lab):
    """The two stay connected through the move, so the folder never has only one copy."""
    lab.begin_writing("n1")
    make_it_grow(lab, "n1")
    assert "still active on n1" in lab.attempt("n2", "start").err
    lab.do("n1", "stop")
    lab.do("n2", "start")
    assert lab.list_losses("n2") == ([], [])
    assert "Began resync" not in lab.sh("n2", "dmesg")
    lab.await_holders("n1", "n2")


def test_a_power_cut_loses_no_commit_and_the_third_node_gets_a_copy(lab):
    """Files that were closed without a sync arrive too. It grows also without a partner. The node that returns gives its old copy up."""
    lab.begin_writing("n2")
    lab.await_writes(30)
    lab.nodes["n2"].kill()
    cut = time.time()
    lab.do("n1", "start")
    rows, files = lab.list_losses("n1")
    assert rows == []
    # Linux alone would lose all of them.
    assert [number for number in files if cut - lab.read_confirmed()[number] > 2.0] == []
    lab.says("n1", "only one copy, on n1")
    make_it_grow(lab, "n1")
    lab.begin_writing("n1")
    lab.await_holders("n1", "n3")
    lab.boot("n2")
    lab.expect("n2 without a file", lambda: "ext4.img" not in lab.sh("n2", f"ls {HOME}"))


def test_a_node_that_is_cut_off_confirms_nothing_and_a_node_without_a_copy_takes_over(lab):
    """n2 works on the disk of n3 until it has its own. Back in the network, n1 ends its writer."""
    lab.cut("n1")
    lab.says("n1", "writes wait")
    confirmed = lab.read_confirmed()
    lab.do("n2", "start", lost=["n1"])
    lab.assert_no_loss("n2")
    lab.heal()
    lab.expect("the end of the writer", lambda: lab.nodes["n1"].run("grep -q . /proc/$(cat /run/writer.pid)/cmdline").code)
    assert lab.read_confirmed() == confirmed
    lab.says("n1", "n2 has become active after n1")
    lab.do("n1", "stop")
    lab.begin_writing("n2")
    lab.await_holders("n2", "n3")


def test_an_old_copy_never_wins(lab):
    """n2 writes on without its partner, and then all nodes are off. The other two are a majority, and have to wait for n2."""
    lab.cut("n2:n3", "n1:n2:17000")
    lab.expect("n2 alone", lambda: lab.read_holders("n1") == ["n2"])
    lab.await_writes()
    for node in lab.nodes.values():
        node.kill()
    lab.heal()
    lab.boot("n1", "n3")
    assert "only n2 has the last writes (n2 is down)" in lab.attempt("n3", "start").err
    lab.boot("n2")
    lab.do("n2", "start")
    lab.assert_no_loss("n2")
    lab.expect("two copies", lambda: len(lab.read_holders("n2")) == 2)


def test_the_last_commit_with_a_rollback_journal_outlasts_a_power_cut(lab):
    """SQLite does not sync that commit's end, and the sender stands still. No other directory makes its new files wait."""
    lab.write("n2", f"mkdir both; {PROGRAMS} commit both wal 1; {PROGRAMS} commit both delete 1; mkdir both/delete/uploads")
    neighbour = "sqlite3 both/delete/other.db 'PRAGMA journal_mode = wal; CREATE TABLE t (n)'"
    lab.write("n2", f"{neighbour}; mkdir both/restored; cp both/delete/numbers.db both/restored")
    lab.expect("the flags", lambda: list_synced_directories(lab, "n2", "both") == ["both/delete", "both/restored"])
    partner = lab.read_partner("n2")
    lab.write("n2", f"kill -STOP $(pgrep -f 'mirror[.]sender'); {PROGRAMS} commit both delete 1")
    lab.nodes["n2"].kill()
    lab.do(partner, "start")
    assert lab.write(partner, "sqlite3 both/delete/numbers.db 'SELECT count(*) FROM t'") == "2"
