"""A mongod that runs as an account of its own."""

import os
import pwd
from pathlib import Path

import pytest

from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Status, Verb

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a server as somebody else")

# On every Linux.
USER = "nobody"


@pytest.fixture
def of_nobody(secured):
    """Its mongods run as that account; keyfile and password stay root's."""
    secured.keywords["user"] = USER
    # The tests' own folder lets nobody but its owner through.
    for folder in (secured.run.directory, secured.directory):
        folder.chmod(0o755)
    return secured


def owners(folder):
    """Of all that is in it."""
    return {path.lstat().st_uid for path in (folder, *folder.rglob("*"))}


def test_mongod_runs_as_the_account_that_is_named(of_nobody):
    """One that root began goes on under it, with its data; it reads a copy of root's keyfile, and unprovisioning leaves only the data."""
    uid, home = pwd.getpwnam(USER).pw_uid, of_nobody.directory
    of_nobody.own["n1"] = {"user": ""}
    of_nobody.placed = {"n1", "n2"}
    of_nobody.start("n1", "n2")
    assert os.stat(f"/proc/{of_nobody.pid('n1')}").st_uid == 0
    assert os.stat(f"/proc/{of_nobody.pid('n2')}").st_uid == uid
    of_nobody.own.clear()
    of_nobody.stop("n1")
    of_nobody.placed.add("n1")
    of_nobody.start("n1")
    assert os.stat(f"/proc/{of_nobody.pid('n1')}").st_uid == uid
    assert owners(home / "n1" / "data") == {uid}
    of_nobody.eventually(lambda: of_nobody.settled("n1", "n2"))
    assert {of_nobody.status(node).status for node in ("n1", "n2")} == {Status.UP}
    copy = home / "n1" / "keyfile.copy"
    assert (copy.stat().st_uid, copy.stat().st_mode & 0o777) == (uid, 0o400)
    assert Path(of_nobody.keywords["keyfile"]).stat().st_uid == 0
    of_nobody.leaving = {"n1", "n2"}
    of_nobody.reconcile("n1", Verb.UNPROVISION)
    assert [path.name for path in (home / "n1").iterdir()] == ["purged"]


def test_an_account_that_does_not_exist_is_named(make_group):
    """Before anything is written."""
    group = make_group(1, user="mongod-that-is-not")
    with pytest.raises(UnsafePlan, match="user=mongod-that-is-not: there is no account mongod-that-is-not; .*mongodb-org-server"):
        group.reconcile("n1", Verb.START)
    assert group.status("n1").status is Status.DOWN
    assert not (group.directory / "n1" / "data").exists()


def test_before_its_secrets_are_made_an_instance_is_down(secured):
    """Agent 3 starts nothing that is undef or warn, and what makes them runs before the start; unprovisioning goes on, too."""
    for keyword in ("keyfile", "password_file"):
        Path(secured.keywords[keyword]).unlink()
    secured.placed = set()
    assert secured.status("n1").status is Status.DOWN
    secured.reconcile("n1", Verb.STOP)
    secured.reconcile("n1", Verb.UNPROVISION)


def test_where_its_password_is_gone_a_mongod_that_runs_is_not_down(secured):
    """osvc_ha logs in with the keyfile, and the status warns and names the file."""
    secured.placed = {"n1", "n2"}
    secured.start("n1", "n2")
    Path(secured.keywords["password_file"]).unlink()
    health = secured.status("n1")
    assert health.status is Status.WARN
    assert f"password_file={secured.keywords['password_file']}: No such file" in health.lines[0]
