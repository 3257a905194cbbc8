"""Which daemons of agent 2.1 encrypt in plain Python, and what an import makes of that."""

import os
import subprocess
import sys

import pytest

from osvc_ha.admin.doctor import encryption, planned
from osvc_ha.cli import doctor, timers


@pytest.mark.parametrize(("module", "slow"), [("zlib", ("n1", "n2")), ("Cryptodome.Cipher.AES", ())])
def test_what_each_running_daemon_has_loaded_counts(module, slow, tmp_path, monkeypatch, host):
    """ssh leads back to this machine for n2, and fails for n3."""
    answer = f"{sys.executable} -m osvc_ha.cli answer"
    host.replace(tmp_path / "ssh", f'#!/bin/sh\nshift $(($# - 2))\ntest "$1" = n2 && exec {answer}\nexit 255\n', 0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(encryption, "DAEMON_PIDS", [tmp_path / "missing.pid", tmp_path / "osvcd.pid"])
    argv = ["/usr/bin/python3", "-uc", f"import sys, {module}; print(); sys.stdin.read()"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as daemon:
        if not daemon.stdout.readline():
            pytest.skip("python3-pycryptodome is not installed")
        (tmp_path / "osvcd.pid").write_text(f"{daemon.pid}\n")
        assert encryption.find_slow_encryption("n1", ("n1", "n2", "n3"), host) == slow


@pytest.mark.parametrize("step", [timers.foresee_timers, timers.shorten_timers])
def test_an_import_keeps_the_timers_and_names_the_slow_peer(step, spoilt, monkeypatch, host):
    """In its trial and after the move, with the remedy."""
    facts = spoilt(agent={"systems": ("application",)}, slow_encryption=("n2",))
    for module in (doctor, timers, planned):
        monkeypatch.setattr(module, "gather", lambda *_: facts)
    monkeypatch.setattr(timers, "TIMERS", ("takeover",))
    monkeypatch.setattr(doctor, "_of_peer", lambda *_: [])
    (warning,) = step(host)
    assert "timers stay as they are: agent 2.1 on n2 " in warning and "install -y python3-pycryptodome" in warning
