"""Talks to HAProxy: observe and apply. Decisions are in plan/."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.accounts import account
from osvc_ha.machine.secret_files import login_in, trouble
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, ObserveError
from osvc_ha.planner.round_trips import noted_in
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.protocol import encode
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import Actual, parse_runtime
from osvc_ha.systems.haproxy.state.parts import STARTUP, digest_of

from .claim import claim, forget, is_anothers, owners, refuse_anothers, remove_ours, runs_there, strangers
from .loading import move, rejected, reload, start, start_again, write
from .names import changed_names
from .process import LOOK, ask, end, has_died, living_master, master_pid, master_socket_error, run, said

# The credentials and certificates that labels may name. An error has the file's name and the reason, never its content.

PEM = "-----BEGIN CERTIFICATE-----"
KEY = "PRIVATE KEY-----"


def credentials(config: Config, host: Host) -> tuple[Mapping[str, str], Mapping[str, str], Mapping[str, str]]:
    """Return (path -> check lines that log in, file with a certificate and its key -> digest, path -> why it cannot be used)."""
    logins: dict[str, str] = {}
    certificates: dict[str, str] = {}
    refused: dict[str, str] = {}
    for path in sorted(config.credentials_dir.glob("*")):
        name = str(path)
        wrong = trouble("", name, host, lines=True)
        try:
            text = "" if wrong else host.read(path) or ""
            if wrong:
                refused[name] = wrong.partition(": ")[2]
            elif PEM in text and KEY in text:
                certificates[name] = digest_of(text)
            elif "-----BEGIN " in text:
                refused[name] = "has only a certificate or only a key; write both into it, as PEM"
            else:
                logins.update(_render_logins(name, *login_in(text)))
        except HaError as error:
            refused[name] = str(error).replace(f"{name}: ", "", 1)
    return logins, certificates, refused


def _render_logins(name: str, user: str, password: str) -> dict[str, str]:
    if not password:
        raise ConfigError("is not `user:password`; for a server without users write a colon and the password")
    login = encode(("AUTH", user, password) if user else ("AUTH", password))
    redis = f"    tcp-check send-binary {login.hex()}\n    tcp-check expect min-recv 5 string +OK\n"
    return {name: redis, STARTUP + name: _startup(user, password)}


def _startup(user: str, password: str) -> str:
    """PostgreSQL's login by the method `password`, up to ReadyForQuery. HAProxy cannot compute SCRAM."""
    first = f"\0\3\0\0user\0{user}\0database\0postgres\0\0".encode()
    second = f"{password}\0".encode()
    return f"""    tcp-check send-binary {len(first) + 4:08x}{first.hex()}
    tcp-check expect min-recv 9 binary 520000000800000003
    tcp-check send-binary 70{len(second) + 4:08x}{second.hex()}
    tcp-check expect binary 5A0000000549
"""


STOP_SECONDS = 10.0
LOCK_SECONDS = 30.0
# Empty or missing when the kernel has no IPv6, or it is switched off.
IPV6_ADDRESSES = Path("/proc/net/if_inet6")
ACCOUNT = "haproxy"
NOBODY = 65534


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return one check: marks, file, process, loaded config, server states, ports in use, credentials. Raises ObserveError."""
    found = owners(config, cluster.id, host)
    another = is_anothers(config, found)
    # When another service's HAProxy cannot be read, our STOP still has nothing to do and ends well.
    with contextlib.suppress(ObserveError) if another else contextlib.nullcontext():
        return _look(config, host, found, another)
    return Actual(owners=found, held=True)


def _look(config: Config, host: Host, found: Mapping[str, str], another: bool) -> Actual:
    answer = ask(config, host)
    digest, servers, down = parse_runtime(answer) if answer else ("", {}, frozenset())
    text = host.read(config.config_file)
    logins, certificates, refused = credentials(config, host)
    # An HAProxy without a digest of ours was started by another program.
    running = bool(digest)
    master = master_pid(config, host)
    moved, unresolved = changed_names(config, answer, text or "", host) if running else ({}, ())
    uid, gid = _choose_account(config)
    return Actual(
        running=running,
        master=master,
        died=not master and has_died(config, host),
        digest=digest,
        servers=servers if running else {},
        down=down,
        text=text,
        strangers=((str(config.runtime_socket),) if answer and not running else ()) + strangers(config, host, text, running),
        busy=host.listening(),
        rejected=rejected(config, host),
        credentials=logins,
        certificates=certificates,
        refused=refused,
        ipv6=bool(host.read(IPV6_ADDRESSES)),
        file_limit=_file_limit(config, host),
        master_socket_error=master_socket_error(config, host),
        moved=moved,
        unresolved=unresolved,
        round_trip=distance.planned(noted_in(text)),
        owners=found,
        held=another and (bool(answer) or runs_there(config, host)),
        uid=uid,
        gid=gid,
    )


def _choose_account(config: Config) -> tuple[int | None, int | None]:
    """Return the workers' uid and gid, each None if a keyword names it or if it cannot be changed.

    Only root can change them. A start_command may lead into a container, whose accounts are unknown here.
    """
    if config.start_command or os.geteuid() != 0:
        return None, None
    try:
        found = account(config.user or ACCOUNT)
    except ApplyError:
        # An HAProxy that is not from a package brings no account.
        found = account(str(NOBODY))
    return None if config.user else found.pw_uid, None if config.group else found.pw_gid


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError has HAProxy's own words.

    A lock keeps an agent's START and the follower apart. Setting a server's state needs none.
    """
    with contextlib.nullcontext() if step.do == "set" else host.lock(config.runtime_dir / "lock", LOCK_SECONDS):
        if step.do not in ("set", "claim"):
            refuse_anothers(config, host)
        OPERATIONS[step.do](config, step, host)


def _file_limit(config: Config, host: Host) -> int:
    """Return the limit of the running HAProxy, which a reload keeps; otherwise our own. So the config does not depend on who calls."""
    pid = master_pid(config, host)
    _, found, rest = ((host.read(Path(f"/proc/{pid}/limits")) or "") if pid else "").partition("\nMax open files")
    return int(rest.split()[1]) if found else host.file_limit()


def _stop(config: Config, step: Step, host: Host) -> None:
    if config.stop_command:
        run(host, config.stop_command)
    elif ask(config, host):
        end(config, host, living_master(config, host), STOP_SECONDS)
    # A worker that had just started may answer for a moment after its master has ended.
    host.wait(lambda: not said(host, config.runtime_socket, LOOK), STOP_SECONDS)


def _remove(config: Config, step: Step, host: Host) -> None:
    remove_ours(config, host)
    # Last, so that the next run can finish if this one is killed.
    forget(config, host)


Operation = Callable[[Config, Step, Host], None]
OPERATIONS: Mapping[str, Operation] = {
    "claim": claim,
    "write": write,
    "start": start,
    "start again": start_again,
    "reload": reload,
    "set": move,
    "stop": _stop,
    "remove": _remove,
}
