"""Starting and ending this node's redis-server and Sentinel, or waiting for whoever else starts them."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from itertools import count
from pathlib import Path

from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import daemon, processes
from osvc_ha.machine.daemon import POLL, Ended, Idle, Start, after
from osvc_ha.machine.logs import Logs
from osvc_ha.machine.port_holders import pid_at, who_listens
from osvc_ha.planner.errors import ApplyError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.planner.values import is_whole
from osvc_ha.plugins.containers import ContainerStart, forget_container, read_started_image
from osvc_ha.plugins.sentinel.connections import Peer, Silence, links
from osvc_ha.plugins.sentinel.protocol import Refusal
from osvc_ha.systems.redis.config import USUAL_PING_PERIOD, Config
from osvc_ha.systems.redis.plan.steps import BARRED
from osvc_ha.systems.redis.state import Actual, Desired, Health, Sentinel, Server
from osvc_ha.systems.redis.state.firstconfig import NOBODY, announced, readdressed
from osvc_ha.systems.redis.state.replies import number, parse_info

from .ages import note_age
from .directives import options
from .dumps import NOTE, note_dump
from .folders import give_folder, sentinel_directory, server_directory
from .log import ServerLogs
from .peers import sentinel_peer, server_peer
from .reading import names_of

LAUNCH_SECONDS = 10.0
ASK_SECONDS = 0.5
# Redis >= 7 itself waits up to shutdown-timeout (10 s) for its replicas (redis#9693), and answers meanwhile.
END_SECONDS = 15.0


def launch_server(config: Config, step: Step, host: Host) -> None:
    """Start redis-server as a replica of no server that Sentinel does not promote, whatever its configuration says by now."""
    folder = server_directory(config)
    peer = server_peer(config, step.arg("at"), host)
    host.remove(folder / NOTE)
    note_age(folder, host)
    argv = [config.redis_server, str(folder / "redis.conf"), "--replicaof", peer.host, str(NOBODY), "--replica-priority", str(BARRED)]
    if more := list(options(step.args, host.read(folder / "redis.conf", lossy=True) or "")):
        # A mistake in them must not keep the server down. Its status names what is not in force.
        with contextlib.suppress(Ended):
            _launch(config, [*argv, *more], folder, peer, host, _answers)
            return
    _launch(config, argv, folder, peer, host, listens)


def launch_sentinel(config: Config, step: Step, host: Host) -> None:
    """Start the Sentinel on its own file."""
    folder = sentinel_directory(config)
    peer = sentinel_peer(config, step.arg("at"), host)
    file = str(folder / "sentinel.conf")
    # Not every image has the link redis-sentinel.
    _launch(
        config, [config.redis_server, file, "--sentinel"] if config.image else [config.redis_sentinel, file], folder, peer, host, listens
    )
    shorten_ping_period(config, peer)


def shorten_ping_period(config: Config, peer: Peer) -> None:
    """Let a Sentinel with a short down-after ping more than once in that time, if it can (Redis 7 and later).

    Pings come once a second, and down-after counts from the first without an answer; so does the time between two attempts to reconnect to
    a promoted server (sentinelReconnectInstance), which at 1 s looks down again. A Sentinel that restarts by itself forgets this, and is
    only slower then.
    """
    if config.ping_period < USUAL_PING_PERIOD:
        links().ask({peer: [("SENTINEL", "DEBUG", "ping-period", str(config.ping_period))]}, ASK_SECONDS)


def _launch(config: Config, argv: list[str], folder: Path, peer: Peer, host: Host, ready: Callable[[Peer], bool]) -> None:
    # First, because a container that still runs could put a link in the way of what root does in its folder.
    forget_container(config, folder.name, host)
    # Redis quotes the line of its configuration that is wrong, and there are passwords in it.
    host.replace(folder / "launch.log", "", 0o600, 0o700)
    if config.user:
        give_folder(folder, config.user)
    # Redis says which line is wrong, but not of which file.
    start = _describe_start(config, " ".join(argv[:2]), folder, peer.port, host)
    if isinstance(start, ContainerStart):
        # A renewal replaces these files, so their folders are mounted.
        read = {os.path.dirname(file) for file in config.tls_files or ()}
        mounts = [f"--volume={folder}:{folder}", *(f"--volume={other}:{other}:ro" for other in sorted(read))]
        start.run(argv, [*mounts, f"--workdir={folder}", *(config.run_args if folder == server_directory(config) else ())])
    else:
        # CONFIG REWRITE sets the mode of the configuration to 0644 less the umask.
        start.launch(argv, folder / "launch.log", user=config.user, umask=0o077)
    if not start.wait(lambda: ready(peer), after(LAUNCH_SECONDS, host)) and not listens(peer):
        # The next run would not find it: a redis-server is known by the port on which it listens.
        host.kill(start.pid, signal.SIGKILL)
        words = start.logs.last_words()
        raise ApplyError(f"{argv[0]} did not listen on {peer} within {LAUNCH_SECONDS:g} s and was killed: {words}")


def _describe_start(config: Config, program: str, folder: Path, port: int, host: Host) -> Start:
    logs = ServerLogs(folder, port, host)
    return ContainerStart(config, folder.name, program, host, logs, folder / "launch.log") if config.image else Start(program, host, logs)


def _read_pid(config: Config, file: Path, address: str, port: int, host: Host) -> int:
    """Return the pid in a server's pid file. That of a container counts differently, so there it is our process on the port."""
    if not config.image:
        return processes.pid_in(file, host)
    pid = pid_at(address, port, host)
    return pid if processes.read_owner(pid) == config.user else 0


