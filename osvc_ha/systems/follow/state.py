"""What the follower is (Actual) and what it should be (Desired). Pure."""

from __future__ import annotations

from dataclasses import dataclass, field

from osvc_ha.planner.last_check import Seen


@dataclass(frozen=True)
class Actual:
    """The process and what it saw last. pid: 0 when it does not run. argv: the command that runs. age: seconds since its last check.

    files: there is something in its directory. job: the node process has the order to run it, and pid is that of the node process.
    begins: that job, or that process, is so new that its first check may still come.
    """

    pid: int = 0
    argv: tuple[str, ...] = ()
    age: float = 0.0
    seen: Seen = field(default_factory=Seen)
    files: bool = False
    job: bool = False
    begins: bool = False

    @property
    def looked(self) -> bool:
        """Has the process that runs now looked at least once?"""
        return bool(self.pid) and self.seen.pid == self.pid and self.seen.looked_at > 0


@dataclass(frozen=True)
class Desired:
    """Whether it should run (None: it may do either), with which command, and after how many seconds without a check it hangs.

    gone: nothing of it is to stay.
    """

    running: bool | None
    argv: tuple[str, ...]
    stale: float
    gone: bool = False
