"""A store's backups in the real restic: what stays, and what happens when the repository cannot be used."""

import json
import shutil
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.backups import series
from osvc_ha.plugins.backups.kinds import Storage
from osvc_ha.plugins.backups.password import provide_password
from osvc_ha.plugins.backups.repository import provide_file

pytestmark = [pytest.mark.timeout(400), pytest.mark.usefixtures("agent_keys")]


class Store:
    """Backups whose content is a word."""

    def __init__(self, folder):
        self.folder = folder
        self.repository = folder / "prod.db.restic"
        self.notes = []

    def open(self, keep=7, command=""):
        return series.Series(Storage(self.folder, keep, command, self.notes.append), "prod/svc/db", "rdb", Host())

    def take(self, word, **options):
        return Path(self.open(**options).take_backup(lambda file: file.write_text(word)))

    def read_all(self):
        words = []
        for backup in self.open().list_backups():
            with provide_file(Path(backup.name), Host()) as file:
                words.append(file.read_text())
        return words


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path / "saved")


def test_days_and_weeks_stay_and_old_files_leave_in_their_turn(store, monkeypatch, agent_keys):
    """A person's own snapshot in the repository stays too."""

    class Clock(datetime):
        @classmethod
        def now(cls, zone):
            return moment

    monkeypatch.setattr(series, "datetime", Clock)
    store.folder.mkdir()
    (store.folder / "prod.db-000009-20260101T000000Z.rdb").write_text("old file")
    sunday = datetime(2026, 1, 4, tzinfo=UTC)
    moment = sunday
    assert "-000010-" in store.take("sunday", keep=2).name
    assert store.read_all() == ["old file", "sunday"]
    agent_keys.run_restic(store.repository, "backup", "--tag=mine", __file__)
    for word, hours in (("monday", 24), ("tuesday", 48), ("first", 72), ("second", 73), ("third", 74)):
        moment = sunday + timedelta(hours=hours)
        store.take(word, keep=2)
    assert store.read_all() == ["sunday", "tuesday", "second", "third"]
    assert json.loads(agent_keys.run_restic(store.repository, "snapshots", "--json", "--tag=mine"))
    assert [path.name for path in store.folder.glob("[!.]*")] == [store.repository.name]


def test_a_damaged_repository_costs_no_new_backup(store, tmp_path):
    """restic would reuse the damaged block. The command still gets the file, and the error's remedy works."""
    store.take("same")
    for pack in store.repository.glob("data/*/*"):
        pack.write_bytes(bytes(20) + pack.read_bytes()[20:])
    with pytest.raises(ApplyError, match=r"rdb is saved, but it is not encrypted: .*move it away"):
        store.take("same", command=f"cp -t {tmp_path}")
    assert [file.read_text() for file in tmp_path.glob("*.rdb")] == ["same"]
    assert Path(store.open().list_backups()[-1].name).read_text() == "same"
    store.repository.rename(tmp_path / "damaged")
    assert store.take("new").parent == store.repository
    assert store.read_all() == ["same", "new"]


def test_the_password_outlives_a_new_secret_and_its_own_deletion(store, agent_keys):
    """Another cluster's repository is left alone, and the backups go on beside it."""
    store.take("first")
    assert "`osvc-ha password prod/svc/db --backups`" in store.notes[0]
    password = provide_password(Host())
    agent_keys.kept.clear()
    assert store.read_all() == ["first"] and list(agent_keys.kept.values()) == [password]
    agent_keys.secret = "of-another"
    store.take("second")

    kept = agent_keys.kept
    agent_keys.kept = {}
    with pytest.raises(ConfigError, match="another cluster's password"):
        store.read_all()
    with pytest.raises(ApplyError, match="is saved, but .* another cluster's password"):
        store.take("third")
    assert store.read_all() == ["third"] and "another cluster's password" in store.notes[-1]
    agent_keys.kept = kept
    assert store.read_all() == ["first", "second", "third"]


def test_no_repository_is_made_before_its_password_is_stored(store, agent_keys, monkeypatch):
    """The agent refuses the key."""
    answer = agent_keys.answer
    agent_keys.answer = lambda asked: {"error": "read-only"} if asked["method"] == "POST" else answer(asked)
    monkeypatch.setattr("osvc_ha.plugins.backups.password.KNOWN_SECONDS", 0.0)
    with pytest.raises(ApplyError, match="is saved, but .* is not stored"):
        store.take("first")
    assert store.read_all() == ["first"] and not list(store.folder.glob("*restic*"))


@pytest.mark.parametrize(("variable", "said"), [("PATH", "apt-get install restic"), ("OSVC_ROOT_PATH", "no agent has its password")])
def test_a_node_without_restic_or_an_agent_keeps_files_and_says_so(store, monkeypatch, tmp_path, variable, said):
    """Only the last ones, as each takes its full size."""
    monkeypatch.setenv(variable, str(tmp_path))
    for word in ("first", "second", "third"):
        store.take(word, keep=2)
    assert store.read_all() == ["second", "third"]
    assert len(store.notes) == 3 and all("not encrypted" in note and said in note for note in store.notes)


def test_what_a_killed_command_has_left_is_no_obstacle(store, agent_keys):
    """Half a repository, restic's lock, and a plain copy. The copy of a command that runs stays."""
    (store.folder / ".prod.db.restic.part/keys").mkdir(parents=True)
    (store.folder / ".prod.db.restic.part/keys" / ("0" * 64)).touch()
    first = store.take("first")
    argv = [shutil.which("restic"), "--no-cache", "-r", store.repository, "backup", "--quiet", "--stdin"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, env={"RESTIC_PASSWORD": provide_password(Host())}) as killed:
        wait_until("its lock", lambda: list(store.repository.glob(f"locks/{'?' * 64}")), 60)
        killed.kill()
    left = store.folder / ".fetched.left"
    left.mkdir()
    shutil.copy(__file__, left / first.name)
    with provide_file(first, Host()) as file:
        store.take("second", keep=1, command="rm")
        assert file.read_text() == "first"
    assert store.read_all() == ["second"] and not list(store.folder.glob(".fetched*"))
    with pytest.raises(ConfigError, match="has no backup .* --list"), provide_file(first, Host()):
        pass
