"""A folder by copies, between nodes that lose their power, their network and their room."""

import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from osvc_ha.lab.processes import wait_until
from tests.support.folders.folder_nodes import DATA, HOME, WHY_NOT, Nodes

pytestmark = [pytest.mark.timeout(400), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
ODD = r"""mkdir -p a/b 'with space' ./-rf; echo 1 >a/b/c; echo 2 >'#hash'; echo 3 >"$(printf 'line\nend\377é')"; echo 4 >'\#012*'
    ln -s /var/outside out; chown -R 999:998 a .; chmod 2750 a .; echo 5 >file"""


@pytest.fixture
def nodes():
    found = Nodes("interval=1")
    try:
        found.do("n1", "start")
        found.write("n1", "echo first >kept; echo first >changed")
        found.copied("n1")
        yield found
    finally:
        found.machines.close()


def assert_equal(nodes, active):
    nodes.copied(active)
    for name in nodes.alive():
        assert nodes.listing(name) == nodes.listing(active)


def test_every_kind_of_change_arrives_and_no_link_is_followed(nodes):
    """A link that leaves the folder stays a link, also where a directory had its name, or gets it."""
    for name in nodes.names:
        nodes.sh(name, f"mkdir /var/outside; echo {name} >/var/outside/c")
    database = f"""{sys.executable} -c 'import sqlite3; sqlite3.connect("a/b/idle.db").execute("CREATE TABLE t (i)")'"""
    for script in (
        ODD,
        database,
        "mv a moved; mkdir a; echo 6 >moved/b/c; rm ./*end*; rm file; mkdir file",
        "rm -r moved/b; ln -s /var/outside moved/b; rm out; mkdir out; echo 7 >out/c; rmdir file; echo 8 >file",
        "touch -r kept /tmp/time; echo other >kept; touch -r /tmp/time kept; chmod 600 changed",
    ):
        nodes.write("n1", script)
        assert_equal(nodes, "n1")
    assert [nodes.sh(name, "cat /var/outside/*") for name in nodes.names] == ["n1\n", "n2\n", "n3\n"]


@pytest.mark.parametrize("instances", [{"n1": {"avail": "up", "state": "stopping"}}, {}], ids=["stopping", "not reported yet"])
def test_a_start_waits_for_the_last_changes_of_a_node_that_is_stopping(nodes, instances):
    """As when a node returns from a split at the moment of the takeover."""
    with ThreadPoolExecutor() as pool:
        start = pool.submit(nodes.do, "n2", "start", instances=instances)
        asked = "pgrep -f 'osvc-ha receiv[e]' | wc -l"
        wait_until("n2 asks n1", lambda: start.done() or int(nodes.sh("n1", asked)), 60)
        nodes.write("n1", "echo last >changed")
        nodes.do("n1", "stop")
        start.result()
    assert nodes.write("n2", "cat changed") == "last\n"


def test_a_planned_move_loses_nothing_even_after_the_senders_have_died(nodes):
    """The stopped node is not needed afterwards, and has nothing to set aside."""
    assert "still active on n1" in nodes.attempt("n2", "start", instances={"n1": {"avail": "up"}}).err
    nodes.sh("n1", "kill -9 $(pgrep -f 'client[.]sender.* n2$')")
    nodes.warns("n1", "its sender does not run")
    nodes.write("n1", f"touch -r kept /tmp/time; echo other >kept; touch -r /tmp/time kept; {ODD}")
    nodes.do("n1", "stop")
    written = nodes.listing("n1")
    nodes.machines.kill("n1")
    for name in nodes.alive():
        nodes.sh(name, f"touch -d '1 day ago' {HOME}/record.json")
    nodes.do("n2", "start")
    assert nodes.listing("n2") == nodes.listing("n3") == written
    nodes.write("n2", "echo second >changed")
    nodes.boot("n1")
    assert_equal(nodes, "n2")
    assert "aside" not in nodes.do("n2", "status")


def test_senders_that_are_replaced_have_not_died(nodes):
    """The follower reports the end of each named process, and the agent would then restart the resource."""
    nodes.do("n1", "start", rid="app#1")
    earlier = set(nodes.sh("n1", "cut -d' ' -f1 /run/osvc_ha/servers/*").split())
    nodes.do("n1", "start", "final_timeout=99")
    later = set(nodes.sh("n1", "pgrep -f 'client[.]sender'").split())
    assert len(earlier) == 2 and not earlier & later
    assert nodes.sh("n1", "ls /run/osvc_ha/servers") == ""


@pytest.mark.long
def test_of_two_active_nodes_the_later_one_wins_and_the_other_sets_its_writes_aside(nodes):
    """One broken link is not enough for a second start."""
    assert "still gets copies from n1" in nodes.attempt("n2", "start", lost=["n1"]).err
    nodes.machines.part("n1", "n2", "n3")
    nodes.write("n1", "echo n1 >changed; echo n1 >only")
    nodes.do("n2", "start", lost=["n1"])
    nodes.write("n2", "echo n2 >changed")
    nodes.machines.heal("n1")
    nodes.warns("n1", "n2 has become active after n1")
    nodes.warns("n2", "active there too")
    assert "lacks the last changes" in nodes.do("n1", "stop")
    assert_equal(nodes, "n2")
    assert nodes.write("n3", "grep -r . | sort") == "changed:n2\nkept:first\n"
    assert nodes.sh("n1", f"cd {HOME}/aside/*; grep -r . | sort") == "changed:n1\nonly:n1\n"
    nodes.warns("n2", f"n1 has set aside files with writes that may be lost, in {HOME}/aside/2")


def test_an_older_or_empty_copy_is_replaced_before_a_start(nodes):
    """Also where a failed start has left the folder active on the other node."""
    nodes.machines.kill("n3")
    nodes.write("n1", "echo second >changed")
    written = nodes.listing("n1")
    nodes.do("n1", "stop")
    nodes.boot("n3")
    for name, loss in (("n3", "true"), ("n3", f"rm {DATA}/*"), ("n2", f"rm -r {HOME}")):
        nodes.sh(name, loss)
        nodes.do(name, "start")
        assert nodes.listing(name) == written
        nodes.do(name, "stop")
    nodes.do("n1", "start")
    nodes.do("n2", "start", instances={"n1": {"avail": "down", "state": "start failed"}})
    assert nodes.attempt("n1", "status").code == 1 and nodes.listing("n2") == written


def test_a_start_on_an_old_copy_or_alone_needs_its_keyword(nodes):
    """The refusals name them."""
    for name in ("n1", "n3"):
        nodes.machines.kill(name)
    nodes.sh("n2", f"flock {HOME}/lock touch -d '1 hour ago' {HOME}/record.json")
    assert "allow_start_alone=true" in nodes.attempt("n2", "start").err
    assert "start n1, or set max_age=0" in nodes.attempt("n2", "start", "allow_start_alone=true").err
    nodes.do("n2", "start", "allow_start_alone=true", "max_age=0")
    assert nodes.write("n2", "cat kept") == "first\n"


def test_a_full_standby_keeps_its_whole_copy_and_holds_up_no_other(nodes):
    """It catches up when there is room."""
    nodes.sh("n3", f"mount -t tmpfs -o size=1m small {HOME}")
    assert_equal(nodes, "n1")
    before = nodes.listing("n3")
    nodes.write("n1", "head -c 2M /dev/urandom >../large; mv ../large .; echo second >changed; rm kept")
    nodes.warns("n1", "No space left")
    nodes.copied("n1", "n2")
    assert nodes.listing("n3") == before and nodes.listing("n2") == nodes.listing("n1")
    nodes.sh("n3", f"mount -o remount,size=9m {HOME}")
    assert_equal(nodes, "n1")


@pytest.mark.parametrize(("sign", "left"), [("incoming/*/f*", "old"), ("journal.json", "new")])
def test_a_power_cut_during_a_copy_leaves_one_whole_copy(nodes, sign, left):
    """All nodes fail while the changes arrive, or while they are put in place."""
    nodes.machines.kill("n3")
    nodes.write("n1", "for i in $(seq 4000); do echo old >f$i; done")
    nodes.do("n1", "stop")
    nodes.write("n1", "for i in $(seq 4000); do echo new >f$i; done")
    freeze = f"touch /run/ready; until set -- {HOME}/{sign}; test -e $1; do :; done; kill -STOP $(pgrep -f 'osvc-ha [r]eceive')"
    freezer = nodes.machines.spawn("n2", ["sh", "-c", freeze])
    wait_until("the freezer", nodes.file("n2", "/run/ready").exists, 60)
    nodes.do("n1", "start")
    freezer.wait(120)
    for name in ("n2", "n1"):
        nodes.machines.kill(name)
    nodes.boot("n2", "n3")
    nodes.do("n2", "start")
    assert nodes.write("n2", "cat f* | uniq -c").split() == ["4000", left]


def test_a_busy_sqlite_database_is_whole_after_a_power_cut(nodes):
    """`make bench` repeats this fifty times."""
    for active, heir, mode in (("n1", "n2", "DELETE"), ("n2", "n3", "WAL")):
        lost, shown = nodes.cut_under_sqlite(active, heir, mode, 0.7)
        assert lost <= shown
