"""Some builds of Python, such as conda-forge's, lack memfd_create and the pidfd functions. Everything works there."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from osvc_ha.lab.http_programs import DOMAIN, make_certificate
from osvc_ha.machine import certificates, memory_files
from osvc_ha.planner.errors import ObserveError, Unfit

TREE = Path(__file__).resolve().parents[3]


@pytest.fixture
def pair(tmp_path, monkeypatch):
    """A certificate and its key, on a Python without memfd_create."""
    monkeypatch.delattr(os, "memfd_create", raising=False)
    return [file.read_text() for file in make_certificate(tmp_path)]


def test_a_certificate_is_checked(pair):
    """The right one passes, and one for another name is refused."""
    certificates.refuse_unfit(*pair, f"hop.{DOMAIN}")
    with pytest.raises(Unfit, match="would be refused by a client"):
        certificates.refuse_unfit(*pair, "other.example.org")


def test_a_key_is_not_written_to_a_disk_instead(pair, tmp_path, monkeypatch):
    """Without a folder in memory, the error names that folder and the remedy."""
    monkeypatch.setattr(memory_files, "MEMORY", str(tmp_path / "shm"))
    with pytest.raises(ObserveError, match="shm: No such file.*mount a tmpfs there"):
        certificates.refuse_unfit(*pair, "")


def test_a_trigger_passes_on_what_its_command_prints(tmp_path):
    """The agent's log gets the words, and the agent gets the exit code."""
    without = "import os, runpy, sys; vars(os).pop('memfd_create', None); del sys.argv[0]; runpy.run_path(sys.argv[0], run_name='__main__')"
    hook = [str(TREE / "hooks/post_start"), "--directory", str(tmp_path), "--program", "/bin/echo", "redis"]
    done = subprocess.run([sys.executable, "-B", "-c", without, *hook], cwd=TREE / "hooks", capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr) == (0, "resource redis start\n", "")


def test_only_files_with_a_fallback_call_these_functions():
    """A new call elsewhere would end with a traceback on such a Python."""
    files = [*(TREE / "osvc_ha").rglob("*.py"), *(file for file in (TREE / "hooks").iterdir() if file.is_file())]
    calling = {file.name for file in files if re.search(r"\b(pidfd_open|pidfd_send_signal|memfd_create)\(", file.read_text())}
    assert calling == {"memory_files.py", "trigger.py"}
