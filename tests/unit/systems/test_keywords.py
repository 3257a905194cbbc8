"""The keywords of all systems: what was released stays, and every table says what holds."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given as drawn
from hypothesis import strategies as st

from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.registry import SYSTEMS, load_system

RELEASED = json.loads((Path(__file__).parent / "released_keywords.json").read_text(encoding="utf-8"))
# What has no default.
NEEDED = {
    "patroni": {"password_file": "/etc/secret"},
    "pgbouncer": {"password_file": "/etc/secret"},
    "dns": {"domain": "ha.example.com"},
    "traefik": {"domain": "ha.example.com"},
    "postgres": {"directory": "/srv/pg/data"},
    "drbd": {"res": "r0"},
    "volumes": {"kind": "ext4", "device": "/dev/drbd0", "mount": "/srv/shop"},
}


def parsed(name: str, **given: str) -> Any:
    """The Config of a resource of prod/svc/x with these keywords."""
    return load_system(name).parse({"path": "prod/svc/x", **NEEDED.get(name, {}), **given})


@pytest.mark.parametrize("name", RELEASED)
def test_a_released_keyword_keeps_its_name_and_its_default(name: str) -> None:
    """Services out there have neither written down. A new keyword needs no line in that file; a removed one needs a release note."""
    now = {keyword.name: keyword.default for keyword in load_system(name).keywords}
    assert {keyword: now.get(keyword) for keyword in RELEASED[name]} == RELEASED[name]


@pytest.mark.parametrize("name", SYSTEMS)
def test_the_default_that_is_shown_is_the_one_that_holds(name: str) -> None:
    """A keyword left out, an empty one and its default written out are the same."""
    left = [keyword for keyword in load_system(name).keywords if keyword.name not in ("path", *NEEDED.get(name, {}))]
    assert parsed(name, **{one.name: "" for one in left}) == parsed(name)
    assert parsed(name, **{one.name: one.default for one in left if not one.derived}) == parsed(name)


@pytest.mark.parametrize("name", SYSTEMS)
def test_every_keyword_is_explained(name: str) -> None:
    """By a sentence, which the agents, the docs and --help show."""
    assert [one.name for one in load_system(name).keywords if not one.text.endswith(".")] == []


@pytest.mark.parametrize("name", SYSTEMS)
@drawn(data=st.data())
def test_any_value_is_read_or_refused_in_words(name: str, data: st.DataObject) -> None:
    """Never a trace; and no value that passes holds a line end, which would be another line of a server's configuration."""
    names = st.sampled_from([keyword.name for keyword in load_system(name).keywords if keyword.name != "path"])
    try:
        config = parsed(name, **data.draw(st.dictionaries(names, st.text(), max_size=3)))
    except ConfigError:
        return
    assert not any("\n" in str(value) for value in vars(config).values())
