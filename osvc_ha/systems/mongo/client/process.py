"""Starting and ending this node's mongod, or waiting for whoever else starts it."""

from __future__ import annotations

import json
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.machine.child import exit_code
from osvc_ha.machine.daemon import POLL, Ended, Idle, Start, end_process
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.port_holders import has_port
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.containers import ContainerStart, forget_container
from osvc_ha.systems.mongo.config import Config
from osvc_ha.systems.mongo.plan.steps import at
from osvc_ha.systems.mongo.state import Desired, MemberView
from osvc_ha.systems.mongo.state.replies import CONNECTION_LINES

from .folder import SERVER, configuration, hand_over
from .link import Fault, Peer, Trouble, listens, session, unreached
from .peers import own_peer, peer_at

# A clean start takes one; a start after a crash reads the journal first, as long as that takes: no start may kill it meanwhile.
LAUNCH_SECONDS = 10.0
# One that somebody else runs, and that has ended: a container or unit may start it again by itself; else OpenSVC has to hear of it.
ENDED_SECONDS = 15.0
ENDED_POLL = 0.2
# By itself mongod waits 15 s before it ends, so that clients go elsewhere (quiesce mode, 5.0). Those of a primary that stepped down have
# gone, and until it ends the members that copy from it look for no other source: w:majority waits for them.
QUIESCE_SECONDS = 0
# On SIGTERM it takes those 15 s, and more to write its last checkpoint.
END_SECONDS = 60.0
TERMINATE_AFTER_SECONDS = 20.0
# One whose port is closed has no clients: it reads its journal, or writes its last checkpoint. What that lacks is in the journal.
CLOSED_SECONDS = 30.0
# Each check costs some reading of /proc.
LOOK_EVERY = 1.0


def find_process(config: Config, host: Host) -> int:
    """Return the mongod of our mongod.conf, whether or not it listens; 0 when none runs.

    Its pid file may be missing: a mongod that was just launched has not written it, and one in a container writes the container's number.
    """
    file = str(configuration(config))

    def ours(process: processes.Process) -> bool:
        return process.has(file, "--config", "-f")

    def beside_us(process: processes.Process) -> bool:
        if config.image:
            # The engine's command has that file, too.
            return ours(process) and processes.read_owner(process.pid) == config.user
        # The mongod of a machine within this one has a file of that name, too. A container that somebody else runs may share ours.
        return ours(process) and (not config.launch or processes.shares(process.pid, "mnt"))

    noted = processes.confirm(processes.pid_in(Path(config.directory) / "mongod.pid", host), ours, host)
    # Of a script and the mongod that it waits for, the latter.
    return noted or max((process.pid for process in processes.search(beside_us, host)), default=0)


def launch(config: Config, step: Step, host: Host) -> None:
    """Start mongod, or take over the one that still reads its journal, and wait until it accepts connections."""
    peer = peer_at(config, step.arg("host"), host)
    given_up = patience(config, host, LAUNCH_SECONDS)
    start = Start(config.mongod, host, logs(config, host))
    start.adopt(find_process(config, host))
    try:
        opened = _opens(start, peer, given_up)
    except Ended:
        # None ran, or it had closed its port and was about to end.
        start = _run_mongod(config, host)
        opened = _opens(start, peer, given_up)
    if not opened:
        raise ApplyError(f"{config.mongod}: process {start.pid} runs, but does not listen on {peer} yet; {config.log} says why")


def _run_mongod(config: Config, host: Host) -> Start:
    argv = [config.mongod, "--config", str(configuration(config))]
    printed = Path(config.directory) / "launch.log"
    # First, because a container that still runs could put a link in the way of what root does in its folders.
    forget_container(config, SERVER, host)
    hand_over(config, host)
    if not config.image:
        start = Start(config.mongod, host, logs(config, host))
        start.launch(argv, printed, user=config.user)
        return start
    host.replace(printed, "", 0o600)
    inside = ContainerStart(config, SERVER, config.mongod, host, logs(config, host), printed)
    written = (f"--volume={folder}:{folder}" for folder in (config.data, config.home))
    inside.run(argv, [f"--volume={config.directory}:{config.directory}:ro", *written, f"--workdir={config.home}", *config.run_args])
    host.replace(Path(config.directory) / "mongod.pid", f"{inside.pid}\n", 0o644)
    return inside


def refuse_crashed(config: Config, host: Host) -> None:
    """Raise Ended when the mongod that we have started has failed since. Started again, it would fail again until the wait is over."""
    pid = processes.pid_in(Path(config.directory) / "mongod.pid", host)
    if not host.alive(pid) and exit_code(pid):
        start = Start(config.mongod, host, logs(config, host))
        start.adopt(pid)
        raise start.ended()


def _opens(start: Start, peer: Peer, given_up: Callable[[int], bool]) -> bool:
    # On a busy machine a connection that is refused may take longer than one that is made: only the latter tells.
    return start.wait(lambda: unreached(peer) is None, lambda: given_up(start.pid), POLL)


def patience(config: Config, host: Host, least: float = 0.0) -> Callable[[int], bool]:
    """Return whether to give up a process: once it has not worked for ``ready_timeout``, as one does that reads its journal.

    pid: 0 for none.
    """
    idle = Idle(host, LOOK_EVERY)
    seconds = max(least, config.ready_timeout)

    def work(pid: int) -> object:
        # One that listens has read its journal. If it cannot be reached, it listens elsewhere, and that does not change.
        return processes.transferred(pid) if pid and not has_port(pid, config.port) else ()

    return lambda pid: idle.seconds(lambda: work(pid)) >= seconds


