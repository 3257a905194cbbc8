"""However many clients come, HAProxy has room for its own questions."""

from __future__ import annotations

import re
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

LIMITS = st.lists(st.one_of(st.none(), st.integers(1, 100_000)), min_size=1, max_size=12)


@given(LIMITS, st.one_of(st.none(), st.integers(1, 50_000)), st.sampled_from([2000, 20000, 524_288]))
def test_full_listeners_leave_room_for_the_checks(make_world, asked, maxconn, files) -> None:
    """All limits together, those of labels included, stay below the limit of the process, and that fits its files."""
    objects = {f"prod/svc/s{number}": {"labels": {"port": 1000 + number, "check": "redis"}} for number in range(len(asked))}
    for number, one in enumerate(asked):
        objects[f"prod/svc/s{number}"]["labels"].update({"maxconn": one} if one else {})
    world = make_world(objects, **({"maxconn": str(maxconn)} if maxconn else {}))
    world.actual = replace(world.actual, file_limit=files)
    world.converge()
    text = world.actual.text or ""
    total, usual = (int(found) for found in re.findall(r"    maxconn (\d+)\n", text)[:2])
    fronts = re.findall(r"\nfrontend (\S+)\n((?: .*\n)*)", text)
    limits = {name: int((re.findall(r"    maxconn (\d+)\n", lines) or [usual])[0]) for name, lines in fronts}
    assert sum(limits.values()) <= total
    assert limits["authority"] >= 3 * len(asked)
    assert 2 * total < files
    assert all(limits[f"fe:prod:svc:s{number}:main"] <= (one or maxconn or 20000) for number, one in enumerate(asked))
    got_all = all(limits[f"fe:prod:svc:s{number}:main"] == (one or maxconn) for number, one in enumerate(asked) if one or maxconn)
    assert got_all or world.notes()


def test_a_wide_label_is_narrowed_and_said(make_world) -> None:
    """Only the widest give way; who asked for little has it."""
    world = make_world({"prod/svc/a": {"labels": {"port": 1, "maxconn": 100_000}}, "prod/svc/b": {"labels": {"port": 2, "maxconn": 50}}})
    world.actual = replace(world.actual, file_limit=20000)
    world.converge()
    assert "    maxconn 50\n" in (world.actual.text or "")
    (said,) = world.notes()
    assert re.match(
        r"prod/svc/a:main: osvc.l4.maxconn=100000 needs more than 20000 open files, so it is 9\d\d\d now; raise LimitNOFILE", said
    )
