"""HAProxy in a container made like the official image, kept by the three commands: it starts, reloads, and stops."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from osvc_ha.lab.processes import wait_until
from osvc_ha.planner.types import Status, Verb

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="podman here needs root")
PATIENCE = 60.0
# As in docker.io/library/haproxy: the account has the number 99, and the program runs as it unless somebody says otherwise.
CONTAINERFILE = """FROM scratch
COPY root /
USER 99
ENTRYPOINT ["{program}"]
"""


@pytest.fixture
def podman(front) -> Iterator[list[str]]:
    """The words that every podman command begins with; an image `haproxy` is there, and all goes with the test."""
    if not all(map(shutil.which, ("podman", "runc"))):
        pytest.skip("needs podman and runc")
    home = Path(tempfile.mkdtemp(prefix="osvc-ha-", dir="/var/tmp"))
    argv = ["podman", "--root", f"{home}/root", "--runroot", f"{home}/run", "--storage-driver", "vfs"]
    argv += ["--runtime", "runc", "--cgroup-manager", "cgroupfs"]
    try:
        program = shutil.which(front.config.haproxy) or ""
        libraries = [word for word in subprocess.check_output(["ldd", program], text=True).split() if word.startswith("/")]
        (home / "image" / "root").mkdir(parents=True)
        subprocess.run(["cp", "-L", "--parents", program, "/etc/ld.so.cache", *libraries, str(home / "image" / "root")], check=True)
        (home / "image" / "Containerfile").write_text(CONTAINERFILE.format(program=program))
        built = subprocess.run(
            [*argv, "build", "-q", "-t", "haproxy", str(home / "image")], capture_output=True, text=True, timeout=PATIENCE
        )
        if built.returncode:
            pytest.skip(f"podman cannot build here: {built.stderr[-200:]}")
        yield argv
    finally:
        subprocess.run([*argv, "rm", "-af", "-t", "0"], capture_output=True, timeout=PATIENCE)
        subprocess.run(["umount", f"{home}/root/vfs"], capture_output=True)
        shutil.rmtree(home, ignore_errors=True)


def test_a_container_that_begins_as_root_is_kept_by_three_commands(front, podman, group, ports, ask) -> None:
    """The workers are no root; the door finds the master, through a reload too, and nothing is left after a stop."""
    config, own = front.config, str(front.directory)
    limits = ["--ulimit", "nofile=20000:20000", "--ulimit", "nproc=4096:4096"]
    made = [
        *podman,
        "create",
        "--name",
        "front",
        "--network",
        "host",
        "--user",
        "0",
        "--stop-signal",
        "SIGTERM",
        *limits,
        "-v",
        f"{own}:{own}",
    ]
    run = ["-W", "-S", f"{config.master_socket},mode,600", "-f", str(config.config_file)]
    subprocess.run([*made, "localhost/haproxy", *run], check=True, capture_output=True, timeout=PATIENCE)
    start, stop, reload = ([*podman, *words] for words in (["start", "front"], ["stop", "front"], ["kill", "-s", "USR2", "front"]))
    front.keywords.update(start_command=shlex.join(start), stop_command=shlex.join(stop), reload_command=shlex.join(reload))
    front.keywords.update(user="99", group="99")
    front.port = next(ports)
    front.service("cache", front.port, "redis", target_port=group.port, sentinel_port=group.sentinel_port)
    front.start()
    front.await_up("n3")
    assert (front.health().status, front.health().lines) == (Status.UP, ())
    front.service("more", next(ports), "tcp", target_port=group.port)
    assert [step.do for step in front.follow().steps] == ["write", "reload"]
    wait_until("the master answers", lambda: "master" in ask(front.addresses["n1"], front.port, "ROLE"), PATIENCE)
    front.do(Verb.STOP)
    assert front.health().status is Status.DOWN
