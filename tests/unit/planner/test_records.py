"""What the one loader makes of a stored record."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping
from typing import NamedTuple

import pytest

from osvc_ha.planner.records import DamagedRecord, Format, OtherFormat


class Note(NamedTuple):
    """A record with a secret."""

    password: str
    ports: tuple[int, ...] = ()
    seconds: float = 0.0
    labels: Mapping[str, str] = {}


BOTH = pytest.mark.parametrize("form", [Format(Note, 1), Format(Note, 1, in_status=True)], ids=["by msgspec", "in a status"])


@BOTH
def test_a_record_comes_back_as_it_was_stored(form: Format[Note]) -> None:
    """Also with a name that is no UTF-8."""
    note = Note("s3cret", (80, 443), 1.5, {"\udcff": "\udcfe"})
    assert json.loads(form.dump(note))["format"] == 1
    assert form.load(form.dump(note), "note.json") == note


@BOTH
def test_a_record_from_before_the_numbers_or_with_a_later_field_is_read(form: Format[Note]) -> None:
    """The nodes of a cluster are upgraded one after the other."""
    assert form.load('{"password": "s3cret", "seconds": 2, "colour": "red"}', "note.json") == Note("s3cret", seconds=2.0)


@BOTH
@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('{"password": "s3cret"', "it is no JSON"),
        ("[" * 100_000, "it is no JSON"),
        ('["s3cret"]', "it is no JSON object"),
        ("{}", "it lacks 'password'"),
        ('{"password": "s3cret", "format": "one"}', "its format is no number"),
        ('{"password": ["s3cret"]}', "password: Expected `str`"),
        ('{"password": "", "ports": "s3cret"}', "ports: Expected"),
    ],
    ids=range(7),
)
def test_a_damaged_record_is_named_without_its_values(form: Format[Note], text: str, why: str) -> None:
    """Many records have a password."""
    with pytest.raises(DamagedRecord, match=rf"^/var/note.json: is damaged \({why}") as error:
        form.load(text, "/var/note.json")
    assert "s3cret" not in str(error.value)


def test_the_values_inside_of_a_field_are_checked() -> None:
    """Outside of a status check."""
    with pytest.raises(DamagedRecord, match=r"ports: Expected `int`, got `str` - at `\$\[1\]`"):
        Format(Note, 1).load('{"password": "", "ports": [80, "443"]}', "note.json")


@pytest.mark.parametrize(("number", "remedy"), [(3, "upgrade osvc_ha on this node"), (1, "run `osvc-ha install`")])
def test_a_record_of_another_format_is_not_called_damaged(number: int, remedy: str) -> None:
    """Whoever finds a damaged record may replace it."""
    with pytest.raises(OtherFormat, match=f"^note.json: has .*format {number}.*{remedy}"):
        Format(Note, 2).load(json.dumps({"format": number, "password": 5}), "note.json")


def test_a_status_check_reads_a_record_without_msgspec() -> None:
    """Its import would slow each check."""
    code = "import sys; from osvc_ha.cluster.backup_verdict import TASK_FORMAT as f; f.load('{\"pid\": 5}', ''); print(*sys.modules)"
    assert "msgspec" not in subprocess.check_output([sys.executable, "-c", code], text=True).split()