def refuse_ended(config: Config, what: str, host: Host) -> None:
    """For a "server" or "sentinel" of ours whose port is closed: Ended, with its reason. Redis listens before it loads its data."""
    server = what == "server"
    folder, port = (server_directory(config), config.port) if server else (sentinel_directory(config), config.sentinel_port)
    start = _describe_start(config, config.redis_server if server else config.redis_sentinel, folder, port, host)
    start.adopt(processes.pid_in(folder / ("redis.pid" if server else "sentinel.pid"), host))
    raise start.ended()


def take_back(wanted: Desired, host: Host) -> None:
    """End what a start that was refused has launched. What ran before it goes on."""
    config = wanted.config
    node = wanted.local
    for what, peer, end in (
        ("server", server_peer(config, wanted.server_at(node), host), end_server),
        ("sentinel", sentinel_peer(config, wanted.sentinel_at(node), host), end_sentinel),
    ):
        if what in wanted.launches and _is_ours(config, what, peer, host):
            end(config, Step(f"end-{what}", node, "its start was refused", (("at", str(peer)),)), host)


def _is_ours(config: Config, what: str, peer: Peer, host: Host) -> bool:
    """A start may have failed because another server has taken the port meanwhile."""
    file = server_directory(config) / "redis.pid" if what == "server" else sentinel_directory(config) / "sentinel.pid"
    pid = _read_pid(config, file, peer.host, peer.port, host)
    return bool(pid) and listens(peer) and _pid(config, peer, file, host) == pid


def listens(peer: Peer) -> bool:
    """Does it accept connections? While it loads its data, it may be silent for seconds at a time."""
    answer = links().ask({peer: [("PING",)]}, ASK_SECONDS)[peer]
    return not (isinstance(answer, Silence) and answer.refused)


def _answers(peer: Peer) -> bool:
    """Redis 7.0 listens before it loads its modules."""
    return not isinstance(links().ask({peer: [("PING",)]}, ASK_SECONDS)[peer], Silence)


def wait_process(config: Config, step: Step, host: Host) -> None:
    """Wait for a process that somebody else starts. Not for long: if it died, OpenSVC has to hear so, and starts it again."""
    reach = server_peer if step.do == "wait-server" else sentinel_peer
    peer = reach(config, step.arg("at"), host)
    if not host.wait(lambda: listens(peer), LAUNCH_SECONDS, 0.1):
        raise ApplyError(f"nothing listens on {peer} after {LAUNCH_SECONDS:g} s; with launch=false its container or app has to run")
    if step.do == "wait-sentinel":
        shorten_ping_period(config, peer)


def end_server(config: Config, step: Step, host: Host) -> None:
    """Send SIGTERM, on which Redis saves its data, and wait for the end."""
    _end(config, server_peer(config, step.arg("at"), host), server_directory(config) / "redis.pid", step.on, host)
    with contextlib.suppress(ApplyError):
        note_dump(server_directory(config), host)


