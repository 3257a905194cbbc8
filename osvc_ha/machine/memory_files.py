"""Files that are on no disk, and have no name: for secrets that a program takes only as a path, and for output."""

from __future__ import annotations

import os
lazy import tempfile

from osvc_ha.planner.errors import ObserveError

MEMORY = "/dev/shm"


def open_in_memory() -> int:
    """Return the descriptor of an empty file. Some builds of Python, such as conda-forge's, lack memfd_create."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create("secret")
    try:
        handle, name = tempfile.mkstemp(dir=MEMORY)
    except OSError as error:
        needs = "a Python without os.memfd_create needs this folder to keep secrets off the disk"
        raise ObserveError(f"{MEMORY}: {error.strerror}; {needs}; mount a tmpfs there") from error
    os.unlink(name)
    return handle
