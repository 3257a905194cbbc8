"""This machine: ports, limits, files, kernel settings."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace
from pathlib import PurePath

from osvc_ha.admin.doctor.facts import Check, Facts, Program, Socket
from osvc_ha.cluster.agent_words import UNITS
from osvc_ha.planner.types import ProgramKeyword
from osvc_ha.plugins.findings import Change, Finding, Verdict, drop_in, fail, ok, unknown, warn

# The systems' rows: the versions of their programs, and the findings of their own doctor.py.

NUMBER = re.compile(r"(?:version |Version: |v=)v?(\d+)\.(\d+)")
WORSE = (Verdict.OK, Verdict.UNKNOWN, Verdict.WARN, Verdict.FAIL)


def make_program_check(system: str, program: ProgramKeyword) -> Check:
    """Return the row of a program. If its version is right, the row shows the finding of the system with the same name."""

    def judge(facts: Facts) -> Finding:
        found = _check_versions(facts, system, program)
        return facts.own.get(program.row, found) if found.verdict is Verdict.OK else found

    return Check(program.row, judge)


def make_system_check(system: str) -> Check:
    """Return the row of a system without a program of the same name."""

    def judge(facts: Facts) -> Finding:
        if facts.agent is None:
            return unknown(facts.silence)
        return facts.own.get(system, ok("no service here uses it"))

    return Check(system, judge)


def check_other_programs(facts: Facts) -> Finding:
    """Check that the programs without a row of their own are installed. Any version will do."""
    programs = (program for usual in facts.rowless for program in facts.programs.get(usual, ()))
    missing = sorted({program.name for program in programs if program.launched and not program.said})
    if missing:
        return fail(f"not installed, but a service here needs it: {', '.join(missing)}", f"type {missing[0]}  # after its installation")
    return ok("none is missing")


def check_accounts(facts: Facts) -> Finding:
    """Check that the servers' accounts exist. A server cannot start without its account."""
    missing = facts.missing_accounts
    if missing:
        commands = "; ".join(f"useradd --system {shlex.quote(user)}" for user in missing)
        return fail(f"there is no account {', '.join(missing)}", f"{commands}  # with the same uid on every node")
    return ok("none is missing")


def _check_versions(facts: Facts, system: str, program: ProgramKeyword) -> Finding:
    """Return the worst finding of the programs in use, or their versions if all are right."""
    if system in facts.untold:
        return unknown(facts.untold[system])
    found = [_check_version(other, program) for other in facts.programs.get(program.usual, ())]
    if not found:
        return unknown("not asked")
    worst = max(found, key=lambda finding: WORSE.index(finding.verdict))
    return worst if worst.verdict is not Verdict.OK else ok("; ".join(finding.found for finding in found))


def _check_version(found: Program, program: ProgramKeyword) -> Finding:
    named = "" if found.name == program.usual else f"{found.name}: "
    fix = f"apt-get install {program.package}"
    if not found.said and found.launched:
        return fail(f"{named}not installed, but a service here needs it", fix)
    if not found.said:
        return ok(f"{named}not installed, but no service here needs it")
    number = NUMBER.search(found.said)
    if number is None:
        return unknown(f"{named}unknown version: {found.said!r}")
    if (int(number[1]), int(number[2])) < program.oldest:
        return fail(f"{named}{found.said}, but at least {program.oldest[0]}.{program.oldest[1]} is required", fix)
    return ok(f"{named}{found.said}")


# MongoDB's manual, "TCMalloc Performance Optimization".
HUGE_PAGES_FROM = (8, 0)
# Redis needs 10000 clients and 32 files for itself (redis.conf, maxclients). HAProxy needs two for each of up to 20000 connections.
FEWEST_FILES = 10032
MANY_FILES = 40100
ENOUGH_FILES = 65536
# redis.conf, tcp-backlog.
BACKLOG = 511
SOMAXCONN = "net/core/somaxconn"
OVERCOMMIT = "vm/overcommit_memory"
HUGE_PAGES = "transparent_hugepage"
DAEMONS = ("om", "python", "opensvc")


def check_listener_ports(facts: Facts) -> Finding:
    """Check that the listeners' ports are free.

    HAProxy cannot bind a port that another program uses on the same address or on all. Then it does not start at all.
    """
    if facts.agent is None or facts.sockets is None:
        return unknown(facts.silence or "cannot read which ports are in use")
    if "haproxy" in facts.untold:
        return unknown(facts.untold["haproxy"])
    taken = []
    for name, port in sorted(facts.agent.listeners.items()):
        holder = _find_holder(facts, port)
        if holder is not None:
            taken.append(f"port {port} of {name} is used by {holder.program or 'another program'} on {holder.address}")
    if taken:
        return fail("; ".join(taken), "osvc-ha labels  # then another osvc.l4.port, or osvc.l4.target_port, or haproxy's bind")
    return ok(f"{len(facts.agent.listeners)} listeners, no port conflict")


def check_agent_ports(facts: Facts) -> Finding:
    """Check that the agent's daemon has its heartbeat (10000) and listener ports. A multicast heartbeat uses UDP."""
    if facts.agent is None or facts.sockets is None:
        return unknown(facts.silence or "cannot read which ports are in use")
    for name, port in sorted(facts.agent.ports.items()):
        if name in facts.agent.datagrams:
            if facts.datagrams is not None and port not in facts.datagrams:
                return fail(f"{name}: no program listens on port {port} (UDP)", "om daemon restart")
            continue
        holders = [socket for socket in facts.sockets if socket.port == port]
        if not holders:
            return fail(f"{name}: no program listens on port {port}", "om daemon restart")
        strange = [socket.program for socket in holders if socket.program and not socket.program.startswith(DAEMONS)]
        if strange:
            return fail(f"{name}: port {port} is used by {strange[0]}", f"ss -lntp sport = :{port}")
    return ok(", ".join(f"{name} {port}" for name, port in sorted(facts.agent.ports.items())) or "none told")


