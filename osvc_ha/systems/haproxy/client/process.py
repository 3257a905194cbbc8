"""The process of our HAProxy, and its sockets."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Sequence
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import daemon, processes
from osvc_ha.machine.processes import Ours
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.systems.haproxy.config import Config

PROCESSES = "show proc\nquit\n"
ASKED_SECONDS = 3.0
START_SECONDS = 30.0
ORPHAN_SECONDS = 1.0
# Pause before a question is sent again whose connection was reset.
AGAIN_SECONDS = 0.05
LOOK = "show info;show servers state\n"


def _ours(config: Config) -> Ours:
    """A master and its workers have our configuration on their command line."""
    return lambda process: process.has(str(config.config_file), "-f")


def master_pid(config: Config, host: Host) -> int:
    """Return the pid of our master process as the pid file says, 0 when it does not run."""
    return processes.confirm(processes.pid_in(config.pid_file, host), _ours(config), host)


def has_died(config: Config, host: Host) -> bool:
    """Did our master process end without a STOP, which would have removed the pid file? Its workers may still live.

    Where somebody has started another one by hand, there is a process with workers.
    """
    if config.start_command or not processes.pid_in(config.pid_file, host) or master_pid(config, host):
        return False
    ours = {process.pid for process in processes.search(_ours(config), host)}
    return not any(processes.parent_of(pid) in ours for pid in ours)


def await_orphaned_workers(config: Config, host: Host) -> None:
    """Wait for the workers of a master that has died. They end by themselves, at once. ApplyError names one that hangs."""

    def left() -> tuple[int, ...]:
        return tuple(process.pid for process in processes.search(_ours(config), host))

    if not host.wait(lambda: not left(), ORPHAN_SECONDS):
        pids = " and ".join(map(str, left()))
        raise ApplyError(f"HAProxy's master process has died, and its worker has not ended: process {pids}; end it by hand")


def stray_master(config: Config, host: Host) -> int:
    """Return a master whose start was killed before it wrote the pid file, 0 when there is none. A second one would share its ports."""
    ours = {process.pid for process in processes.search(_ours(config), host)}
    return next((pid for pid in sorted(ours) if processes.parent_of(pid) not in ours and host.alive(pid)), 0)


def living_master(config: Config, host: Host) -> int:
    """Return the pid of our master process, never 0, because a signal to 0 would reach ourselves.

    ObserveError or ApplyError when there is none.
    """
    pid = master_pid(config, host)
    # Its socket is closed for a moment in a reload.
    if not pid and host.wait(lambda: bool(said(host, config.master_socket, PROCESSES)), ASKED_SECONDS):
        rows = (row.split() for row in said(host, config.master_socket, PROCESSES).splitlines())
        pid = next((int(row[0]) for row in rows if row[1:2] == ["master"] and row[0].isdecimal()), 0)
    if not pid:
        raise ApplyError(f"neither {config.pid_file} nor {config.master_socket} names HAProxy's master process; end this HAProxy by hand")
    return pid


def said(host: Host, socket: Path, words: str) -> str:
    """Return a socket's answer, empty when there is none."""
    with contextlib.suppress(ObserveError):
        return host.exchange(str(socket), words)
    return ""


def ask(config: Config, host: Host) -> str:
    """Return HAProxy's own report, empty when it does not run. ObserveError when it is not clear whether it runs.

    It runs when its process lives or its socket answers. The pid file alone is not enough: it can be lost, and systemd or a container
    writes none here.
    """
    if not master_pid(config, host) and not config.runtime_socket.is_socket():
        return ""
    for more in (2, 1, 0):
        try:
            return host.exchange(str(config.runtime_socket), LOOK)
        except ObserveError as error:
            if isinstance(error.__cause__, (ConnectionRefusedError, FileNotFoundError)) and not master_pid(config, host):
                return ""
            # A worker that ends breaks connections that it has not answered yet.
            if not more or not isinstance(error.__cause__, (ConnectionResetError, BrokenPipeError)):
                raise
            host.sleep(AGAIN_SECONDS)
    return ""


def end(config: Config, host: Host, pid: int, seconds: float) -> None:
    """Send SIGTERM, and after so many seconds SIGKILL. With 0 seconds it is SIGKILL at once. The workers end with their master.

    Pid 0 does nothing: another program keeps that HAProxy.
    """
    if pid:
        gentle = [(signal.SIGTERM, seconds)] if seconds else []
        daemon.end_process("haproxy", pid, host, *gentle)
        host.remove(config.pid_file)


def run(host: Host, argv: Sequence[str]) -> None:
    """Run start_command, stop_command or reload_command. ApplyError has its output."""
    done = host.run(argv, seconds=START_SECONDS)
    if done.code:
        raise ApplyError(f"{' '.join(argv)}: {done.words}")


def master_socket_error(config: Config, host: Host) -> str:
    """Return why workers from before a reload cannot be reached, "" when they can. This is for an HAProxy that another program keeps."""
    if not config.start_command or config.master_socket.is_socket() or not config.runtime_socket.is_socket():
        return ""
    return (
        f"HAProxy runs without `-S {config.master_socket}`, so sessions from before a reload may outlive their server by "
        f"hard_stop_after={config.hard_stop_after} s; add it to the unit or command that starts HAProxy"
    )
