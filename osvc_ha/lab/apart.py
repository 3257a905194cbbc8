"""Runs a Python program in a network namespace of its own: nothing of it outlives the run, or meets another run."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Any

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

from .load import importable

END_SECONDS = 30.0
# Who is not root becomes it in a namespace of users, where that is allowed.
ALONE = ("unshare", "--net") if os.geteuid() == 0 else ("unshare", "--user", "--map-root-user", "--net")


def why_not() -> str:
    """Return why that cannot be done here; empty when it can."""
    if missing := [name for name in ("unshare", "nsenter", "ip") if shutil.which(name) is None]:
        return f"{' and '.join(missing)} missing"
    return "no network namespaces for this user" if Host().run([*ALONE, "true"]).code else ""


def apart(script: str, words: Sequence[str], say: Callable[[str], None]) -> Any:
    """Say the program's lines on standard error, and return its JSON on standard output. script: a file, or -m before a module."""
    argv = [*ALONE, sys.executable, script, *words]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env={**os.environ, **importable()}) as child:
        try:
            assert child.stderr is not None and child.stdout is not None
            last = ""
            for line in child.stderr:
                last = line.rstrip("\n")
                say(last)
            reported = child.stdout.read()
        finally:
            child.terminate()
            child.wait(END_SECONDS)
    if child.returncode:
        raise ApplyError(f"the run in a namespace ended with exit code {child.returncode}: {last}")
    return json.loads(reported)
