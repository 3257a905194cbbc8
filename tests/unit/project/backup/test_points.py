"""Which snapshots form a restore point, and which ones retention removes."""

from osvc_ha.project.backup import points
from osvc_ha.project.backup.restic import Snapshot


def make_point(number, name=None, layers=1, image="image.a", **more):
    name = name or f"2030010{number}T020000Z"
    parts = [Snapshot(f"{number}/{layer}", f"web.1234.{layer}", {"point": [name]}) for layer in range(1, layers + 1)]
    tags = {"point": [name], "number": [str(number)], "bytes": ["5"], "image": [image], **more}
    return [*parts, Snapshot(f"{number}/manifest", "manifest", tags)]


def list_removed(snapshots, keep):
    return sorted(one.id for one in points.list_outdated(snapshots, keep))


def test_the_newest_point_stays_after_the_clock_has_jumped_back():
    """Its name is the oldest."""
    snapshots = [*make_point(1), *make_point(2, "20010101T000000Z")]
    assert list_removed(snapshots, 1) == ["1/1", "1/manifest"]


def test_a_failed_backup_is_no_point_and_goes():
    """It has no manifest, so it does not count for --keep."""
    snapshots = [*make_point(1), *make_point(2)[:-1]]
    assert [point.number for point in points.list_points(snapshots)] == [1] and list_removed(snapshots, 1) == ["2/1"]


def test_the_last_whole_point_outlives_those_that_lack_a_node():
    """Only it has the folders of that node."""
    snapshots = [*make_point(1), *make_point(2, lacks=["1"]), *make_point(3, lacks=["1"])]
    assert list_removed(snapshots, 1) == ["2/1", "2/manifest"]


def test_an_image_stays_while_a_point_names_it_and_foreign_snapshots_stay():
    """The first point has saved both images."""
    images = [Snapshot(name, name, {"point": ["20300101T020000Z"]}) for name in ("image.a", "image.b")]
    snapshots = [Snapshot("theirs", "laptop", {}), *images, *make_point(1, image="image.b"), *make_point(2)]
    assert list_removed(snapshots, 1) == ["1/1", "1/manifest", "image.b"]


def list_kept(names, keep, lacking=()):
    snapshots = []
    for number, name in enumerate(names, 1):
        snapshots += make_point(number, name, **({"lacks": ["1"]} if name in lacking else {}))
        outdated = points.list_outdated(snapshots, keep)
        snapshots = [one for one in snapshots if one not in outdated]
    return [point.name for point in points.list_points(snapshots)]


def test_nightly_backups_reach_weeks_back():
    """The 6th of January 2030 is a Sunday."""
    names = [f"203001{day:02}T020000Z" for day in range(1, 31)]
    assert [int(name[6:8]) for name in list_kept(names, 3)] == [20, 27, 28, 29, 30]


def test_many_backups_on_one_day_do_not_push_out_the_days_before():
    """A person who tries to repair something takes one before each update."""
    names = ["20300108T020000Z", "20300109T020000Z", *(f"20300110T{hour}0000Z" for hour in range(10, 20))]
    assert list_kept(names, 3) == [*names[:2], *names[-3:]]


def test_a_day_is_kept_by_a_whole_point():
    """The later one of the 8th lacks a node."""
    names = ["20300108T020000Z", "20300108T030000Z", "20300109T020000Z", "20300109T030000Z"]
    assert list_kept(names, 2, lacking=names[1:2]) == [names[0], *names[2:]]


def test_layers_are_in_the_order_of_their_numbers():
    """The tenth lies over the ninth."""
    snapshots = [*make_point(1), *reversed(make_point(2, layers=11))]
    layers = points.list_layers("web.1234", points.list_points(snapshots)[-1], snapshots)
    assert [one.id for one in layers] == [f"2/{layer}" for layer in range(1, 12)]
