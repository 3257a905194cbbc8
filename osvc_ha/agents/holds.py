"""Makes and removes this node's holds: the agent's freeze flags that osvc_ha has made. cluster/freezes.py says how they are known."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

from osvc_ha.agents.jobs.process import DIRECTORY
from osvc_ha.agents.om_commands import act_on_instance
from osvc_ha.agents.sockets import find_var_directory
from osvc_ha.cluster.freezes import NODE
from osvc_ha.cluster.types import HELD_AT, short_name
from osvc_ha.host import Host
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError

# While it exists, the node is held. It has one sentence that says why.
UNFIT = DIRECTORY / "unfit"
# The year 2096. A rejoining agent copies the freezes that are younger than its file last_shutdown.
NEVER = 4_000_000_000
# With this option of the kernel, a person tells both agents to start frozen.
BOOT_FROZEN = "osvc.freeze"
KERNEL_OPTIONS = Path("/proc/cmdline")
# A lock for each instance that is being stopped. Another node may ask for the same stop, which is another process.
LOCKS = DIRECTORY / "stopping"


def locate_flag(key: str) -> Path:
    """Return the flag of the node (NODE) or of an instance. Both agents keep them in the same places."""
    if key == NODE:
        return find_var_directory() / "node" / "frozen"
    folder = key.removeprefix("root/") if key.startswith("root/") else f"namespaces/{key}"
    return find_var_directory() / folder / "frozen"


def _stat_flag(key: str) -> os.stat_result | None:
    try:
        return locate_flag(key).stat()
    except FileNotFoundError:
        return None


def is_frozen(key: str) -> bool:
    """Is there a flag, of whomever?"""
    return _stat_flag(key) is not None


def is_stopped(path: str) -> bool:
    """Has agent 3 flagged this node's instance as stopped? Earlier agents freeze it instead."""
    return locate_flag(path).with_name("stopped").exists()


def is_held(key: str) -> bool:
    """Is there a flag that osvc_ha has made?"""
    return find_held_since(key) is not None


def find_held_since(key: str) -> float | None:
    """Return since when the cluster's orders may have missed this node; None without a hold."""
    flag = _stat_flag(key)
    if flag is None or flag.st_mtime != HELD_AT:
        return None
    if key == NODE:
        with suppress(FileNotFoundError):
            return _locate_beginning().stat().st_mtime
    return flag.st_atime


def _locate_beginning() -> Path:
    """Return the file whose time is the beginning of the node's hold. Agent 3 reads the flag, which changes its time of access."""
    return locate_flag(NODE).with_name("osvc_ha_held_since")


def make_hold(key: str, since: float) -> None:
    """Freeze, unless there is a flag already. The flag is empty, so a full disk takes it too."""
    flag = locate_flag(key)
    draft = flag.with_name(f"hold.{os.getpid()}.{threading.get_ident()}")
    try:
        flag.parent.mkdir(parents=True, exist_ok=True)
        if key == NODE and not is_frozen(NODE):
            _locate_beginning().touch()
            os.utime(_locate_beginning(), (since, since))
        draft.touch()
        os.utime(draft, (since, HELD_AT))
        # The flag must never exist with another time, and must not replace a person's.
        with suppress(FileExistsError):
            os.link(draft, flag)
        draft.unlink()
    except OSError as error:
        raise ApplyError(f"{flag}: cannot be made: {error.strerror}") from error


def give_to_person(key: str) -> None:
    """Turn a hold into a freeze that stays."""
    with suppress(FileNotFoundError):
        os.utime(locate_flag(key))


def release_node(host: Host) -> None:
    """Remove the node's hold. Both agents watch that file."""
    if is_held(NODE):
        # Not after the flag, because a new hold may have begun by then.
        host.remove(_locate_beginning())
        host.remove(locate_flag(NODE))
        # Agent 2.1 renews that time only when it is stopped.
        with suppress(OSError):
            _locate_last_shutdown().touch()


def adopt_as_hold(path: str) -> None:
    """Turn a freeze that the agent has made by itself into a hold."""
    with suppress(FileNotFoundError):
        os.utime(locate_flag(path), (HELD_AT, HELD_AT))


def release_instance(path: str, agent: str, host: Host) -> None:
    """Remove an instance's hold, unless it is being stopped. Agent 3 does not watch that file, so it is told."""
    with ExitStack() as turn:
        try:
            turn.enter_context(host.lock(LOCKS / short_name(path), 0))
        except ApplyError:
            return
        _thaw_if_held(path, agent, host)


def _thaw_if_held(path: str, agent: str, host: Host) -> None:
    if is_held(path):
        # The hold goes last, because only it shows that the stop was not a person's.
        _undo_stop_flag(path, agent, host)
        act_on_instance(path, "thaw_instance", agent, host)


def _undo_stop_flag(path: str, agent: str, host: Host) -> None:
    """With that flag on all nodes, no agent would start the service again when a majority is back."""
    if is_stopped(path):
        act_on_instance(path, "unstop_instance", agent, host)


def stop_instance(path: str, agent: str, host: Host, seconds: float, when_down: Callable[[], None] = lambda: None) -> None:
    """Stop this node's instance. It is held meanwhile, because a bare stop would leave a flag that looks like a person's.

    when_down: is called before the flags are removed, which takes as long as the stop on a busy node.
    """
    with host.lock(LOCKS / short_name(path), seconds):
        is_wanted = not is_stopped(path)
        if is_wanted:
            make_hold(path, host.now())
        act_on_instance(path, "stop_instance", agent, host, seconds)
        when_down()
        # The guard removes a hold that is left.
        with suppress(ApplyError):
            if is_wanted:
                _undo_stop_flag(path, agent, host)
            _thaw_if_held(path, agent, host)


@answerable
def stop_instance_here(host: Host, path: str, agent: str, seconds: float) -> None:
    """Stop this node's instance for the node that asks."""
    stop_instance(path, agent, host, seconds)


def is_from_creation(path: str, host: Host) -> bool:
    """Is an instance's flag the first file that was made for it? An agent freezes before it installs a config that is new to its node."""
    flag = locate_flag(path)
    done = host.run(["stat", "--format=%.9W", "--", str(flag), *(str(flag.with_name(name)) for name in host.names(flag.parent))])
    births = [float(birth.replace(",", ".")) for birth in done.out.split()]
    # A file system that does not keep the times of birth has 0.
    return done.code == 0 and 0 < births[0] <= min(births) and births[0] < max(births)


def _locate_last_shutdown() -> Path:
    return find_var_directory() / "last_shutdown"


def hold_for_rejoin(host: Host) -> None:
    """Keep a starting agent from freezing anything by itself: it finds its node frozen, and no peer's freeze is new to it."""
    mark = _locate_last_shutdown()
    since = host.now()
    with suppress(FileNotFoundError):
        since = min(since, mark.stat().st_mtime)
    make_hold(NODE, since)
    if BOOT_FROZEN in (host.read(KERNEL_OPTIONS) or "").split() and is_held(NODE):
        give_to_person(NODE)
    try:
        mark.touch()
        os.utime(mark, (NEVER, NEVER))
    except OSError as error:
        raise ApplyError(f"{mark}: cannot be written: {error.strerror}") from error
