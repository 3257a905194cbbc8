"""Writes the configuration, and has HAProxy load it."""

from __future__ import annotations

import contextlib
import json
import random
import signal
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from osvc_ha.host import Host
from osvc_ha.machine.daemon import Start, after
from osvc_ha.machine.logs import Logs
from osvc_ha.planner.errors import ApplyError, HaError, ObserveError
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.haproxy_push import cut_sessions
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import (
    digest_of,
    is_undecided,
    join_fragments,
    leaving,
    loaded_digest,
    merge_state,
    servers_in,
    share,
    split_fragments,
    worker_in,
)
lazy from osvc_ha.agents.closing import close_new_listeners

from .claim import keep_edits, refuse_strangers
from .names import remember
from .process import (
    ASKED_SECONDS,
    LOOK,
    PROCESSES,
    START_SECONDS,
    ask,
    await_orphaned_workers,
    end,
    has_died,
    living_master,
    master_socket_error,
    run,
    said,
    stray_master,
)

if TYPE_CHECKING:
    from osvc_ha.cluster.listeners import RedisGroup

# Tells an HAProxy that has just started who may take writes, so that clients need not wait until its own checks know.

LOOK_SECONDS = 0.1


def grant_at_start(groups: Sequence[RedisGroup], config: Config, host: Host) -> None:
    """Open each group's master for ``lease`` seconds, if its Sentinels agree on it now. A failure only leaves it to the checks."""
    # Not at the top: both import this system.
    from osvc_ha.plugins.sentinel.authority import find_grant
    from osvc_ha.plugins.sentinel.connections import Links
    from osvc_ha.plugins.sentinel.groups import group_of, read_answers, view_of
    from osvc_ha.plugins.sentinel.haproxy_push import grant

    for found in groups:
        with contextlib.suppress(HaError), contextlib.closing(Links()) as links:
            group = group_of(found, config.credentials_dir, host)
            entitled = find_grant(view_of(group, read_answers(links, group, LOOK_SECONDS)))
            if entitled is not None:
                others = [node for node, _ in group.servers if node != entitled.node]
                grant(host, str(config.runtime_socket), group.id, entitled.node, others, group.backends)


# Starting HAProxy, reloading it without a lost connection, and setting the states of its servers.

# A long check_interval must not hold up the follower.
FIRST_CHECK_SECONDS = 10.0
# How often a reload may be requested.
RELOADS = 3
JITTER = 0.2


def start(config: Config, step: Step, host: Host) -> None:
    """Start HAProxy, and wait until it has looked at every server once."""
    if has_died(config, host):
        await_orphaned_workers(config, host)
    if ask(config, host):
        return
    _save_state(config, host, step.payload, dump="")
    server = _server(config, host)
    if config.start_command:
        run(host, config.start_command)
    else:
        argv = [config.haproxy, "-W", "-S", f"{config.master_socket},mode,600", "-f", str(config.config_file), "-p", str(config.pid_file)]
        stray = stray_master(config, host)
        if stray:
            server.adopt(stray)
        else:
            server.launch(argv, config.log_file)
        # HAProxy writes it too, but only once it is up.
        host.replace(config.pid_file, f"{server.pid}\n")
    try:
        _await_loaded(config, host, server)
        grant_at_start(step.context or (), config, host)
        _await_checks(config, host)
    except ApplyError:
        # It has no clients yet. If it went on, it might come up after a later STOP that found no HAProxy.
        with contextlib.suppress(ApplyError):
            end(config, host, server.pid, 0.0)
        raise


def start_again(config: Config, step: Step, host: Host) -> None:
    """Start an HAProxy that has died. A STOP, or the agent's START, may have come first."""
    if has_died(config, host):
        start(config, step, host)


def _server(config: Config, host: Host) -> Start:
    """HAProxy writes notices around its alerts."""
    return Start(config.haproxy, host, Logs(host, config.log_file, matters=lambda line: line if "[ALERT]" in line else ""))


def reload(config: Config, step: Step, host: Host) -> None:
    """The new worker takes over the listening sockets (expose-fd) and the server states, so no connection is lost."""
    stamp = config.stamp_file
    last, *asked = (host.read(stamp) or "").split() or ["0"]
    wanted = loaded_digest(host.read(config.config_file))
    # A run that was killed may have requested this reload. A second one at once would load the state file that the first has emptied.
    if asked:
        host.wait(lambda: _runs(config, host, asked[0], wanted), ASKED_SECONDS)
    # For names that have moved the config stays the same, so only the pid tells the new worker.
    old = _worker(config, host) if step.context else ""
    if old or not _runs(config, host, wanted):
        due = _seconds(last) + config.reload_interval * (1 + random.uniform(0, JITTER))
        host.sleep(max(0.0, min(due - host.now(), config.reload_interval * (1 + JITTER))))
        last = str(host.now())
        host.replace(stamp, f"{last} {wanted}")
        before = host.exchange(str(config.runtime_socket), "show servers state\n")
        _save_state(config, host, step.payload, dump=before)
        server = _server(config, host)
        for _ in range(RELOADS):
            _ask_to_reload(config, host)
            if host.wait(lambda: _runs(config, host, wanted) and not (old and _worker(config, host) in (old, "")), START_SECONDS / RELOADS):
                break
        _await_loaded(config, host, server)
        _cut(config, host, leaving(before, host.read(config.state_file) or ""))
        if old:
            remember(config, said(host, config.runtime_socket, "show info\n"), step.context, host)
    # If the master process crashes and starts again, it loads this file, so no old UP may be in it.
    _save_state(config, host, step.payload, dump="")
    host.replace(stamp, last)


def _worker(config: Config, host: Host) -> str:
    return worker_in(said(host, config.runtime_socket, "show info\n"))


