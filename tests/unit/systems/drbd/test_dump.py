"""The output of `drbdadm dump`, kept for the next process until anything that it depends on has changed. On a real file system."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.types import Verb
from osvc_ha.systems.drbd import SYSTEM
from osvc_ha.systems.drbd.client import kernel, marks, reading
from osvc_ha.systems.drbd.client.reading import look
from osvc_ha.systems.drbd.config import Config, parse
from osvc_ha.systems.drbd.state import Actual

SAMPLES = Path(__file__).parent / "samples" / "8.4"
STAND_IN = """#!/bin/sh
echo "$1" >>{here}/log
case $1 in
dump) cat {here}/dump; [ ! -e {here}/edit ] || cat {here}/edit >>{here}/etc/drbd.d/r0.res ;;
primary) cat {samples}/connecting_primary/proc_drbd >{here}/proc ;;
show) cat {samples}/fencing_secondary_alone/show ;;
*) exit 20 ;;
esac
"""


class Machine:
    """The node n2, with stand-ins for DRBD's programs; n1 is dead."""

    def __init__(self, here: Path) -> None:
        self.here = here
        for folder in ("etc/drbd.d", "sys/drbd0", "run", "notes", "bin"):
            (here / folder).mkdir(parents=True)
        (here / "run").chmod(0o755)
        self.file("etc/drbd.conf", 'include "drbd.d/global_common.conf";\ninclude "drbd.d/*.res";\n')
        self.file("etc/drbd.d/global_common.conf", "common { }\n")
        self.file("etc/drbd.d/r0.res", "resource r0 { }\n")
        self.file("sys/drbd0/size", "130992\n")
        self.file("dump", (SAMPLES / "dump_fenced").read_text())
        self.file("proc", (SAMPLES / "fencing_secondary_alone/proc_drbd").read_text())
        for name in ("drbdadm", "drbdsetup"):
            self.file(f"bin/{name}", STAND_IN.format(here=here, samples=SAMPLES)).chmod(0o755)
        self.kept = here / "run" / reading.NAME

    def file(self, name: str, text: str) -> Path:
        (self.here / name).write_text(text)
        return self.here / name

    def config(self) -> Config:
        programs = {name: str(self.here / "bin" / name) for name in ("drbdadm", "drbdsetup")}
        return parse({"path": "prod/svc/db", "res": "r0", "runtime_dir": str(self.here / "run"), **programs})

    def look(self) -> Actual:
        """As a new process does."""
        return look(self.config(), "n2", Host())

    def ran(self) -> list[str]:
        """The programs since the last call."""
        log = self.here / "log"
        found = log.read_text().split() if log.exists() else []
        log.unlink(missing_ok=True)
        return found


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    monkeypatch.setattr(reading, "ETC", tmp_path / "etc")
    monkeypatch.setattr(kernel, "PROC", tmp_path / "proc")
    monkeypatch.setattr(kernel, "BLOCK", tmp_path / "sys")
    monkeypatch.setattr(marks, "NOTES", tmp_path / "notes")
    return Machine(tmp_path)


def test_a_start_of_a_new_process_runs_show_and_primary_alone(machine: Machine, seen_by) -> None:
    """An earlier status has left the configuration, for its owner alone; the peer is dead to a majority."""
    first = machine.look()
    assert machine.ran() == ["dump", "show"]
    assert machine.kept.stat().st_mode & 0o777 == 0o600
    reconcile(SYSTEM, machine.config(), seen_by("n2", ("n2", "n3")), Verb.START, Host())
    assert machine.ran() == ["show", "primary"]
    assert (machine.look().configured, machine.ran()) == (first.configured, ["show"])


