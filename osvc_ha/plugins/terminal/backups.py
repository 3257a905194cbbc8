"""A backup or a verification on this node: its time limit, and its entry in the status."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from osvc_ha.cluster.agent_words import without_secrets
from osvc_ha.cluster.backup_verdict import BACKUP
from osvc_ha.cluster.types import full_path, short_name
from osvc_ha.machine import backup_history as history
from osvc_ha.machine.output import clean
from osvc_ha.machine.processes import identity
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.planner.measures import render
from osvc_ha.planner.types import Follows
from osvc_ha.plugins.backups.kinds import backup_of
from osvc_ha.plugins.terminal import options

SECONDS = 86400
LONGEST_ERROR = 300


class Interrupted(BaseException):
    """A signal has ended the task. Not an Exception, so that no wait on the way takes it for a server that is not ready."""


def describe_turn(node: str, path: str) -> str:
    """Return what a node says when it is another one's turn."""
    return f"{node} takes the backups, so none was taken here; `osvc-ha backup {full_path(path)}` takes one from any node"


def take_here(asked: options.Asked, take: Callable[[], str], seconds: int = SECONDS) -> tuple[str, str | None]:
    """Return the node whose turn it is, and the name of the backup if that is this node."""
    config = asked.config
    host = asked.host
    node = ""

    def work() -> str | None:
        nonlocal node
        node = backup_of(asked.system.name).source(config, asked.cluster, host)
        if not node:
            then = f"see `osvc-ha status {config.path}`, or pack a stopped member's files: `osvc-ha backup {config.path} --cold`"
            raise ApplyError(f"{config.path}: no member has current data, so no backup is taken; {then}")
        return take() if node == asked.cluster.local else None

    name = record_task(asked, BACKUP, work, seconds)
    if name is None:
        _update_record(asked, BACKUP, passed=host.now(), to=node)
    return node, name


def record_task(asked: options.Asked, word: str, work: Callable[[], str | None], seconds: int) -> str | None:
    """Do a task, and note how it ends. work: returns the name of the backup, or None when there was nothing to do."""
    host = asked.host
    began = asked.host.now()
    running = history.read(asked.config, word, host).pid
    if running:
        raise ApplyError(f"{asked.config.path}: process {running} still runs the last {word}; wait for it, or end it: `kill {running}`")
    _update_record(asked, word, began=began, pid=os.getpid(), identity=identity(os.getpid(), host))
    try:
        with limit_time(word, seconds):
            name = work()
    except (HaError, OSError, KeyboardInterrupt) as error:
        _update_record(asked, word, pid=0, failed=host.now(), error=describe_error(error))
        raise
    good = {"failed": 0.0, "error": "", "ended": host.now(), "seconds": host.now() - began, "name": name, "node": asked.cluster.local}
    _update_record(asked, word, pid=0, **(good if name else {}))
    return name


def describe_error(error: BaseException) -> str:
    """Return an error for the status. Other processes show it, and they have not read this one's secrets."""
    return " ".join(clean(without_secrets(str(error))).split())[:LONGEST_ERROR] or "stopped"


def _update_record(asked: options.Asked, word: str, **changes: Any) -> None:
    system = asked.system
    config = asked.config
    host = asked.host
    history.write(config, word, history.read(config, word, host)._replace(**changes), host)
    path = full_path(config.path)
    folder = asked.cluster.object(path).env.get("metrics_dir", "")
    # A system with a follower has that export its metrics.
    if not folder or system.follows is not Follows.NOTHING:
        return
    found = history.judge_backups(system, config, asked.cluster, None, host)
    if found is not None:
        own = found.measures() if os.path.isdir(config.directory) else ()
        page = render(measure._replace(labels={"path": path, "system": system.name, **measure.labels}) for measure in own)
        with suppress(ApplyError):
            host.replace(Path(folder, f"osvc_ha.{short_name(path)}.backups.prom"), page, 0o644)


@contextmanager
def limit_time(word: str, seconds: int) -> Iterator[None]:
    """Raise ApplyError after these seconds or SIGTERM, when the programs that were started have been ended."""

    def end(number: int, _: object) -> None:
        late = number == signal.SIGALRM
        raise Interrupted(f"has not ended within {seconds} s; raise --within if it needs longer" if late else "was ended by a signal")

    before = {number: signal.signal(number, end) for number in (signal.SIGALRM, signal.SIGTERM)}
    signal.alarm(seconds)
    try:
        yield
    except Interrupted as why:
        raise ApplyError(f"the {word} {why}") from None
    finally:
        signal.alarm(0)
        for number, handler in before.items():
            signal.signal(number, handler)
