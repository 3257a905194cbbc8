"""Talks to HAProxy: observe and apply. Decisions are in plan/."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.planner.errors import ObserveError
from osvc_ha.planner.round_trips import noted_in
from osvc_ha.planner.types import Step
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import Actual, parse_runtime

from .claim import claim, forget, is_anothers, owners, refuse_anothers, remove_ours, runs_there, strangers
from .credentials import credentials
from .loading import move, reload, start, start_again
from .names import changed_names
from .process import LOOK, ask, deaf, end, has_died, living_master, master_pid, run, said
from .writing import rejected, write

STOP_SECONDS = 10.0
LOCK_SECONDS = 30.0
# Empty or missing when the kernel has no IPv6, or it is switched off.
IPV6_ADDRESSES = Path("/proc/net/if_inet6")


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """One look: marks, file, process, loaded config, server states, ports in use, credentials. Raises ObserveError."""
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
        deaf=deaf(config, host),
        moved=moved,
        unresolved=unresolved,
        round_trip=distance.planned(noted_in(text)),
        owners=found,
        held=another and (bool(answer) or runs_there(config, host)),
    )


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError has HAProxy's own words.

    A lock keeps an agent's START and the follower apart. Setting a server's state needs none.
    """
    with contextlib.nullcontext() if step.do == "set" else host.lock(config.runtime_dir / "lock", LOCK_SECONDS):
        if step.do not in ("set", "claim"):
            refuse_anothers(config, host)
        OPERATIONS[step.do](config, step, host)


def _file_limit(config: Config, host: Host) -> int:
    """The limit of the running HAProxy, which a reload keeps; otherwise our own. So the config does not depend on who calls."""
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
