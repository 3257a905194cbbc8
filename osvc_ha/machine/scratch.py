"""A server that lives for one command, on a copy of some data. It listens on a unix socket in a folder that only its account may enter."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from signal import Signals

from osvc_ha.host import Host
from osvc_ha.machine.accounts import account, plain_environment, run_as
from osvc_ha.machine.daemon import POLL, Start, after, end
from osvc_ha.machine.logs import Logs, Matters
from osvc_ha.planner.errors import ApplyError

# /tmp is often in memory.
PARENT = Path("/var/tmp")
SECONDS = 86400.0
END_SECONDS = 10.0


@contextmanager
def folder(host: Host, parent: Path = PARENT, prefix: str = "osvc-ha-") -> Iterator[Path]:
    """Yield a new folder, which is removed afterwards."""
    made = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
    try:
        yield made
    finally:
        host.remove_tree(made)


def lend_folder(home: Path, user: str, launch: bool, host: Host) -> str:
    """Open a folder to the account of a scratch server, and return that account; "" is ours. user, launch: the real server's keywords.

    The scratch server loads what the real one has written, so it gets no more rights than that has. A container has none on the node.
    A server of the node is trusted: where its account cannot enter the folder, the scratch server runs as ours.
    """
    user = user if launch else "nobody"
    if not user or os.geteuid():
        return ""
    os.chown(home, 0, account(user).pw_gid)
    # With the sticky bit it cannot put a link in place of its log, which root reads.
    home.chmod(0o1770)
    if host.run([*run_as(user), "test", "-w", str(home)]).code:
        if launch:
            return ""
        raise ApplyError(f"the account {user} cannot enter {home.parent}; name a folder that it can enter with --scratch (verify_dir)")
    return user


@contextmanager
def server(
    argv: Sequence[str],
    home: Path,
    ready: Callable[[], bool],
    host: Host,
    user: str = "",
    variables: Mapping[str, str] | None = None,
    matters: Matters = lambda line: "",
    gentle: Signals | None = None,
    patience: float = END_SECONDS,
    inside: Sequence[str] = (),
) -> Iterator[None]:
    """Run a server in that folder while the context lasts. gentle: ends it, where SIGKILL would leave something behind.

    patience: the seconds that it has for that. inside: the words in front of a program that is in an image.
    """
    log = home / "scratch.log"
    start = Start(argv[0], host, Logs(host, log, matters=matters))
    # The kernel ends it if this process is killed.
    tied = ("/usr/bin/env", "-C", str(home), "setpriv", f"--pdeathsig={(gentle or Signals.SIGKILL).name}", "--")
    start.launch((*tied, *inside, *argv), log, variables or plain_environment(user), user)
    try:
        # If memory runs out, the kernel is to end this one, and not the real server.
        with suppress(OSError):
            Path(f"/proc/{start.pid}/oom_score_adj").write_text("1000")
        if not start.wait(ready, after(SECONDS, host), POLL):
            raise ApplyError(f"{argv[0]} has not answered within {SECONDS:g} s: {start.logs.last_words()}")
        yield
    finally:
        end(argv[0], lambda: [start.pid] if host.alive(start.pid) else [], host, *([(gentle, patience)] if gentle else []))
