"""Where the agent of this node is looked for, and what somebody is told who may not ask it."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from osvc_ha.agents import sockets
from osvc_ha.agents.sockets import AgentSocket, find_agent
from osvc_ha.planner.errors import ConfigError


@pytest.fixture
def elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """An agent 2.1 in a directory of its own, which no variable names."""
    monkeypatch.delenv("OSVC_ROOT_PATH", raising=False)
    monkeypatch.setattr(sockets, "ROOTS", (str(tmp_path / "usual"),))
    monkeypatch.setattr(sockets, "DEFAULTS", (str(tmp_path / "none"), str(tmp_path / "defaults")))
    root = tmp_path / "opt"
    (root / "var" / "lsnr").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as sink:
        sink.bind(str(root / "var" / "lsnr" / "lsnr.sock"))
        yield root


@pytest.mark.parametrize(
    "line",
    [
        "OSVC_ROOT_PATH={}",
        'export OSVC_ROOT_PATH="{}"',
        "# the agent\nOSVC_PYTHON=python3\n  OSVC_ROOT_PATH='{}'  # here\n",
        "OSVC_ROOT_PATH={}\r\n",
    ],
)
def test_an_agent_in_another_directory_is_found(elsewhere: Path, tmp_path: Path, line: str) -> None:
    """Its defaults file says where it is, as it does to the agent's own command; a login shell or a follower has no such variable."""
    with pytest.raises(ConfigError, match="this node has no OpenSVC agent"):
        find_agent()
    (tmp_path / "defaults").write_text(line.format(elsewhere))
    assert find_agent() == AgentSocket("2.1", elsewhere / "var" / "lsnr" / "lsnr.sock")


def test_a_value_that_only_a_shell_can_tell_is_left_out(elsewhere: Path, tmp_path: Path) -> None:
    """Nobody guesses what `$HOME` was."""
    (tmp_path / "defaults").write_text("OSVC_ROOT_PATH=$BASE/opensvc\n")
    with pytest.raises(ConfigError, match="no OpenSVC agent"):
        find_agent()


@pytest.mark.parametrize("closed", ["opt", "opt/var", "opt/var/lsnr", "opt/var/lsnr/lsnr.sock"])
def test_who_is_not_root_is_told_so(elsewhere: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, closed: str) -> None:
    """Whichever folder, or the socket alone, is closed to others."""
    monkeypatch.setenv("OSVC_ROOT_PATH", str(elsewhere))
    (tmp_path / closed).chmod(0o700 if closed != "opt/var/lsnr/lsnr.sock" else 0o600)
    for folder in (tmp_path, *tmp_path.parents):
        if folder.owner() == "root" and "pytest" in str(folder):
            folder.chmod(0o755)
    assert _as_nobody(find_agent) == f"ConfigError: {sockets.ONLY_ROOT}"


def _as_nobody(ask: Callable[[], object]) -> str:
    """What it comes to for an account without rights, in a child process."""
    if os.geteuid() != 0:
        pytest.skip("only root can become somebody else")
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.setgroups([])
            os.setresgid(65534, 65534, 65534)
            os.setresuid(65534, 65534, 65534)
            try:
                said = str(ask())
            except Exception as error:
                said = f"{type(error).__name__}: {str(error).partition(': ')[2]}"
            os.write(writing, said.encode())
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading) as source:
        said = source.read()
    os.waitpid(child, 0)
    return said


def test_a_daemon_that_has_never_run_is_named_with_its_remedy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The daemon makes the directory of its sockets. The usual path is named once, although the defaults file repeats it."""
    monkeypatch.setattr(sockets, "ROOTS", (f"{tmp_path}/var",))
    monkeypatch.setattr(sockets, "DEFAULTS", (f"{tmp_path}/defaults",))
    monkeypatch.delenv("OSVC_ROOT_PATH", raising=False)
    (tmp_path / "defaults").write_text(f"OSVC_ROOT_PATH={tmp_path}")
    with pytest.raises(ConfigError, match=rf"\({tmp_path}/var\), or its daemon has never run: om daemon start"):
        find_agent()
