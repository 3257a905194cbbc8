"""A file has the same text, whoever saved it."""

from __future__ import annotations

from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ObserveError


@pytest.mark.parametrize("coding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_marks_and_newlines_of_other_systems(tmp_path: Path, host: Host, coding: str, newline: str) -> None:
    """The text alone is left."""
    file = tmp_path / "f"
    file.write_bytes(f"größe: 1{newline}b: 2{newline}".encode(coding))
    assert host.read(file) == "größe: 1\nb: 2\n"


def test_what_is_no_text_is_said(tmp_path: Path, host: Host) -> None:
    """The file is named; a log is shown all the same."""
    file = tmp_path / "f"
    file.write_bytes(b"gr\xf6\xdfe")
    with pytest.raises(ObserveError, match=f"^{file}: cannot be read: "):
        host.read(file)
    assert (host.read(file, lossy=True) or "").startswith("gr")
