"""DRBD 9, as its utilities print it: JSON, many peers, and a quorum of its own."""

from __future__ import annotations

import contextlib

import pytest

from osvc_ha.host import Completed
from osvc_ha.planner.errors import ApplyError, NotConverged, UnsafePlan
from osvc_ha.planner.reconcile import reconcile, status
from osvc_ha.planner.types import Status, Verb
from osvc_ha.systems.drbd import SYSTEM
from osvc_ha.systems.drbd.config import parse
from osvc_ha.systems.drbd.plan import notes
from osvc_ha.systems.drbd.plan.status import wrong
from osvc_ha.systems.drbd.state.configuration import parse_show
from osvc_ha.systems.drbd.state.status import parse_status

CONFIG = parse({"path": "prod/svc/db", "res": "r0"})
ALL = ("n1", "n2", "n3")


def do(node, seen_by, verb: Verb, alive=ALL) -> list[str]:
    """The verb, on n1; the steps that were taken."""
    return [step.do for step in reconcile(SYSTEM, CONFIG, seen_by("n1", alive), verb, node.host).steps]


def words(node) -> list[tuple[str, ...]]:
    """What was run."""
    return [argv for argv in node.host.ran if argv[1:2] not in ((), ("dump",), ("status",), ("show",))]


def test_d10_9_is_asked_by_json(nine, seen_by) -> None:
    """Promoted by one command, its state read as JSON before and after; nothing of it stands in /proc/drbd."""
    node = nine()
    assert do(node, seen_by, Verb.START) == ["promote"]
    assert words(node) == [("drbdadm", "primary", "r0")]
    assert {argv[1:3] for argv in node.host.ran if argv[0] == "drbdsetup"} == {("status", "--json"), ("show", "r0")}
    assert status(SYSTEM, CONFIG, seen_by("n1", ALL), node.host).status is Status.UP


def test_stop_of_9_demotes_by_name(nine, seen_by) -> None:
    """8.4 takes a minor; 9 the resource."""
    node = nine()
    node.became(role="Primary")
    assert do(node, seen_by, Verb.STOP) == ["demote"]
    assert words(node) == [("drbdsetup", "secondary", "r0")]


def test_exit_code_10_means_that_it_is_not_up(nine, seen_by, scene) -> None:
    """Brought up, and waited for."""
    node = nine()
    node.there = False
    assert scene(node, "n1", Verb.START).done == ("up", "wait", "promote")
    assert scene(node, "n1", Verb.STOP).done == ()


def test_without_quorum_nobody_is_promoted(nine, seen_by) -> None:
    """DRBD would refuse it too; we say why."""
    node = nine()
    node.gone("n2")
    node.gone("n3")
    node.became(device={"quorum": False})
    with pytest.raises(UnsafePlan, match="volume 0 of r0 has no quorum; start the other nodes"):
        do(node, seen_by, Verb.START, ("n1", "n3"))


def test_a_primary_that_lost_its_quorum_says_so_and_can_be_stopped(nine, seen_by, scene) -> None:
    """Up, with what is wrong; a stop demotes it."""
    node = nine()
    node.became(device={"quorum": False}, role="Primary", suspended=True, **{"suspended-quorum": True})
    look = scene(node, "n1", Verb.START)
    said = " ".join(notes(look.actual, look.desired))
    assert look.done == () and "all I/O of r0 is frozen (quorum)" in said and "has no quorum" in said
    assert do(node, seen_by, Verb.STOP) == ["demote"]


def test_a_primary_elsewhere_is_refused_and_one_that_died_is_waited_for(nine, seen_by) -> None:
    """Of several peers, the one that writes is named."""
    node = nine()
    node.peer("n2", {"peer-role": "Primary"}, "UpToDate")
    with pytest.raises(UnsafePlan, match="n2 is Primary of r0"):
        do(node, seen_by, Verb.START)
    node.host.sleep = lambda seconds: node.gone("n2")
    assert do(node, seen_by, Verb.START, ("n1", "n3")) == ["wait", "promote"]


def test_d3_quorum_and_fencing_together_are_refused(nine, seen_by, text) -> None:
    """Two judges with different jurors."""
    node = nine(text("9/dump").replace("protocol           C;", "protocol           C; fencing resource-and-stonith;"))
    with pytest.raises(UnsafePlan, match="r0 has both quorum majority and fencing resource-and-stonith; use only one"):
        do(node, seen_by, Verb.START)


def test_d3_neither_is_refused(nine, seen_by, text) -> None:
    """9 without a quorum and without fencing."""
    node = nine(text("9/dump").replace("quorum           majority;", ""))
    with pytest.raises(UnsafePlan, match="neither fencing nor quorum"):
        do(node, seen_by, Verb.START)