def logs(config: Config, host: Host) -> Logs:
    """Return what mongod prints, and its own log."""
    return Logs(host, Path(config.directory) / "launch.log", Path(config.log), matters=error_in, port=config.port)


def error_in(line: str) -> str | None:
    """Return a line of severity E or F in words, and never another of the log, which is JSON since 4.4. What is printed is plain text."""
    if not line.startswith("{"):
        return ""
    # The report of an abort follows its cause, and would push that out of the message.
    if ('"s":"E"' not in line and '"s":"F"' not in line) or "Writing fatal message" in line or "***aborting after" in line:
        return None
    try:
        said = json.loads(line)
        return ": ".join([str(said["msg"]), *(str(value) for value in said.get("attr", {}).values() if value not in ("", None))])
    except ValueError, KeyError, TypeError, AttributeError:
        return line


def wait_process(config: Config, step: Step, host: Host) -> None:
    """Wait for a mongod that somebody else starts: it may read its journal first. Not when it has ended: OpenSVC has to hear so."""
    peer = peer_at(config, step.arg("host"), host)
    given_up = patience(config, host)
    seen = float("inf")
    while not listens(peer):
        now = host.monotonic()
        pid = find_process(config, host)
        seen = now if pid else seen
        if now - seen >= ENDED_SECONDS:
            raise ApplyError(f"{peer}: mongod ended {now - seen:.0f} s ago; {config.log} and its container or app say why")
        if given_up(pid):
            words = f"nothing listens on {peer} after {config.ready_timeout:g} s"
            raise ApplyError(f"{words}; with launch=false its container or app has to run")
        host.sleep(ENDED_POLL)


def stop(config: Config, step: Step, host: Host) -> None:
    """Send the shutdown command; where it cannot be given, SIGTERM; then wait for the end.

    A primary without a successor refuses the command, unless the override keyword is set or no member is to stay.
    """
    peer = peer_at(config, step.arg("host"), host)
    pid = find_process(config, host)
    if not pid:
        raise ApplyError(f"{peer}: no process here runs with {configuration(config)}; end that mongod by hand on {step.on}")
    force = config.allow_stop_without_handover or not step.context.staying
    if not _shut_down(own_peer(config, step.arg("host"), host), config.catch_up + 5.0, force):
        if listens(peer):
            host.kill(pid, signal.SIGTERM)
        else:
            # Killed, it recovers from its journal at the next start.
            end_process("mongod", pid, host, (signal.SIGTERM, CLOSED_SECONDS))
    if not host.wait(lambda: not host.alive(pid), TERMINATE_AFTER_SECONDS):
        host.kill(pid, signal.SIGTERM)
    if not host.wait(lambda: not host.alive(pid) and not listens(peer), END_SECONDS):
        raise ApplyError(f"{peer}: process {pid} still runs {END_SECONDS:g} s after SIGTERM; {config.log} says why")


def take_back(wanted: Desired, here: MemberView, host: Host) -> None:
    """End the mongod of a start that is refused. One with data that is in no set runs on, because a person may initiate it."""
    if wanted.launches and not (here.initiated is False and here.has_data):
        step = Step("stop", wanted.local, "its start was refused", at(wanted, wanted.local), context=replace(wanted, staying=()))
        # The refusal is the error, also when mongod cannot be ended.
        with suppress(ApplyError):
            stop(wanted.config, step, host)


def _shut_down(peer: Peer, seconds: float, force: bool) -> bool:
    """Return False when it could not be asked. ApplyError when it refused, as a primary without a successor."""
    try:
        with session(peer, seconds) as talk:
            talk.ask("shutdown", timeoutSecs=QUIESCE_SECONDS, force=force)
    except Trouble as trouble:
        if trouble.fault is Fault.COMMAND and not trouble.denied:
            raise ApplyError(trouble.words) from trouble
        if trouble.denied:
            _shorten_signaled_stop(peer, seconds)
        # It closes the connection instead of an answer.
        return trouble.fault is Fault.SILENT
    return True


def _shorten_signaled_stop(peer: Peer, seconds: float) -> None:
    """A mongod without logins takes `shutdown` only from localhost, but its parameters from anywhere."""
    with suppress(Trouble), session(peer, seconds) as talk:
        # A primary needs that time for a successor to catch up.
        if not talk.hello().get("isWritablePrimary"):
            talk.ask("setParameter", shutdownTimeoutMillisForSignaledShutdown=1000 * QUIESCE_SECONDS)


# This node's mongod.log: begin a new one, and keep HAProxy's checks out of it.


def rotate(config: Config, step: Step, host: Host) -> None:
    """Rename mongod.log, and have mongod open a new one. ApplyError if it does not: the next check finds no mongod.log, and asks again."""
    try:
        Path(config.log).replace(f"{config.log}.1")
    except FileNotFoundError:
        # By a run that was killed before it could tell mongod.
        pass
    except OSError as error:
        raise ApplyError(f"{config.log}: cannot be renamed: {error.strerror}") from error
    # By command, not by SIGUSR1: of a mongod in a container the pid file tells the container's own number.
    _tell(config, step, host, "logRotate")


def hush(config: Config, step: Step, host: Host) -> None:
    """Make the log quiet. Not in mongod.conf: a mongod older than 6.3 does not know the parameter, and would not start."""
    _tell(config, step, host, "setParameter", **{CONNECTION_LINES: False})


def _tell(config: Config, step: Step, host: Host, command: str, **more: bool) -> None:
    try:
        with session(own_peer(config, step.arg("host"), host)) as talk:
            talk.ask(command, 1, "admin", **more)
    except Trouble as trouble:
        raise ApplyError(trouble.words) from trouble


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "launch": launch,
    "wait": wait_process,
    "stop": stop,
    "rotate-log": rotate,
    "hush-log": hush,
}
