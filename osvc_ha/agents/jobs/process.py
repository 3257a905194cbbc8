"""Finds, starts and ends the node process. systemd keeps it alive where there is systemd, and a shell elsewhere."""

from __future__ import annotations

import signal
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path

from osvc_ha.agents.jobs import calls
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.accounts import own_folder, plain_environment
from osvc_ha.machine.daemon import KEEPER, end_process
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError

DIRECTORY = Path(calls.DIRECTORY)
PID_FILE = DIRECTORY / "node.pid"
LOG_FILE = DIRECTORY / "node.log"
UNIT = "osvc-ha-node.service"
SYSTEMD = Path("/run/systemd/system")
WATCHDOG_SECONDS = 30
# The servers that it restarts outlive it. Without the default dependencies it still runs while a shutdown hands the services over.
PROPERTIES = (
    "Description=osvc_ha node process",
    "DefaultDependencies=no",
    "Restart=always",
    "RestartSec=1",
    "StartLimitIntervalSec=0",
    "KillMode=process",
    "OOMPolicy=continue",
    "TasksMax=infinity",
    # Sixty starts compete with it for the CPU, and each of them waits for it.
    "CPUWeight=500",
    f"WatchdogSec={WATCHDOG_SECONDS}",
    "WatchdogSignal=SIGKILL",
    f"StandardError=append:{LOG_FILE}",
)
START_SECONDS = 30.0
END_SECONDS = 10.0
# Another start may have to wait for a process that hangs, end it, and start the next one.
TURN_SECONDS = 90.0


def find_node_process(host: Host) -> int:
    """Return its pid; 0 if it does not run."""
    return processes.confirm(processes.pid_in(PID_FILE, host), lambda process: "node" in process.argv, host)


def read_running_stamp() -> str | None:
    """Return the stamp of the node process; None if none listens, and "" for one that hangs."""
    try:
        with closing(calls.Connection()) as connection:
            return connection.read_greeting(calls.SILENCE_SECONDS) or None
    except TimeoutError:
        return ""
    except OSError:
        return None


def ensure_node_process(host: Host) -> None:
    """Have a node process of this installation answer. One that hangs, or runs other code, is replaced. ApplyError if none comes up."""
    if read_running_stamp() == calls.read_stamp():
        return
    own_folder(DIRECTORY, "")
    with host.lock(DIRECTORY / "start.lock", TURN_SECONDS):
        stamp = read_running_stamp()
        if stamp == calls.read_stamp():
            return
        end_node_process(host, gently=stamp != "")
        logs = Logs(host, LOG_FILE)
        _launch(host)
        if not host.wait(lambda: bool(read_running_stamp()), START_SECONDS):
            raise ApplyError(f"the node process has not begun within {START_SECONDS:g} s: {logs.last_words()}")


def end_node_process(host: Host, gently: bool = True) -> None:
    """End it, and leave its jobs for the next one."""
    pid = find_node_process(host)
    if pid and not gently:
        host.kill(pid, signal.SIGKILL)
    if SYSTEMD.is_dir():
        # The unit may not exist.
        host.run(["systemctl", "stop", UNIT], 2 * END_SECONDS)
    if pid:
        end_process("the node process", pid, host, (signal.SIGTERM, END_SECONDS))


def _launch(host: Host) -> None:
    argv = (sys.executable, "-I", "-m", "osvc_ha.cli", "node")
    # With the variables of the agent's action, `om` would take each order of the node process for the daemon's own.
    inherited = {name: host.environ[name] for name in ("OSVC_ROOT_PATH", "PATH") if name in host.environ}
    variables = {**plain_environment("root"), **inherited}
    if not (SYSTEMD.is_dir() and _start_unit(argv, variables, host)):
        host.launch((*KEEPER, *argv), LOG_FILE, variables)


def _start_unit(argv: Sequence[str], variables: Mapping[str, str], host: Host) -> bool:
    """Try to start it as a unit. systemd refuses a new unit during a shutdown, and may not answer at all."""
    settings = [f"--setenv={name}={value}" for name, value in variables.items()] + [f"--property={line}" for line in PROPERTIES]
    with suppress(ApplyError):
        if host.run(["systemd-run", "--quiet", "--collect", f"--unit={UNIT}", *settings, *argv], START_SECONDS).code == 0:
            return True
        # A stopped unit stays as long as a server runs that it has started.
        if " ".join(argv) in host.run(["systemctl", "show", "--property=ExecStart", UNIT], START_SECONDS).out:
            return host.run(["systemctl", "start", UNIT], START_SECONDS).code == 0
    return False
