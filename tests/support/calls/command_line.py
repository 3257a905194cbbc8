"""The command line in this process, on a node without an agent or settings."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from osvc_ha.cli import main
from osvc_ha.plugins.terminal import options


@dataclass
class Done:
    """What a command came to."""

    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        """Its standard output, parsed."""
        return json.loads(self.out)


Command = Callable[..., Done]


@pytest.fixture(autouse=True)
def bare_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No agent and no settings, whatever this machine has."""
    monkeypatch.setenv("OSVC_ROOT_PATH", str(tmp_path / "nowhere"))
    monkeypatch.setattr(options, "SETTINGS", tmp_path / "settings.yaml")


@pytest.fixture
def osvc_ha(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Command:
    """Type a command."""

    def run(*words: object) -> Done:
        monkeypatch.setattr(sys, "argv", ["osvc-ha", *map(str, words)])
        capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main()
        code = ended.value.code
        captured = capsys.readouterr()
        return Done(code if isinstance(code, int) else 0, captured.out, captured.err)

    return run
