"""What `osvc-ha install` says that it did, and the program where a shell finds it."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest

from osvc_ha.admin.install import Answer
from osvc_ha.admin.install import places as finding
from osvc_ha.admin.install.plan import summarise_steps
from osvc_ha.admin.install.state import Places
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError

Run = Callable[..., Answer]


def test_it_says_what_it_did_and_lists_no_links(run: Run, places: Places) -> None:
    """A sentence for each kind of thing, and nothing is called missing that is there now."""
    told = summarise_steps(run().steps, places)
    assert len(told) == 5
    assert f"linked program, hooks, templates and manual in {places.stable} (5 links)" in told
    assert not [line for line in told if "missing" in line]


@pytest.mark.parametrize(("there", "made"), [("", True), ("link of ours", True), ("program", False), ("link of others", False)])
def test_a_program_of_that_name_stays(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, there: str, made: bool) -> None:
    """The link for the shell is made where there is none, and renewed where it is ours."""
    command = tmp_path / "osvc-ha"
    if there == "program":
        command.write_text("#!/bin/sh\n")
    elif there:
        command.symlink_to(finding.STABLE / "bin/osvc-ha" if there == "link of ours" else "/opt/theirs/osvc-ha")
    monkeypatch.setattr(finding, "COMMAND", command)
    assert finding.find_places().command == (command if made else None)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can try a path as another account")
def test_a_python_in_roots_home_is_refused() -> None:
    """As pyenv and uv install it. Patroni could not start. A virtualenv that is closed as a whole was never meant for it."""
    with tempfile.TemporaryDirectory(dir="/tmp") as name:
        top = Path(name)
        top.chmod(0o755)
        home = top / "home"
        home.mkdir(0o700)
        (home / "python").symlink_to("/bin/sh")
        (top / "open").symlink_to("/bin/sh")
        (top / "python").symlink_to(home / "python")
        finding.refuse_closed_python(top / "open", Host())
        finding.refuse_closed_python(home / "python", Host())
        with pytest.raises(ConfigError, match="install Python outside /root"):
            finding.refuse_closed_python(top / "python", Host())


def test_an_uninstall_takes_the_link_and_leaves_its_folder(run: Run, places: Places, tmp_path: Path) -> None:
    """The folder is the system's, also when it is empty then."""
    folder = tmp_path / "usr-local-bin"
    folder.mkdir()
    link = folder / "osvc-ha"
    run(command=link)
    assert link.resolve() == places.program
    run(command=link, gone=True)
    assert not link.is_symlink()
    assert folder.is_dir()