CHANGES: dict[str, Callable[[Machine], object]] = {
    "an edited .res": lambda machine: machine.file("etc/drbd.d/r0.res", "resource r0 { net { protocol A; } }\n"),
    "another resource": lambda machine: machine.file("etc/drbd.d/r1.res", "resource r1 { }\n"),
    "a resource that is gone": lambda machine: (machine.here / "etc/drbd.d/r0.res").unlink(),
    "an edited drbd.conf": lambda machine: machine.file("etc/drbd.conf", 'include "drbd.d/*.res";\n'),
    "another kernel module": lambda machine: machine.file("proc", (machine.here / "proc").read_text().replace("8.4.11", "8.4.12")),
    "another drbdadm": lambda machine: os.utime(machine.here / "bin/drbdadm", (1, 1)),
}


@pytest.mark.parametrize("change", CHANGES)
def test_drbdadm_runs_again_after_a_change(machine: Machine, change: str) -> None:
    """A file that was written again with the same text is no change."""
    machine.look()
    machine.file("etc/drbd.d/r0.res", "resource r0 { }\n")
    machine.ran()
    machine.look()
    assert machine.ran() == ["show"]
    CHANGES[change](machine)
    machine.look()
    assert machine.ran()[0] == "dump"


UNCERTAIN = {
    "a file elsewhere": ("drbd.conf", 'include "/srv/r0.res";\n'),
    "a resource in drbd.conf": ("drbd.conf", "resource r0 { }\n"),
    "an include in drbd.d": ("drbd.d/r0.res", 'include "/srv/r0.res";\n'),
    "addresses of this node": ("drbd.d/r0.res", "resource r0 { floating 10.0.0.1:7; }\n"),
    "a drbd.conf for one version": ("drbd-84.conf", ""),
}


@pytest.mark.parametrize("what", UNCERTAIN)
def test_nothing_is_kept_where_drbdadm_may_read_more(machine: Machine, what: str) -> None:
    """Then it runs each time."""
    name, text = UNCERTAIN[what]
    machine.file(f"etc/{name}", text)
    machine.look()
    machine.look()
    assert machine.ran() == ["dump", "show"] * 2
    assert not machine.kept.exists()


def test_the_output_of_a_doubtful_run_is_not_kept(machine: Machine) -> None:
    """A file was edited while drbdadm read it, or drbdadm rejects one."""
    machine.file("edit", "# by hand\n")
    machine.look()
    assert not machine.kept.exists()
    (machine.here / "edit").unlink()
    program = machine.here / "bin/drbdadm"
    program.write_text(program.read_text().replace("dump) ", "dump) echo 'r0.res:1: Parse error' >&2; exit 10; "))
    assert "Parse error" in machine.look().config_trouble
    assert not machine.kept.exists()


def link(kept: Path) -> None:
    kept.symlink_to(kept.rename(kept.with_name("elsewhere")))


def pipe(kept: Path) -> None:
    kept.unlink()
    os.mkfifo(kept, 0o600)


SPOILED: dict[str, Callable[[Path], object]] = {
    "readable by others": lambda kept: kept.chmod(0o644),
    "in a folder that others may change": lambda kept: kept.parent.chmod(0o777),
    "a link": link,
    "a pipe": pipe,
    "not text": lambda kept: kept.write_bytes(kept.read_bytes() + b"\xff"),
    "of another owner": lambda kept: os.chown(kept, 65534, 65534),
}


@pytest.mark.parametrize("how", SPOILED)
def test_a_file_that_may_not_be_ours_is_ignored(machine: Machine, how: str) -> None:
    """drbdadm runs, as if there were none."""
    if how == "of another owner" and os.geteuid() != 0:
        pytest.skip("only root can give a file away")
    machine.look()
    machine.ran()
    SPOILED[how](machine.kept)
    machine.look()
    assert machine.ran() == ["dump", "show"]


def test_without_a_folder_it_only_takes_longer(machine: Machine) -> None:
    """The folder cannot be made."""
    machine.kept.parent.rmdir()
    machine.file("run", "no directory")
    machine.look()
    assert machine.look().configured is not None
    assert machine.ran() == ["dump", "show"] * 2
