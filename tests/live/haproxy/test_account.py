"""Workers that are not root and see no other directory decide, reload and serve like any."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

import pytest

from osvc_ha.lab.processes import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can become somebody else")
PATIENCE = 30.0


@pytest.mark.parametrize("user", ["nobody", "65534"])
def test_workers_without_root_find_the_master_through_a_reload(make_front, run, group, ports, ask, user) -> None:
    """They ask themselves who may be written to as before, under the account and in the directory that the keywords name."""
    cage = run.directory / "cage"
    cage.mkdir()
    front = make_front(user=user, group="nogroup" if user == "nobody" else user, chroot=str(cage))
    front.port = next(ports)
    front.service("cache", front.port, "redis", target_port=group.port, sentinel_port=group.sentinel_port)
    front.start()
    front.await_up("n3")
    for number in range(3):
        status = front.host.read(Path(f"/proc/{front.worker()}/status")) or ""
        assert "\nUid:\t65534\t65534" in status and "\nGid:\t65534\t65534" in status
        assert os.readlink(f"/proc/{front.worker()}/root") == str(cage)
        assert "master" in ask(front.addresses["n1"], front.port, "ROLE")
        front.service(f"more{number}", next(ports), "tcp", target_port=group.port)
        assert [step.do for step in front.follow().steps] == ["write", "reload"]
        assert front.up(":cache:") == ("n3",)
    wait_until("the master is found", lambda: "master" in ask(front.addresses["n1"], front.port, "ROLE"), PATIENCE)


def read_owner(front) -> list:
    """Return the worker's uid and gid, and its further groups."""
    fields = dict(line.split(":", 1) for line in Path(f"/proc/{front.worker()}/status").read_text().splitlines())
    return [int(number) for number in (fields["Uid"].split()[1], fields["Gid"].split()[1], *fields["Groups"].split())]


def test_workers_are_not_root_unless_a_keyword_says_so(make_front, group, ports, ask) -> None:
    """A running HAProxy gives up root by a reload. An account without a group does not keep that of root."""
    front = make_front(user="root")
    front.port = next(ports)
    front.service("cache", front.port, "redis", target_port=group.port, sentinel_port=group.sentinel_port)
    front.start()
    front.await_up("n3")
    assert read_owner(front) == [0, 0]

    for user, expected in (("", "haproxy"), ("nobody", "nobody")):
        front.keywords["user"] = user
        assert [step.do for step in front.follow().steps] == ["write", "reload"]
        account = pwd.getpwnam(expected)
        assert read_owner(front) == [account.pw_uid, account.pw_gid]
        assert "master" in ask(front.addresses["n1"], front.port, "ROLE")