def end_sentinel(config: Config, step: Step, host: Host) -> None:
    """SIGTERM and wait for the end."""
    _end(config, sentinel_peer(config, step.arg("at"), host), sentinel_directory(config) / "sentinel.pid", step.on, host)


def _end(config: Config, peer: Peer, pid_file: Path, node: str, host: Host) -> None:
    pid = _pid(config, peer, pid_file, host)
    if not pid:
        raise ApplyError(
            f"{peer}: its process is unknown, since it does not answer INFO and {pid_file} names none; end it by hand on {node}"
        )
    logs = ServerLogs(pid_file.parent, peer.port, host)
    host.kill(pid, signal.SIGTERM)
    links().drop(peer)
    _await_end(peer, pid, logs, host)


def _pid(config: Config, peer: Peer, pid_file: Path, host: Host) -> int:
    # Also after the keyword was removed: in its container the server is process 1.
    if config.image or read_started_image(config, pid_file.parent.name, host):
        return pid_at(peer.host, peer.port, host)
    answer = links().ask({peer: [("INFO", "server")]}, ASK_SECONDS)[peer]
    if not isinstance(answer, Silence) and not isinstance(answer[0], Refusal):
        return number(parse_info(str(answer[0])).get("process_id"))
    # Redis shows its address and port on its command line.
    return processes.confirm(processes.pid_in(pid_file, host), lambda process: f":{peer.port}" in " ".join(process.argv), host)


def _await_end(peer: Peer, pid: int, logs: Logs, host: Host) -> None:
    """However long it saves: then it answers no question, but it works. One that still answers could not save, and does not end."""
    idle = Idle(host)
    silent = host.monotonic()
    # A process whose main thread has ended may hold its socket for a moment longer.
    while host.alive(pid) or listens(peer):
        now = host.monotonic()
        silent = silent if _answers(peer) else now
        if now - silent > END_SECONDS:
            raise ApplyError(f"{peer}: process {pid} still serves {END_SECONDS:g} s after SIGTERM: {logs.last_words()}")
        if idle.seconds(lambda: processes.switches(pid)) > END_SECONDS:
            raise ApplyError(f"{peer}: process {pid} has done nothing for {END_SECONDS:g} s after SIGTERM; check whether its disk hangs")
        host.sleep(POLL)


# Gives this node's configurations its new address.

READDRESS_SECONDS = 60.0


def former_addresses(wanted: Desired, host: Host) -> Iterator[tuple[str, str]]:
    """Yield ("server" or "sentinel", address) for each configuration that has another address than the node."""
    config = wanted.config
    now = wanted.addresses[wanted.local]
    for what in ("server", "sentinel"):
        was = announced(host.read(_locate_config(config, what), lossy=True) or "")
        if was not in ("", now) and names_of(config, {wanted.local: now}).server(was, str(config.port)) != wanted.local:
            yield what, was


def readdress(config: Config, step: Step, host: Host) -> None:
    """Give the configurations the node's new address.

    A process that still runs at the former address is ended first: two servers would write the same files.
    """
    what = step.arg("what")
    former = step.arg("former")
    file = _locate_config(config, what)
    port = config.port if what == "server" else config.sentinel_port
    pid = _read_pid(config, file.with_suffix(".pid"), former, port, host)
    # Redis shows its address and port on its command line.
    title = f"{former}:{port}"
    if processes.confirm(pid, lambda process: title in " ".join(process.argv).split(), host):
        daemon.end_process(f"the {what} at {title}", pid, host, (signal.SIGTERM, READDRESS_SECONDS))
    forget_container(config, what, host)
    if config.image and file.is_symlink():
        raise ApplyError(f"{file} is a symbolic link, which its container may have made; put the file itself there")
    owner = os.stat(file)
    host.replace(file, readdressed(host.read(file) or "", former, step.arg("host"), step.arg("others").split()), 0o600)
    # A container may run as the account that a person has given the file.
    with contextlib.suppress(PermissionError):
        os.chown(file, owner.st_uid, owner.st_gid, follow_symlinks=False)


