"""What this node has for a start: programs, account, and whoever stands in the way."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable
from pathlib import Path
from weakref import WeakSet

from osvc_ha.host import Host
from osvc_ha.machine.port_holders import who_listens
from osvc_ha.machine.processes import command_line, parent_of, search, shares, text_of
from osvc_ha.planner.errors import ApplyError
from osvc_ha.systems.postgres.config import Config
from osvc_ha.systems.postgres.state import Directory, Machine
from osvc_ha.systems.postgres.state.processes import Found, PidFile, Process, parse_pid_file, sort_out
from osvc_ha.systems.postgres.state.replies import parse_major

from .asking import as_owner, environment, uid
from .directory import text_on_disk


def machine(config: Config, directory: Directory, found: Found, host: Host) -> Machine:
    """Read the facts of this node.

    Asked only while no server runs here. ObserveError when the kernel does not tell which ports are taken.
    """
    major, trouble = _programs(config, host)
    noted = directory.pid_file.pid if directory.pid_file is not None else 0
    holder = lock_holder(config, host)
    holder_is = command_of(holder, host)
    lock = f"names process {holder}, which is {holder_is} here" if holder_is and holder not in found.others else ""
    return Machine(
        major=major,
        trouble=trouble,
        uid=uid(config),
        rival=_rival(config, found, host),
        taken=command_of(noted, host),
        lock=lock or ("is empty" if holder < 0 else ""),
        data_directory=_configured(config, directory, host) if major and major == directory.major else "",
    )


def _programs(config: Config, host: Host) -> tuple[str, str]:
    """Return their major version, or what is wrong with them."""
    program = f"{config.programs}/postgres"
    way = "install it (Debian: apt-get install postgresql), or name its directory by the keyword programs"
    try:
        reported = host.run([program, "--version"])
    except ApplyError as error:
        return "", f"{error}; {way}"
    major = parse_major(reported.out)
    return major, "" if major else f"{program} --version: {reported.words}"


def _configured(config: Config, directory: Directory, host: Host) -> str:
    """Return the data directory that the configuration names instead of this one, as PostgreSQL reads it with all its includes; or ""."""
    if not directory.configured or config.config_file:
        return ""
    ask = [f"{config.programs}/postgres", "-C", "data_directory", "-D", config.directory]
    try:
        reported = host.run([*as_owner(config), *ask], env=environment(config))
    except ApplyError:
        return ""
    return "" if reported.code else other_directory(config, reported.out.strip(), host)


def other_directory(config: Config, named: str, host: Host) -> str:
    """Return what a configuration names as data directory, "" when that is ours, by another name perhaps."""
    if named in ("", config.directory) or config.config_file:
        return ""
    try:
        same = _number(named, host) == _number(config.directory, host)
    except ApplyError:
        return ""
    return "" if same else named


def _number(path: str, host: Host) -> str:
    return host.run(["stat", "-L", "-c", "%d:%i", "--", path]).out


def lock_holder(config: Config, host: Host) -> int:
    """Return the pid in the lock file of its socket, which PostgreSQL respects while any process has it; 0: no file, -1: it
    names nobody.
    """
    text = host.read(Path(f"{config.socket}.lock"), lossy=True)
    return 0 if text is None else parse_pid_file(text).pid or -1


def _rival(config: Config, found: Found, host: Host) -> str:
    wide = bool({"*", "0.0.0.0", "::"} & set(config.listen))
    held = [where for where, port in sorted(host.listening()) if port == config.port and (wide or where == "*" or where in config.listen)]
    for pid in found.others:
        other = _pid_file_of(pid, host)
        # Two may have the same port if neither addresses nor sockets meet, and one in a container has its own network.
        if other.port == config.port and shares(pid, "net") and (held or other.socket_dir == config.socket_dir):
            who = who_listens(config.port, host) or "stop that server"
            return f"port {config.port} is held by the PostgreSQL of {other.directory}, process {pid}: {who}, or choose another port"
    if held:
        who = who_listens(config.port, host, held[0]) or f"`ss -ltnp sport = :{config.port}` shows by whom"
        return f"port {config.port} is held on {held[0]}: {who}, or choose another port"
    return ""


def _pid_file_of(pid: int, host: Host) -> PidFile:
    # Its volume may hang, too.
    return parse_pid_file(text_on_disk(f"/proc/{pid}/cwd/postmaster.pid", host))


def command_of(pid: int, host: Host) -> str:
    """Return what a process is, shortened; "" when there is none. A dead one that nobody reaps counts: PostgreSQL takes it for alive."""
    if not pid or not os.path.exists(f"/proc/{pid}"):
        return ""
    words = " ".join(command_line(pid, host))
    name = text_of(pid, "comm", host).strip()
    return f"`{(words or name)[:80]}`" if host.alive(pid) else f"`{name}`, dead and not reaped,"


# The processes named postgres on this machine, containers included.

NAMES = ("postgres", "postmaster")
DEBIANS = re.compile(r"/(postgresql(?:@[^/\n]*)?\.service)$", re.MULTILINE)
STAT_SECONDS = 2.0
# Where the volume hung once, it is not asked again by this process: each question may leave a child that cannot be killed.
HUNG: WeakSet[Host] = WeakSet()


def processes(config: Config, host: Host) -> tuple[Process, ...]:
    """Return all of them, with whether they work in the data directory."""
    found = search(lambda process: True, host, NAMES)
    here = _working_in(config.directory, [process.pid for process in found], host)
    return tuple(Process(process.pid, parent_of(process.pid), process.argv, process.pid in here) for process in found)


def running(config: Config, host: Host, noted: int = 0) -> Found:
    """Return the server's processes, sorted by their role."""
    return sort_out(processes(config, host), config.directory, noted)


def served_instead(config: Config, pid: int, host: Host) -> str:
    """Return the data directory that this postmaster works in, when its configuration sent it to another than ours; "" while it is on its
    way.
    """
    try:
        place = os.readlink(f"/proc/{pid}/cwd")
    except OSError:
        return ""
    noted = parse_pid_file(text_on_disk(f"/proc/{pid}/cwd/postmaster.pid", host)).pid
    return place if noted == pid and place != config.directory else ""


def unit_of(pid: int, host: Host) -> str:
    """Return Debian's unit, if it has started this process; else "". systemd writes the name of an instance with its dashes escaped."""
    found = DEBIANS.search(text_of(pid, "cgroup", host))
    return found.group(1).replace("\\x2d", "-") if found else ""


def _working_in(directory: str, pids: list[int], host: Host) -> frozenset[int]:
    """By device and inode, so that one in a container counts. A program looks them up, for stat() waits for the disk.

    Where that hangs, by the path, which the kernel tells without the disk.
    """
    if not pids:
        return frozenset()
    try:
        if host in HUNG:
            return _by_path(directory, pids)
        done = host.run(["stat", "-L", "-c", "%d:%i %n", "--", directory, *(f"/proc/{pid}/cwd" for pid in pids)], STAT_SECONDS)
    except ApplyError:
        HUNG.add(host)
        return _by_path(directory, pids)
    # What has ended since is an error of one line, and the others are told all the same.
    numbers = {path: number for number, _, path in (line.partition(" ") for line in done.out.splitlines())}
    wanted = numbers.get(directory, "")
    return frozenset(pid for pid in pids if wanted and numbers.get(f"/proc/{pid}/cwd") == wanted)


def _by_path(directory: str, pids: Iterable[int]) -> frozenset[int]:
    found = set()
    for pid in pids:
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/cwd") == directory:
                found.add(pid)
    return frozenset(found)
