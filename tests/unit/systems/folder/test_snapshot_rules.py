"""Which snapshots the nodes keep, and how large their file is."""

from itertools import combinations

from hypothesis import given
from hypothesis import strategies as st

from osvc_ha.systems.folder.client.snapshots.chain import Holdings
from osvc_ha.systems.folder.client.snapshots.room import MB, Room, plan_room, warn_of_room

GB = 1024 * MB


@given(st.lists(st.sampled_from(["snapshot", "n2", "n3"]), max_size=60))
def test_any_two_nodes_keep_a_snapshot_in_common_and_few_others(events):
    """However the rounds of the standbys interleave. A node's event begins or ends its round."""
    held = {node: {"1.a.1"} for node in ("n1", "n2", "n3")}
    holdings, newest, under_way = Holdings(held["n1"], ("n2", "n3")), "1.a.1", {}
    for serial, event in enumerate(events):
        if event == "snapshot":
            held["n1"] &= {*holdings.list_needed(held["n1"]), newest, *(name for name, _ in under_way.values())}
            held["n1"].add(newest := f"2.b.{serial}")
        elif event in under_way:
            name, keep = under_way.pop(event)
            held[event] = held[event] & keep | {name}
            holdings.note_snapshots(event, held[event])
        else:
            holdings.note_snapshots(event, held[event])
            under_way[event] = newest, holdings.release_snapshots(event, held["n1"])
        assert all(first & second for first, second in combinations(held.values(), 2))
        assert max(map(len, held.values())) <= 8


@given(*[st.integers(256, 100_000).map(lambda size: size * MB)] * 2, st.integers(0, 100_000 * MB))
def test_the_file_promises_no_more_room_than_the_disk_has_and_then_rests(allocated, end, free):
    """Whatever other programs have taken meanwhile."""
    room = Room(allocated + end, allocated, 0, allocated, free, 200 * GB)
    reserved, size = plan_room(room)
    assert allocated <= size <= allocated + max(0, free - GB) and reserved - allocated <= max(0, free - GB)
    assert plan_room(room._replace(size=size, reserved=reserved, free=free - (reserved - allocated))) == (reserved, size)


def test_the_warning_comes_while_the_folder_can_still_grow():
    """On a disk of 40 GB."""
    room = Room(5 * GB, 3 * GB, 2 * GB, 3 * GB, 7 * GB, 40 * GB)
    assert warn_of_room(room, "/d") == ""
    assert "/d has room for 4096 MB more, and its disk has 5120 MB free" in warn_of_room(room._replace(free=5 * GB), "/d")