def _locate_config(config: Config, what: str) -> Path:
    return server_directory(config) / "redis.conf" if what == "server" else sentinel_directory(config) / "sentinel.conf"


# Servers of this node that are there and cannot be asked, or are not ours: what to do about each.

RIGHTS = "docs/systems/redis.md lists the commands that osvc_ha, Sentinel and replicas need"


def refuse_unheard(config: Config, actual: Actual, address: str, cluster: Cluster, host: Host) -> None:
    """Raise ObserveError for the first of this node's two that listens and does not tell what it is."""
    for what, process, port, keyword, pidfile in (
        ("redis-server", actual.here, config.port, "password_file", server_directory(config) / "redis.pid"),
        ("Sentinel", actual.watcher, config.sentinel_port, "sentinel_password_file", sentinel_directory(config) / "sentinel.pid"),
    ):
        if process.health not in (Health.SILENT, Health.DENIED, Health.BUSY):
            continue
        pid = _read_pid(config, pidfile, address, port, host)
        way_out = _saving(pidfile.parent, pid, host) or _way_out(process, keyword, actual.disk.obstacle, f"-h {address} -p {port}")
        if config.launch and not (pid and host.alive(pid)):
            way_out = _holder(config, port, address, cluster, host) or way_out
        raise ObserveError(f"{what} on {actual.local}: {process.trouble}; {way_out}")


def _saving(folder: Path, pid: int, host: Host) -> str:
    """Return a server that has been told to end, and writes its data first. Killed now, it would leave half a dump."""
    file = f"temp-{pid}.rdb"
    if not (pid and host.alive(pid) and file in host.names(folder)):
        return ""
    return f"it saves its data to {folder / file}, and answers or ends when that is done: wait for it"


def _way_out(process: Server | Sentinel, keyword: str, obstacle: str, at: str) -> str:
    words = process.trouble
    if process.health is Health.BUSY:
        # With its address: on the default one, another service's script would end.
        return f"a script runs too long; `redis-cli {at} SCRIPT KILL` ends it"
    if process.health is Health.SILENT:
        return obstacle or "see whether the process hangs"
    if words.startswith(("NOAUTH", "WRONGPASS")):
        return obstacle or f"{keyword} has to name a file with its password"
    if "unknown command" in words:
        return f"rename-command has taken it away: remove that line from its configuration, and start it anew; {RIGHTS}"
    return f"give the user that right by ACL SETUSER; {RIGHTS}"


def known_strangers(config: Config, actual: Actual, address: str, cluster: Cluster, host: Host) -> Actual:
    """Return the Actual with the sentence that names whoever holds a port of ours and was started with a configuration that is not in our
    folder."""
    ours = f"{Path(config.directory)}/"
    here = actual.here
    watcher = actual.watcher
    if here.file and not here.file.startswith(ours):
        here = replace(here, holder=_holder(config, config.port, address, cluster, host))
    if watcher.file and not watcher.file.startswith(ours):
        watcher = replace(watcher, holder=_holder(config, config.sentinel_port, address, cluster, host))
    return replace(actual, servers={**actual.servers, here.node: here}, sentinels={**actual.sentinels, watcher.node: watcher})


def _holder(config: Config, port: int, address: str, cluster: Cluster, host: Host) -> str:
    """Return who has the port, and the next ports that neither a program on this node nor a service of the cluster has."""
    said = who_listens(port, host, address)
    if "choose another port" not in said:
        return said
    taken = {number for _, number in host.listening()}
    taken.update(
        number for listener in discover(cluster).listeners for number in (listener.port, listener.target_port, listener.sentinel_port)
    )
    values = {"port": config.port, "sentinel_port": config.sentinel_port}
    listener = cluster.object(config.path).env.get("osvc.l4.port", "")
    values.update({"osvc.l4.port": int(listener)} if is_whole(listener) else {})
    more = next(more for more in count(1) if taken.isdisjoint(number + more for number in values.values()))
    return f"{said}; these are free: {' '.join(f'--env {name}={number + more}' for name, number in values.items())}"


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {
    "launch-server": launch_server,
    "launch-sentinel": launch_sentinel,
    "wait-server": wait_process,
    "wait-sentinel": wait_process,
    "end-server": end_server,
    "end-sentinel": end_sentinel,
    "readdress": readdress,
}
