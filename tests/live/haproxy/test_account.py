"""Workers that are not root and see no other directory decide, reload and serve like any."""

from __future__ import annotations

import os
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
