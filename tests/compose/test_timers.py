"""An import also shortens the agents' timers."""

import os
import subprocess

import pytest
from command_line import bare_node  # noqa: F401

from osvc_ha.cli import importing
from osvc_ha.doctor import encryption

EACH_STEP = pytest.mark.parametrize("step", [importing._foresee_timers, importing._shorten_timers])


@pytest.fixture(autouse=True)
def pid_file(tmp_path, monkeypatch):
    """That of the daemon, on a node whose `om` belongs to no agent."""
    (tmp_path / "om").symlink_to("/bin/true")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(encryption, "DAEMON_PIDS", [str(tmp_path / "osvcd.pid")])
    return tmp_path / "osvcd.pid"


@EACH_STEP
def test_timers_that_cannot_be_read_are_a_warning(step, tmp_path, host):
    """An error would hide the result of a trial, and make a finished move look like a failed one."""
    (warning,) = step(host)
    assert warning.startswith("! ") and "timers" in warning and f"{tmp_path}/om: belongs neither to agent 3" in warning


@EACH_STEP
@pytest.mark.parametrize(("module", "stay"), [("zlib", True), ("Cryptodome.Cipher.AES", False)])
def test_the_timers_stay_while_the_daemon_encrypts_in_plain_python(step, module, stay, pid_file, host):
    """What the running process has loaded counts, and not what is installed."""
    argv = ["/usr/bin/python3", "-uc", f"import sys, {module}; print(); sys.stdin.read()"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as daemon:
        if not daemon.stdout.readline():
            pytest.skip("python3-pycryptodome is not installed")
        pid_file.write_text(f"{daemon.pid}\n")
        assert ("install -y python3-pycryptodome" in step(host)[0]) == stay
