"""The files in which the agents keep their objects. Between the nodes, the copy with the latest date replaces the others."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
lazy from concurrent.futures import ThreadPoolExecutor
lazy from threading import Event

from osvc_ha.agents.raw import short
from osvc_ha.cluster.types import full_path
from osvc_ha.planner.errors import ApplyError

ETC = Path("/etc/opensvc")
# The cluster's own config, as `om` names it.
CLUSTER = "cluster"
# Agent 2.1 passes dates on as floats, which cannot hold a much smaller step.
STEP_NS = 1_000_000
POLL_SECONDS = 0.002
# An agent that has seen the early date needs this long to fetch the old copy.
FETCH_SECONDS = 1.0


def config_file(path: str) -> Path:
    """Return the file of an object, under either agent."""
    folder = ETC if full_path(path).startswith("root/") else ETC / "namespaces"
    return folder / f"{short(path)}.conf"


def dated_after(moment: float) -> dict[str, float]:
    """Return the files that the agents copy and that have a later date, each with its date. Both are seconds since the epoch."""
    # os.walk skips a folder that the agent removes meanwhile.
    files = (Path(folder, name) for folder, _, names in os.walk(ETC) for name in names if name.endswith(".conf"))
    dates = {str(file): _date(file) / 1e9 for file in files if file != ETC / "node.conf"}
    return {file: date for file, date in dates.items() if date > moment}


@contextmanager
def superseding(path: str) -> Iterator[None]:
    """Date the change of an object after the copy that it replaces.

    That copy has a date in the future if a clock is ahead, or was set back. The agents would then undo the change without a message.
    """
    file = config_file(path)
    before = _date(file)
    if before <= time.time_ns():
        yield
        return
    old = _content(file)
    ended = Event()
    # An agent can bring the old copy back before `om` has ended, so the date is set meanwhile.
    with ThreadPoolExecutor(1) as pool:
        changed = pool.submit(_keep_ahead, file, before, old, ended.wait)
        try:
            yield
        finally:
            ended.set()
    if changed.result():
        time.sleep(FETCH_SECONDS)
        if _content(file) == old:
            date = time.strftime("%F %T", time.localtime(before // 10**9))
            raise ApplyError(f"{file}: the agent has undone the change, because the old copy is dated {date}; repeat this command")


def _keep_ahead(file: Path, date: int, old: bytes, await_end: Callable[[float], bool]) -> bool:
    """Date each write after the one before. Return whether one has changed the content."""
    changed = ended = False
    while not ended:
        ended = await_end(POLL_SECONDS)
        if 0 < _date(file) < date:
            date += STEP_NS
            changed = changed or _content(file) != old
            try:
                os.utime(file, ns=(date, date))
            except OSError as error:
                raise ApplyError(f"{file}: cannot set its date: {error.strerror}; fix that, and repeat this command") from error
    return changed


def _content(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError:
        return b""


def _date(file: Path) -> int:
    try:
        return file.stat().st_mtime_ns
    except OSError:
        return 0
