"""Finds servers that Debian has no package for: on PATH, or in the virtualenv that this Python runs in."""

from __future__ import annotations

import os
import shutil
import sys


def find_program(name: str) -> str:
    """Return the program's path; "" if there is none."""
    return shutil.which(name) or shutil.which(name, path=os.path.dirname(sys.executable)) or ""


def why_missing(name: str) -> str:
    """Return where it was looked for; "" when it is there."""
    return "" if find_program(name) else f"{name} is neither on PATH nor in {os.path.dirname(sys.executable)}"