def test_d4_frozen_io_is_asking_for_trouble(nine, scene, text) -> None:
    """A manager that has to stop a service cannot unmount what is frozen."""
    node = nine(text("9/dump").replace("on-no-quorum     io-error;", "on-no-quorum suspend-io;"))
    look = scene(node, "n1", Verb.START)
    assert "on-no-quorum suspend-io freezes I/O" in " ".join(notes(look.actual, look.desired))


def test_a_connection_that_9_has_removed_counts_as_standalone(nine, seen_by) -> None:
    """`drbdadm disconnect` takes it out of the status altogether: connected again, and not promoted before it is there."""
    node = nine()
    node.found["connections"] = [one for one in node.found["connections"] if one["name"] != "n2"]
    with pytest.raises(ApplyError, match="n2 is alive but not connected"):
        do(node, seen_by, Verb.START)
    assert words(node) == [("drbdadm", "connect", "r0")]


def test_the_quorum_of_9_proves_that_a_dead_peer_has_not_written(nine, seen_by) -> None:
    """With its majority here, whoever is StandAlone and gone had none: no split brain."""
    node = nine()
    node.found["connections"] = [one for one in node.found["connections"] if one["name"] != "n2"]
    assert do(node, seen_by, Verb.START, ("n1", "n3")) == ["connect", "promote"]


def test_an_override_of_9_goes_past_a_peer_that_is_not_heard(nine, seen_by) -> None:
    """There is no handler to ask: DRBD's own quorum has the last word."""
    node = nine()
    node.gone("n2")
    with pytest.raises(ApplyError, match="n2 is alive but not connected"):
        do(node, seen_by, Verb.START)
    config = parse({"path": "prod/svc/db", "res": "r0", "allow_promote_alone": "true"})
    assert [step.do for step in reconcile(SYSTEM, config, seen_by("n1", ALL), Verb.START, node.host).steps] == ["promote"]


def said(look) -> str:
    """All that is told of a node: by its status, and by `osvc-ha drbd status`."""
    return " ".join((*notes(look.actual, look.desired), *wrong(look.actual, look.desired)))


@pytest.mark.parametrize(("quorum", "refused"), [("1", True), ("2", False), ("all", False), ("off", True)])
def test_d3_a_quorum_that_two_halves_can_have_is_none(nine, scene, text, quorum: str, refused: bool) -> None:
    """n1 and n2 have the data, n3 only breaks ties: 1 is reached by each of the two alone."""
    node = nine(text("9/dump").replace("quorum           majority;", f"quorum {quorum};"))
    node.shown = node.shown.replace("majority;", f"{quorum};")
    assert bool(scene(node, "n1", Verb.START).refusal) is refused


def test_d3_a_quorum_that_only_the_file_has_protects_nobody(nine, scene, text) -> None:
    """Somebody has edited the file, and not told the kernel; of what is its default, the kernel says nothing."""
    for line in ("quorum          \t1;", ""):
        node = nine()
        node.shown = node.shown.replace("quorum          \tmajority;", line)
        assert "the file says majority; run drbdadm adjust r0" in scene(node, "n1", Verb.START).refusal


def test_d4_without_a_word_on_no_quorum_io_is_frozen(nine, scene, text) -> None:
    """suspend-io is DRBD's own default."""
    node = nine(text("9/dump").replace("on-no-quorum     io-error;", ""))
    assert "on-no-quorum suspend-io freezes I/O" in said(scene(node, "n1", Verb.START))


def test_the_way_to_be_protected_is_that_of_9(nine, scene, text) -> None:
    """Our fence-peer handler is for 8.4: where 9 calls it, it is said that it lets nobody write."""
    node = nine(text("9/dump").replace("quorum           majority;", ""))
    assert "set `quorum majority; on-no-quorum io-error;`" in scene(node, "n1", Verb.START).refusal
    dump = text("9/dump").replace("quorum           majority;", "").replace("protocol           C;", "fencing resource-and-stonith;")
    node = nine(dump.replace("handlers {", "handlers { fence-peer /usr/share/osvc-ha/hooks/drbd-fence-peer;"))
    assert "is for DRBD 8.4; with DRBD 9 it stops all writes while a peer is disconnected" in said(scene(node, "n1", Verb.START))


def test_a_node_that_breaks_ties_is_no_trouble(nine, scene) -> None:
    """It has no disk, as it should."""
    assert said(scene(nine(), "n1", Verb.START)) == ""


@pytest.mark.parametrize("connection", ["Connecting", "StandAlone", ""])
def test_a_node_that_breaks_ties_blocks_no_start(nine, seen_by, scene, connection: str) -> None:
    """Not connected, or removed from the kernel: it has no newer data. What to run there is said."""
    node = nine()
    node.peer("n3", {"connection-state": connection or "Connecting", "peer-role": "Unknown"}, "DUnknown")
    if not connection:
        node.found["connections"] = [one for one in node.found["connections"] if one["name"] != "n3"]
    look = scene(node, "n1", Verb.START)
    assert "the next lost node may stop all writes; run drbdadm adjust r0 there" in said(look) and "may have newer data" not in said(look)
    assert do(node, seen_by, Verb.START)[-1] == "promote"
    assert not [path for path in node.host.files if "split-brain" in str(path)]


