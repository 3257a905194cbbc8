"""Does a server that starts get on? By what its startup process and its checkpointer have done, which the kernel counts."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.machine.daemon import Idle
from osvc_ha.machine.processes import age_of, cpu_time, transferred, waits_for_device
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state.processes import Process, works

from .directory import progress
from .scanning import running

LOG = logging.getLogger("osvc_ha.postgres")
LOOKS = 8
# A busy machine keeps us from looking as much as it keeps the server from working.
LEAST_LOOKS = 5
# For a single answer of the disk: one fsync after a crash may write much.
DISK_SECONDS = 60.0
MOST_SECONDS = 5.0
TELL_SECONDS = 30.0


class Recovery:
    """The patience of one start. ``stands``: nothing has moved for ready_timeout."""

    def __init__(self, config: Config, pid: int, host: Host) -> None:
        self._config, self._pid, self._host = config, pid, host
        self._idle = Idle(host, min(MOST_SECONDS, config.ready_timeout / LOOKS))
        self._told = host.monotonic() + config.ready_timeout
        self._children: Tuple[Process, ...] = ()
        self._at_disk = False

    def stands(self) -> bool:
        """Has it done nothing for so long?"""
        seconds = self._idle.seconds(self._work)
        if self._host.monotonic() >= self._told and not self._idle.looks:
            self._told = self._host.monotonic() + TELL_SECONDS
            words = progress(self._config, self._children, self._host) or "it gets on"
            LOG.warning("postgres %s: the recovery takes longer than ready_timeout, and is waited for: %s", self._config.directory, words)
        patience = max(self._config.ready_timeout, DISK_SECONDS * self._at_disk)
        return self._idle.looks >= LEAST_LOOKS and seconds >= patience

    def is_left_alone(self) -> bool:
        """Is it time to end the start, before the agent does, while the recovery goes on? The plan then says that it is not waited for."""
        return age_of(self._pid, self._host) >= self._config.longest_wait

    def _work(self) -> Tuple[str, ...]:
        self._children = running(self._config, self._host, self._pid).children
        self._at_disk = any(waits_for_device(pid) for pid in (self._pid, *(child.pid for child in self._children)))
        return work_of(self._children)


def work_of(children: Iterable[Process]) -> Tuple[str, ...]:
    """What has been done for the recovery; equal to an earlier one when nothing has been since. One that waits for WAL does nothing."""
    done = ((" ".join(one.command), str(cpu_time(one.pid)), str(transferred(one.pid))) for one in works(children))
    return tuple(word for words in done for word in words)