def check_open_files(facts: Facts) -> Finding:
    """Check the limit of open files.

    Resources inherit the limits of the agent's daemon. Redis needs 10032 files, and HAProxy lowers maxconn to what is possible.
    """
    if facts.files is None:
        return unknown("the agent's daemon is not running, or its limits cannot be read")
    unit = UNITS[facts.agent.kind if facts.agent else "3"]
    fix = f"systemctl edit {unit}  # [Service] LimitNOFILE={ENOUGH_FILES}, then restart it"
    changes = []
    if facts.boot and facts.boot.after is not None:
        now = Change(f"prlimit --pid $(systemctl show --property=MainPID --value {unit}) --nofile={ENOUGH_FILES}")
        changes = [drop_in(unit, "files", f"[Service]\nLimitNOFILE={ENOUGH_FILES}\n"), now]
    if facts.files < FEWEST_FILES:
        return fail(f"limit of {facts.files} open files: not enough for Redis' 10000 clients", fix, *changes)
    if facts.files < MANY_FILES:
        return warn(f"limit of {facts.files} open files: HAProxy accepts {facts.files // 2} connections, not 20000", fix, *changes)
    return ok(f"limit of {facts.files} open files")


def check_secret_files(facts: Facts) -> Finding:
    """Check the modes of the files with secrets.

    Password files need mode 0600 (docs/systems/redis.md), and only their owner may change the files that name them.
    """
    for file in facts.kept:
        if file.secret and file.open:
            return fail(f"{file.path}: mode {file.mode:04o} lets other users than its owner use it", f"chmod go-rwx {file.path}")
        if file.mode & 0o002:
            return fail(f"{file.path}: mode {file.mode:04o} lets every user change it", f"chmod o-w {file.path}")
    reported = f"{len(facts.kept)} files, not accessible to others" if facts.kept else "none here"
    return unknown(f"{reported}; {'; '.join(facts.untold.values())}") if facts.untold else ok(reported)


def check_kernel(facts: Facts) -> Finding:
    """Check the kernel's settings.

    redis-server warns of the same at its start: somaxconn below tcp-backlog, vm.overcommit_memory not 1, huge pages `always`.
    """
    backlog = facts.sysctls.get(SOMAXCONN)
    overcommit = facts.sysctls.get(OVERCOMMIT)
    pages = facts.sysctls.get(HUGE_PAGES)
    if backlog is None and overcommit is None and pages is None:
        return unknown("/proc/sys cannot be read")
    found = []
    if overcommit is not None and overcommit != "1":
        found.append(_advise_sysctl("vm.overcommit_memory", overcommit, "1", "Redis may fail to save, or to synchronise a replica"))
    if backlog is not None and backlog.isdecimal() and int(backlog) < BACKLOG:
        found.append(_advise_sysctl("net.core.somaxconn", backlog, "4096", "bursts of new clients are refused"))
    found.append(_check_huge_pages(facts, pages) if pages is not None else ok("somaxconn and overcommit_memory suit Redis"))
    return replace(found[0], changes=tuple(change for finding in found for change in finding.changes))


def _advise_sysctl(name: str, value: str, wanted: str, harm: str) -> Finding:
    command = f"sysctl -w {name}={wanted}"
    return warn(f"{name}={value}: {harm}", command, Change(command, f"/etc/sysctl.d/60-osvc-ha-{name}.conf", f"{name} = {wanted}\n"))


def _advise_huge_pages(found: str, wanted: str) -> Finding:
    file = "/sys/kernel/mm/transparent_hugepage/enabled"
    command = f"echo {wanted} > {file}"
    return warn(found, command, Change(command, "/etc/tmpfiles.d/osvc-ha-huge-pages.conf", f"w {file} - - - - {wanted}\n"))


def _check_huge_pages(facts: Facts, pages: str) -> Finding:
    """Check the setting of transparent huge pages.

    MongoDB 8.0 and later needs huge pages, earlier versions need them off (its manual). Redis disables them for itself if it can.
    """
    found = [NUMBER.search(program.said) for program in facts.programs.get("mongod", ()) if program.launched]
    versions = [(int(match[1]), int(match[2])) for match in found if match]
    if versions and min(versions) >= HUGE_PAGES_FROM:
        if "[always]" in pages:
            return ok("somaxconn, overcommit_memory and huge pages suit MongoDB and Redis")
        return _advise_huge_pages(f"transparent huge pages are off, which slows MongoDB {versions[0][0]} down", "always")
    if "[always]" in pages:
        who = "MongoDB before 8.0 and Redis" if versions else "Redis"
        return _advise_huge_pages(f"transparent huge pages are always on, which costs {who} latency and memory at each save", "madvise")
    who = "Redis and MongoDB" if versions else "Redis"
    return ok(f"somaxconn, overcommit_memory and huge pages suit {who}")


def _find_holder(facts: Facts, port: int) -> Socket | None:
    """Return the socket of another program that keeps HAProxy from binding a port."""
    every = {"*", "0.0.0.0", "::"}
    # The kernel cuts process names at 15 characters.
    ours = {"haproxy", *(PurePath(program.name).name[:15] for program in facts.programs.get("haproxy", ()))}
    for socket in facts.sockets or ():
        same = socket.address in every or set(facts.bind) & every or socket.address in facts.bind
        if socket.port == port and same and socket.program not in ours:
            return socket
    return None
