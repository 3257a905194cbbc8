"""The import of a large Compose project.

Whole processes, Compose included. The project repeats a stack of five services: two with a shared folder, one with a volume,
PostgreSQL and Redis.
"""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

import yaml
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.sites.compose_stack import STACK

LEAST_RUNS = 3
IMPORT = Case("import of 750 Compose services, against 75", "s", (), 12.0)
FIGURES = (IMPORT,)


def measure(runs: int, say: Say) -> list[Case]:
    """Each import has to replace every store."""
    large, small = zip(*((_seconds(150), _seconds(15)) for _ in range(runs)))
    return [replace(IMPORT, runs=large, baseline=small)]


def _seconds(stacks: int) -> float:
    texts = (
        re.sub(r"\b(web|worker|notes|db|redis(?!:7|-)|uploads|DB_PASSWORD)\b", rf"\g<1>{n}", STACK).replace("808", str(700 + n))
        for n in range(stacks)
    )
    parts = list(map(yaml.safe_load, texts))
    whole = {kind: {name: fields for part in parts for name, fields in part[kind].items()} for kind in ("services", "volumes")}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "compose.yml").write_text(yaml.safe_dump(whole))
        Path(folder, ".env").write_text("".join(f"DB_PASSWORD{n}=secret-{n}\n" for n in range(stacks)))
        argv, began = [sys.executable, "-m", "osvc_ha.cli", "import", "compose", "--agent=3", "--replicate=copies"], time.perf_counter()
        done = subprocess.run(argv, cwd=folder, capture_output=True, text=True, check=False)
        if done.stdout.count(": replicated ") != 2 * stacks:
            raise ApplyError(f"the import has failed: {done.stderr or done.stdout[-200:]}")
        return time.perf_counter() - began