def _ask_to_reload(config: Config, host: Host) -> None:
    """A master that is still busy with the last reload misses the signal, so ``reload`` may call this more than once."""
    if config.reload_command:
        run(host, config.reload_command)
    else:
        host.kill(living_master(config, host), signal.SIGUSR2)


def _seconds(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0


def _save_state(config: Config, host: Host, placements: str, dump: str) -> None:
    """Write the state file that the next worker loads. Without a dump every server is DOWN until its first check."""
    admin = {tuple(line.split(" ")[:2]): line.split(" ")[2] for line in placements.splitlines()}
    servers = servers_in(host.read(config.config_file) or "")
    host.replace(config.state_file, merge_state(dump, (server._replace(admin=admin.get(server[:2], "ready")) for server in servers)))


def _await_loaded(config: Config, host: Host, server: Start) -> None:
    """Wait until the worker that answers has the configuration on disk."""
    wanted = loaded_digest(host.read(config.config_file))
    if not server.wait(lambda: _runs(config, host, wanted), after(START_SECONDS, host)):
        raise ApplyError(f"HAProxy has not loaded {config.config_file} within {START_SECONDS:g} s: {server.logs.last_words()}")


def _runs(config: Config, host: Host, *digests: str) -> bool:
    answer = said(host, config.runtime_socket, "show info\n").lower()
    return any(f"\ndescription: osvc_ha {digest}\n" in answer for digest in digests)


def _await_checks(config: Config, host: Host) -> None:
    """Wait for the first checks, and until a Redis master has kept its role for ``claim``.

    Before that the status would be a guess, and a reload would close a listener that only a grant has opened.
    """
    seconds = min(2 * config.patience / 1000, FIRST_CHECK_SECONDS) + 2 * config.claim / 1000
    host.wait(lambda: not is_undecided(said(host, config.runtime_socket, LOOK)), seconds, every=0.05)


def move(config: Config, step: Step, host: Host) -> None:
    """Set a server's state after a placement change. When the instance has left, end its sessions: a node without power never does."""
    left = step.arg("state") == "maint"
    commands = f"set server {step.on} state {step.arg('state')}" + (f"; shutdown sessions server {step.on}" if left else "")
    answer = host.exchange(str(config.runtime_socket), f"{commands}\n").strip()
    if answer:
        raise ApplyError(answer)
    if left:
        backend, _, server = step.on.rpartition("/")
        _cut(config, host, {(backend, server)})


def _cut(config: Config, host: Host, servers: Collection[tuple[str, str]]) -> None:
    """End the sessions in workers from before a reload, if these can be reached. A reload closes the master's socket for a moment."""
    if (
        not servers
        or master_socket_error(config, host)
        or not host.wait(lambda: bool(said(host, config.master_socket, PROCESSES)), ASKED_SECONDS)
    ):
        return
    with contextlib.suppress(ObserveError):
        cut_sessions(host, str(config.master_socket), servers)


# Writing the configuration. It is tried first, and listeners that HAProxy refuses are left out.

CHECK_SECONDS = 60.0
MOST_REJECTED = 1000


def write(config: Config, step: Step, host: Host) -> None:
    """Replace the config by one that HAProxy accepts. ApplyError when it accepts none."""
    preamble, fragments = split_fragments(step.payload)
    words = _refused(config, host, step.payload)
    refused = dict(rejected(config, host))
    text = step.payload
    if words:
        words = _refused(config, host, preamble)
        if words:
            raise ApplyError(f"{config.config_file} is unchanged, because HAProxy refuses even a config without listeners: {words}")
        good, broken = _sift(config, host, preamble, fragments)
        if not broken or _refused(config, host, preamble + "".join(share(good))):
            raise ApplyError(f"{config.config_file} is unchanged, because HAProxy accepts each listener alone, but not all together")
        refused.update(broken)
        bare = "\n".join(line for line in preamble.split("\n") if not line.startswith("    description "))
        text = join_fragments(bare, good)
    refuse_strangers(config, host)
    if step.context is not None:
        close_new_listeners(step.context, host)
    keep_edits(config, host)
    host.replace(config.rejected_file, json.dumps(dict(list(refused.items())[-MOST_REJECTED:])))
    host.replace(config.config_file, text)


def _sift(config: Config, host: Host, preamble: str, fragments: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Halve the list until each broken fragment is alone: about 2 k log n runs of `haproxy -c` for k broken ones."""
    words = _refused(config, host, preamble + "".join(fragments))
    if not words:
        return list(fragments), {}
    if len(fragments) == 1:
        return [], {digest_of(fragments[0]): words}
    middle = len(fragments) // 2
    left, refused_left = _sift(config, host, preamble, fragments[:middle])
    right, refused_right = _sift(config, host, preamble, fragments[middle:])
    return left + right, {**refused_left, **refused_right}


def _refused(config: Config, host: Host, text: str) -> str:
    """HAProxy's error for a candidate, empty when it would load."""
    trial = config.trial_file
    host.replace(trial, text)
    try:
        done = host.run([config.haproxy, "-c", "-f", str(trial)], seconds=CHECK_SECONDS)
    finally:
        host.remove(trial)
    if done.code == 0:
        return ""
    alerts = [line.split(" : ", 2)[-1].strip() for line in done.words.splitlines() if "[ALERT]" in line] or [done.words]
    return alerts[0].replace(f"[{trial}:", "[line ")


def rejected(config: Config, host: Host) -> Mapping[str, str]:
    """Map digest to error of the fragments that an earlier write found broken. With a damaged file they are only tried again."""
    try:
        found = json.loads(host.read(config.rejected_file) or "{}")
    except ValueError, ObserveError:
        return {}
    return {str(key): str(words) for key, words in found.items()} if isinstance(found, dict) else {}
