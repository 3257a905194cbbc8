"""A folder goes through the real restic while it changes, and comes back as it was in one moment."""

import os
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, ObserveError
from osvc_ha.project.backup import restic
from osvc_ha.project.backup.folder_layers import finish_folder, lay_over, save_folder

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("restic"), reason="needs root and restic")
LIST = r"find . -printf '%p %y %m %U %l\n' | sort; find . -type f -exec sha256sum {} + | sort"


@pytest.fixture
def open_repository(tmp_path, monkeypatch):
    monkeypatch.setattr(restic, "CACHE", str(tmp_path / "cache"))
    return lambda word="right": restic.Restic(restic.Repository("shop", str(tmp_path / "repo"), {"RESTIC_PASSWORD": word}), "n1", Host())


def run_in(folder, script):
    return subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True).stdout


class BusyApplication:
    """Is the saver of a folder, and changes that folder at each chance outside of the pause."""

    def __init__(self, folder, scratch, repository, scripts):
        self.folder, self.scratch, self.repository, self.scripts = folder, scratch, repository, iter(scripts)

    def add(self, folder, excluded=()):
        self.repository.add_folder(folder, "web", [])
        self.await_last_call()

    def await_last_call(self):
        run_in(self.folder, next(self.scripts, ""))

    @contextmanager
    def moment(self):
        self.await_last_call()
        self.seen = run_in(self.folder, LIST)
        yield
        self.await_last_call()


def test_a_folder_comes_back_as_it_was_in_the_pause(tmp_path, open_repository):
    """Entries come, go and change their kind. No link is followed, and a change that keeps size and date is seen."""
    (folder := tmp_path / "data").mkdir()
    (scratch := tmp_path / "scratch").mkdir()
    run_in(tmp_path, "mkdir outside; echo secret >outside/file")
    run_in(folder, "mkdir -p gone/deep link; for f in same old gone/deep/file link/file 'a\nb'; do echo 1 >\"$f\"; done; cp -p same date")
    scripts = (
        "rm -r gone link; ln -s ../outside link; echo 2 >new; echo 2 >brief",
        "mv old moved; mkdir old; echo 3 >old/file; rm brief",
        "echo 4 >same; touch -r date same; chown 33 new .; chmod 750 .; printf 4 >$(printf 'latin\\351')",
        "echo late >new; echo late >later",
    )
    (repository := open_repository()).run("init")
    saver = BusyApplication(folder, scratch, repository, scripts)
    facts = save_folder(str(folder), saver, Host())
    lowest, upper = (repository.fetch_folder(one, tmp_path / one.id) for one in repository.list_snapshots())
    lay_over(upper, lowest, Host())
    assert run_in(finish_folder(lowest, facts, Host()), LIST) == saver.seen
    with pytest.raises(ConfigError, match="it has another password"):
        open_repository("wrong").list_snapshots()


def test_a_repository_that_is_unreachable_is_not_taken_for_an_empty_one(open_repository):
    """A new one would be made in its place."""
    with pytest.raises(restic.Missing):
        open_repository().list_snapshots()
    far = restic.Restic(restic.Repository("shop", "sftp://me@127.0.0.1:1//shop", {"RESTIC_PASSWORD": "right"}), "n1", Host())
    with pytest.raises(ObserveError, match="logs in there by ssh") as raised:
        far.list_snapshots()
    assert not isinstance(raised.value, restic.Missing)


def test_a_repository_on_which_another_restic_works_is_known_as_locked(open_repository, tmp_path):
    """Only then does a backup look for the locks of dead processes."""
    repository = open_repository()
    repository.run("init")
    argv = ["restic", "--no-cache", f"--repo={tmp_path / 'repo'}", "backup", "--quiet", "--stdin"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, env={**os.environ, "RESTIC_PASSWORD": "right"}):
        assert Host().wait(lambda: any((tmp_path / "repo/locks").iterdir()), 60)
        with pytest.raises(restic.Locked, match="another restic works on it"):
            repository.run("prune")