def test_a_node_without_a_disk_may_write_to_those_of_others(nine, scene) -> None:
    """It is not told to attach one; without a good copy it waits for one."""
    node = nine()
    node.became(device={"disk-state": "Diskless", "client": True})
    node.found["connections"][1]["name"] = "n1"
    node.peer("n1", {}, "UpToDate")
    node.shown = node.shown.replace('"/dev/vg/r0"', "none")
    look = scene(node, "n3", Verb.START)
    assert (look.done, said(look)) == (("promote",), "")
    assert scene(node, "n3", Verb.PROVISION).done == ()
    for name in ("n1", "n2"):
        node.gone(name)
    assert "n3 has no disk for volume 0 of r0, and no peer that is UpToDate is connected; start n1 or n2" in " ".join(
        step.why for step in scene(node, "n3", Verb.START).steps
    )


def test_a_survivor_is_given_the_moment_to_ask_the_others(nine, seen_by, scene) -> None:
    """DRBD calls it Consistent while it asks whether somebody went on; --force would be the end of what that one wrote."""
    node = nine()
    node.gone("n2")
    node.became(device={"disk-state": "Consistent"})
    assert "--force" not in said(scene(node, "n1", Verb.START, seen_by("n1", ("n1", "n3"))))
    node.host.sleep = lambda seconds: node.became(device={"disk-state": "UpToDate"})
    assert do(node, seen_by, Verb.START, ("n1", "n3")) == ["wait", "promote"]


def test_the_last_writes_of_a_lost_primary_are_waited_for(nine, seen_by) -> None:
    """Survivors even them out among themselves: a resync of a second or two."""
    node = nine()
    node.became(device={"disk-state": "Inconsistent"})
    [there] = node.found["connections"][0]["peer_devices"]
    there.update({"replication-state": "SyncTarget", "estimated-seconds-to-finish": 1})

    def done(seconds: float) -> None:
        node.became(device={"disk-state": "UpToDate"})
        there["replication-state"] = "Established"

    node.host.sleep = done
    assert do(node, seen_by, Verb.START) == ["wait", "promote"]


def test_metadata_of_9_has_room_for_nodes_to_come(nine, seen_by) -> None:
    """Without a number, drbdadm makes it for those that the file has now."""
    node = nine()
    node.there = False
    base = node.host.programs["drbdadm"]
    node.host.programs["drbdadm"] = lambda argv, text: Completed(1, "", "") if argv[1] == "get-gi" else base(argv, text)
    config = parse({"path": "prod/svc/db", "res": "r0", "connect_timeout": "0"})
    with contextlib.suppress(NotConverged):
        reconcile(SYSTEM, config, seen_by("n1", ALL), Verb.PROVISION, node.host)
    assert ("drbdadm", "create-md", "--max-peers=7", "r0/0") in node.host.ran


def test_a_long_resync_is_waited_for_to_its_end(nine, seen_by) -> None:
    """With wait_sync, also through its last seconds."""
    node = nine()
    node.became(device={"disk-state": "Inconsistent"})
    [there] = node.found["connections"][0]["peer_devices"]
    there.update({"replication-state": "SyncTarget", "estimated-seconds-to-finish": 600})
    with pytest.raises(UnsafePlan, match="or set wait_sync"):
        do(node, seen_by, Verb.START)

    def later(seconds: float) -> None:
        there["estimated-seconds-to-finish"] -= 299
        if there["estimated-seconds-to-finish"] < 0:
            node.became(device={"disk-state": "UpToDate"})
            there["replication-state"] = "Established"

    node.host.sleep = later
    config = parse({"path": "prod/svc/db", "res": "r0", "wait_sync": "60"})
    assert [step.do for step in reconcile(SYSTEM, config, seen_by("n1", ALL), Verb.START, node.host).steps] == ["wait", "promote"]


def test_a_real_9_is_read_as_it_speaks(text) -> None:
    """Recorded from 9.2.11 in the middle of the first sync."""
    found = parse_status(text("9/syncing.json"), "r0")
    assert found is not None
    [source], [ties] = (peer.volumes for peer in found.peers)
    assert (found.role, [volume.disk for volume in found.volumes], found.volumes[0].quorum) == ("Secondary", ["Inconsistent"], True)
    assert (source.replication, source.disk, source.done, source.left, source.client) == ("SyncTarget", "UpToDate", 88.35, 1, False)
    assert (ties.disk, ties.client) == ("Diskless", True)
    shown = parse_show(text("9/show_syncing"), "r0")
    assert shown is not None and (shown.quorum, shown.options["on-no-quorum"]) == ("majority", "io-error")
