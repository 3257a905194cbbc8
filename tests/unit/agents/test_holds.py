"""osvc_ha's own freezes, on the files that both agents read."""

import os

import pytest

from osvc_ha.agents import holds
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.types import HELD_AT
from osvc_ha.host import Completed, Host
from osvc_ha.planner.errors import ApplyError

PATH = "prod/svc/shop"


@pytest.fixture
def var(tmp_path, monkeypatch):
    """The state of an agent that has run once."""
    (tmp_path / "var/lsnr").mkdir(parents=True)
    (tmp_path / "var/node").mkdir()
    (tmp_path / "cmdline").write_text("ro quiet\n")
    monkeypatch.setenv("OSVC_ROOT_PATH", str(tmp_path))
    monkeypatch.setattr(holds, "KERNEL_OPTIONS", tmp_path / "cmdline")
    return tmp_path / "var"


def test_a_starting_agent_finds_its_node_frozen_and_no_freeze_of_a_peer_new(var):
    """The hold remembers since when the node was away, also over a second start, and when the agent has read the flag."""
    (var / "last_shutdown").touch()
    os.utime(var / "last_shutdown", (5000, 5000))
    for _ in range(2):
        holds.hold_for_rejoin(Host())
        (var / "node/frozen").read_bytes()
        assert holds.find_held_since(NODE) == 5000 and sorted(os.listdir(var / "node")) == ["frozen", "osvc_ha_held_since"]
        assert (var / "last_shutdown").stat().st_mtime > Host().now()
    holds.release_node(Host())
    assert os.listdir(var / "node") == [] and (var / "last_shutdown").stat().st_mtime <= Host().now()


def test_a_hold_of_the_last_release_keeps_its_beginning(var):
    """It has only the flag."""
    (var / "node/frozen").touch()
    os.utime(var / "node/frozen", (5000, HELD_AT))
    holds.make_hold(NODE, 6000)
    assert holds.find_held_since(NODE) == 5000


@pytest.mark.parametrize("how", ["om node freeze", "the kernel's option"])
def test_a_freeze_by_a_person_never_becomes_a_hold(var, how):
    """So nothing removes it."""
    if how == "om node freeze":
        (var / "node/frozen").touch()
    else:
        holds.KERNEL_OPTIONS.write_text("ro osvc.freeze\n")
    holds.hold_for_rejoin(Host())
    holds.release_node(Host())
    assert holds.is_frozen(NODE) and not holds.is_held(NODE)


@pytest.mark.parametrize(("names", "is_new"), [(("frozen", "status.json"), True), (("status.json", "frozen", "last_start"), False)])
def test_only_the_first_file_of_an_instance_is_the_freeze_of_its_creation(var, names, is_new):
    """A person can only freeze an instance that exists."""
    folder = var / "namespaces" / PATH
    folder.mkdir(parents=True)
    for name in names:
        (folder / name).touch()
        # The kernel's times of files have steps of some milliseconds.
        made = (folder / name).stat().st_mtime_ns
        assert Host().wait(lambda made=made: (var / "clock").touch() or (var / "clock").stat().st_mtime_ns > made, 5)
    assert holds.is_from_creation(PATH, Host()) == is_new


class Flagging(Host):
    """A node whose `om` changes an instance's flags. flag: the one that its stop makes. failing: a verb that fails."""

    def __init__(self, folder, flag, failing=""):
        super().__init__()
        folder.mkdir(parents=True)
        self.folder = folder
        self.flag = flag
        self.failing = failing
        self.verbs = []

    def run(self, argv, *_):
        verb = argv[-1]
        self.verbs.append(verb)
        if verb == self.failing:
            return Completed(1, "", "busy")
        if verb != "stop":
            (self.folder / {"unstop": "stopped", "unfreeze": "frozen"}[verb]).unlink()
        elif not (self.folder / self.flag).exists():
            (self.folder / self.flag).touch()
        return Completed(0, "", "")


@pytest.mark.parametrize(
    ("flag", "persons", "verbs"),
    [
        ("frozen", [], ["stop", "unfreeze"]),
        ("frozen", ["frozen"], ["stop"]),
        ("stopped", [], ["stop", "unstop", "unfreeze"]),
        ("stopped", ["frozen"], ["stop", "unstop"]),
        ("stopped", ["stopped"], ["stop"]),
    ],
)
def test_a_stop_by_the_guard_leaves_only_the_flags_of_a_person(var, monkeypatch, flag, persons, verbs):
    """An agent whose stop freezes does not know `unstop`."""
    monkeypatch.setattr(holds, "LOCKS", var / "locks")
    host = Flagging(var / "namespaces" / PATH, flag)
    for name in persons:
        (host.folder / name).touch()
    holds.stop_instance(PATH, "3", host, 5)
    assert (os.listdir(host.folder), host.verbs) == (persons, verbs)


def test_the_hold_stays_until_the_flag_of_its_stop_is_gone(var, monkeypatch):
    """The guard finds the hold later."""
    monkeypatch.setattr(holds, "LOCKS", var / "locks")
    host = Flagging(var / "namespaces" / PATH, "stopped", failing="unstop")
    holds.stop_instance(PATH, "3", host, 5)
    with pytest.raises(ApplyError):
        holds.release_instance(PATH, "3", host)
    assert holds.is_held(PATH)
    host.failing = ""
    holds.release_instance(PATH, "3", host)
    assert os.listdir(host.folder) == []
