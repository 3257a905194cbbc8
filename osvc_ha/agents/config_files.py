"""The files in which the agents keep their objects. Between the nodes, the copy with the latest date replaces the others."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from osvc_ha.agents.raw import short
from osvc_ha.cluster.types import full_path
from osvc_ha.planner.errors import ApplyError

ETC = Path("/etc/opensvc")
# The cluster's own config, as `om` names it.
CLUSTER = "cluster"
# Agent 2.1 passes dates on as floats, which cannot hold a much smaller step.
STEP_NS = 1_000_000


def config_file(path: str) -> Path:
    """Return the file of an object, under either agent."""
    folder = ETC if full_path(path).startswith("root/") else ETC / "namespaces"
    return folder / f"{short(path)}.conf"


@contextmanager
def superseding(path: str) -> Iterator[None]:
    """Date the change of an object after the copy that it replaces.

    That copy has a date in the future if a clock is ahead, or was set back. The agents would then undo the change without a message.
    """
    file = config_file(path)
    before = _date(file)
    yield
    if 0 < _date(file) < before:
        try:
            os.utime(file, ns=(before + STEP_NS, before + STEP_NS))
        except OSError as error:
            raise ApplyError(f"{file}: cannot set its date: {error.strerror}; fix that, and repeat this command") from error


def _date(file: Path) -> int:
    try:
        return file.stat().st_mtime_ns
    except OSError:
        return 0
