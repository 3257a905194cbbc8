"""The machine as one job or one call sees it: with the variables that its own process would have had."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.child import Redirection
from osvc_ha.machine.deadline import TimedHost
from osvc_ha.node.follower.loop import StoppableHost


class _Inheriting(Host):
    """Gives its programs its own variables."""

    def _command(
        self, argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection
    ) -> AbstractContextManager[subprocess.Popen[str]]:
        return super()._command(argv, self.environ if env is None else env, files)

    def launch(self, argv: Sequence[str], log: Path, env: Mapping[str, str] | None = None, user: str = "", umask: int | None = None) -> int:
        """Start a program that outlives us."""
        return super().launch(argv, log, self.environ if env is None else env, user, umask)


class JobHost(_Inheriting, StoppableHost):
    """The machine of a job."""

    def __init__(self, environ: Mapping[str, str] | None) -> None:
        super().__init__()
        self.environ = os.environ if environ is None else environ


class CallHost(_Inheriting, TimedHost):
    """The machine of a call. After ``abandon`` it starts no program and ends each wait, as if the caller's process had been killed."""

    def __init__(self, seconds: float, environ: Mapping[str, str], parent: int) -> None:
        super().__init__(seconds)
        self.environ = environ
        self._parent = parent
        self._is_abandoned = False

    def abandon(self) -> None:
        """Note that nobody waits for the result any more."""
        self._is_abandoned = True

    def find_parent(self) -> int:
        """Return the pid of the caller's parent."""
        return self._parent

    def sleep(self, seconds: float) -> None:
        """Wait."""
        self._refuse_abandoned()
        super().sleep(seconds)

    def _command(
        self, argv: Sequence[str], env: Mapping[str, str] | None, files: Redirection
    ) -> AbstractContextManager[subprocess.Popen[str]]:
        self._refuse_abandoned()
        return super()._command(argv, env, files)

    def _refuse_abandoned(self) -> None:
        if self._is_abandoned:
            raise Abandoned


class Abandoned(BaseException):
    """The caller is gone. Not an Exception, so that no handler on the way takes it for a failed step and tries again."""
