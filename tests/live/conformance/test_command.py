"""`osvc-ha conformance` on real servers: what it prints, and what it leaves behind."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import sys
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.conformance import PASS, find_subjects
from osvc_ha.lab.process import residents
from osvc_ha.lab.processes import Run, wait_until

SUBJECTS = find_subjects()
CLI = (sys.executable, "-m", "osvc_ha.cli")
CUTS = [("haproxy", signal.SIGINT), ("haproxy", signal.SIGTERM), ("volumes", signal.SIGINT), ("volumes-ext4", signal.SIGTERM)]


def test_the_command_tells_people(host: Host) -> None:
    """A line as each case ends, a table, and the verdict last; exit code 0."""
    done = host.run([*CLI, "conformance", "haproxy", "--case", "start_twice", "--case", "standby"], seconds=60)
    assert done.code == 0, done.words
    assert [line.split()[2:] for line in done.err.splitlines()] == [["pass", "start_twice"], ["skip", "standby"]]
    assert "A second start succeeds and changes nothing" in done.out and "the exec contract has no standby" in done.out
    assert done.out.splitlines()[-1] == "haproxy, exec contract: contract kept: 1 passed, 0 failed, 1 skipped, 0 not applicable"


def test_the_command_tells_programs(host: Host) -> None:
    """One document, with what was expected and seen; exit code 1 when a case failed."""
    done = host.run([*CLI, "conformance", "haproxy", "--case", "start", "--set", "haproxy=/bin/false", "--format", "json"], seconds=60)
    assert done.code == 1, done.words
    found = json.loads(done.out)
    assert (found["system"], found["runner"], found["passed"]) == ("haproxy", "exec", False)
    (case,) = found["cases"]
    assert (case["case"], case["result"], case["expected"]) == ("start", "fail", "start succeeds")
    assert "HAProxy refuses even a config without listeners" in case["seen"]


@pytest.mark.parametrize(("name", "number"), CUTS)
def test_stopped_half_way_it_leaves_nothing(name: str, number: int) -> None:
    """Ctrl-C ends the servers that it started, unmounts and detaches what it mounted, and takes its directory away."""
    if SUBJECTS[name].lacking({}):
        pytest.skip(SUBJECTS[name].lacking({}))
    with Run("osvc_ha-cut-") as run:
        place = run.directory / "tmp"
        place.mkdir()
        command = run.start("conformance", [*CLI, "conformance", name], env={**os.environ, "TMPDIR": str(place)})

        def runs() -> bool:
            return any(SUBJECTS[name].body.parts(home) for home in place.glob("*/node"))

        wait_until("something of it runs", runs, 30)
        os.kill(command.pid, number)
        assert command.wait(20)
        assert command.returncode != 0
        assert residents(place) == []
        assert str(place) not in Path("/proc/self/mountinfo").read_text()
        assert str(place) not in "".join(file.read_text() for file in Path("/sys/block").glob("loop*/loop/backing_file"))
        assert list(place.iterdir()) == []


def test_a_clean_up_that_fails_loses_no_verdict(tmp_path: Path) -> None:
    """The loop device is not given back: exit code 5 and the reason, and the verdicts all the same, as a table and in JSON."""
    if SUBJECTS["volumes-ext4"].lacking({}):
        pytest.skip(SUBJECTS["volumes-ext4"].lacking({}))
    losetup = tmp_path / "losetup"
    losetup.write_text(f'#!/bin/sh\n{shutil.which("losetup")} "$@" || exit\n[ "$1" != --detach ] || {{ echo busy >&2; exit 1; }}\n')
    losetup.chmod(0o755)
    argv = ["env", f"PATH={tmp_path}:{os.environ['PATH']}", *CLI, "conformance", "volumes-ext4", "--case", "start"]
    text, document = (Host().run([*argv, "--format", form], seconds=60) for form in ("text", "json"))
    assert (text.code, document.code) == (5, 5)
    assert "contract kept: 1 passed" in text.out
    found = json.loads(document.out)
    assert [(one["case"], one["result"]) for one in found["cases"]] == [("start", PASS)]
    for said in (text.err, found["error"]["message"]):
        assert re.search(r"all cases ran, but the clean-up failed: losetup --detach /dev/loop\d+: busy", said)
