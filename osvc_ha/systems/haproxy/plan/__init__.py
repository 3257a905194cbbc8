"""Plans for HAProxy.

Theory.

1. *HAProxy's own checks decide who may be written to*, so this stays right when no osvc_ha process runs. A Redis server gets clients
   only while it calls itself master and HAProxy's own ``authority`` frontend agrees. That takes a majority of the Sentinels that name
   the server (``nbsrv`` of its vote backend), and one of two things: it has called itself master without a break for ``claim``
   milliseconds, or it was seen as a replica within that time. The second condition is for a master that was paused and comes back in
   the second between a promotion and the moment the other Sentinels hear of it. It still calls itself master and a majority still
   names it, but it has done so for too short a time and was not promoted lately. The replica that was promoted gets clients as soon as
   the Sentinels name it.
2. *A push only makes this faster, and only for a while.* The stick table ``lease`` holds a grant or a revocation for three seconds
   (``expire``); then the checks decide alone.
3. *No server starts UP.* A worker loads the server states of the one before it, and what those do not hold starts DOWN. Otherwise
   every server takes clients until its first check: 37 % of the connections went to a replica around reloads in a measured run.
4. *A placement change moves no file.* The config always lists all nodes in a service's scope. Where an instance runs is a runtime state
   (ready, drain, maint), which is also written into the state that the next worker loads. The exception is a listener on a port
   that its own service needs.
5. *HAProxy reloads only for a new set of listeners or scopes*, for a node's name that leads elsewhere now, or for another step of the
   round trip, and never more often than ``reload_interval`` allows.
6. *Each listener is a fragment of its own.* One that cannot go in is reported and the others go on; its last good version stays
   (``write``).
7. *No labels found is no order to close everything*: the last good listeners stay, with a warning.
8. *What another service or program owns is left alone* (``claim``).
9. *An HAProxy that has died is started again by the follower*, where OpenSVC runs its service. It has no role that somebody must give,
   and the agent needs up to a second. A STOP removes the pid file; a pid file without its process means a crash.

Sources: HAProxy configuration and management manuals; haproxy/haproxy#51, #918, #2085, #3298.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import NamedTuple

from osvc_ha.cluster.labels import Listener, Placement, closed_services, discover_here
from osvc_ha.cluster.last_answer import keep_last_answer
from osvc_ha.cluster.listeners import binds_of
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.our_resources import down_after_of
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.measures import Measure, Measures
from osvc_ha.planner.types import Plan, Step, Verb
from osvc_ha.plugins.sentinel.listeners import collect_groups, find_addresses
from osvc_ha.systems.haproxy.config import Config
from osvc_ha.systems.haproxy.state import (
    METRICS,
    RELAY,
    VIA,
    Actual,
    Desired,
    Fragment,
    changes,
    loaded_digest,
    render_metrics,
    render_preamble,
)

from .claim import TAKES, claim, is_config, of_strangers, others, refusal, sentence, services_here
from .leaderless import Peers, peers_of, relay_fragment, tried_through
from .listeners import fragments_of, usual_checks
from .write import candidate, judge, keeps_last, lowered, placements

# When HAProxy may listen on a port that the listener's own service needs on this node.
#
# A service with only ``osvc.l4.port`` listens on the same port as HAProxy, and only one of the two can have it. The service comes first:
#
# - HAProxy listens while the service runs on another node, and the port is free (``write`` checks that for every listener).
# - It releases the port when OpenSVC begins to start the service here. That may be too late, so it also releases the port as soon as no
#   instance takes clients. In a move and in a failover that comes before the start, and no client could be served then.
# - Where the service is up, a free port may mean that its server is restarting. HAProxy keeps the port if it has it, but does not open it.
# - While HAProxy has the port, the service's address on this node is HAProxy's own. So that server gets no client.
#
# These are reloads, which other listeners do not need for a placement change. That, and the race with the start, is why there is a warning.


class Needed(NamedTuple):
    """Keys of the listeners whose port another server needs on this node, and a warning for each.

    barred: must not listen now. held_only: may keep the port, but may not open it. looping: this node's server is the listener itself.
    """

    warnings: tuple[str, ...]
    barred: frozenset[str]
    held_only: frozenset[str]
    looping: frozenset[str]


@keep_last_answer
def needed_here(cluster: Cluster, config: Config, listeners: Sequence[Listener]) -> Needed:
    """Return what the placement allows each such listener now."""
    problems = [problem for problem in clashes(cluster, listeners, config.bind) if cluster.local in problem.nodes]
    barred = {problem.listener for problem in problems if not problem.shared}
    shared = {problem.listener for problem in problems if problem.shared}
    held_only = set()
    looping = set()
    for listener in (listener for listener in listeners if listener.key in shared):
        owner = cluster.objects.get(listener.path)
        instance = owner.instances.get(cluster.local) if owner else None
        ready = {node for node, where in listener.nodes if where is Placement.READY}
        if listener.target_port == listener.port and not listener.target_host:
            looping.add(listener.key)
            ready.discard(cluster.local)
        if (instance and instance.starting) or not (ready or listener.target_host):
            barred.add(listener.key)
        elif instance and instance.up:
            held_only.add(listener.key)
    return Needed(tuple(problem.message for problem in problems), frozenset(barred), frozenset(held_only), frozenset(looping))


__all__ = ["candidate", "desired", "guard", "measures", "notes", "plan"]

RUNNING = {Verb.START: True, Verb.TAKEOVER: True, Verb.STOP: False, Verb.UNPROVISION: False}
# On a busy machine the old worker may answer once more after a reload, until it has got its signal.
OLD_WORKER_SECONDS = 2.0


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Convert labels and placement to fragments. Pure; a listener that cannot be rendered becomes a problem of its own."""
    return replace(_desired(config, cluster, verb, 0), farther=lru_cache(1)(partial(_desired, config, cluster, verb)))


def _at_distance(actual: Actual, desired: Desired) -> Desired:
    return desired.farther(actual.round_trip) if actual.round_trip and desired.farther else desired


def _desired(config: Config, cluster: Cluster, verb: Verb, round_trip: int) -> Desired:
    config = config.at_distance(round_trip)
    found = discover_here(cluster)
    addresses, unknown = find_addresses(cluster)
    pairs = frozenset(addresses.items())
    peers = peers_of(config, addresses, cluster.local)
    fragments: dict[str, Fragment] = {}
    problems = [problem.message for problem in found.problems]
    wrong = {problem.listener or problem.path: placements(cluster, problem.path) for problem in found.problems if problem.closes}
    ports = needed_here(cluster, config, found.listeners)
    problems += ports.warnings
    for listener in (listener for listener in found.listeners if listener.key not in ports.barred):
        if listener.target_host and not config.may_reach(listener.target_host):
            problems.append(f"{listener.key}: osvc.l4.target_host={listener.target_host} is not allowed; add it to haproxy's target_hosts")
            wrong[listener.key] = placements(cluster, listener.path)
            continue
        missing = [node for node, _ in listener.nodes if node not in addresses]
        problems += [f"{listener.key}: {unknown.get(node, f'node {node}: not in this cluster')}; left out" for node in missing]
        if len(missing) == len(listener.nodes):
            wrong[listener.key] = placements(cluster, listener.path)
        here = _at(config, cluster, listener)
        itself = cluster.local if listener.key in ports.looping else ""
        down_after = down_after_of(cluster.objects.get(listener.path), cluster.local) if listener.check.has_sentinels else 0
        for fragment in _rendered(here, listener, pairs, itself, down_after, peers) if here and len(missing) < len(listener.nodes) else ():
            fragments.setdefault(fragment.key, fragment)
    return Desired(
        running=RUNNING.get(verb),
        gone=verb is Verb.UNPROVISION,
        preamble=render_preamble(config, cluster.name, cluster.local, usual_checks(config)),
        fragments=(*fragments.values(), *_own_ports(config, fragments.values(), addresses.get(cluster.local, ""), peers, problems)),
        bind=config.bind,
        maxconn=config.maxconn,
        # Somebody closed them, or the services need their ports themselves: the labels were read well.
        allow_empty=config.allow_empty or bool(ports.barred) or bool(not fragments and closed_services(cluster)),
        problems=tuple(problems),
        service=config.path,
        takes=verb in TAKES,
        here=services_here(cluster, config.path) if config.path and verb in TAKES else None,
        revives=cluster.restarts(config.path) if verb is Verb.TAKEOVER else None,
        groups=collect_groups(found.listeners, addresses) if RUNNING.get(verb) else (),
        cluster=cluster.id,
        wrong=wrong,
        barred=ports.barred,
        held_only=ports.held_only,
        source=cluster,
    )


@lru_cache(maxsize=2048)
def _rendered(
    config: Config, listener: Listener, addresses: frozenset[tuple[str, str]], itself: str, down_after: int, peers: Peers
) -> tuple[Fragment, ...]:
    """From one check of a follower to the next, few listeners change."""
    return tuple(fragments_of(config, listener, dict(addresses), itself, down_after, peers))


def _own_ports(config: Config, listeners: Iterable[Fragment], own: str, peers: Peers, problems: list[str]) -> Iterator[Fragment]:
    """Prometheus' page and the relay, where they are wanted and no listener has their ports."""
    wanted = [Fragment(METRICS, render_metrics(config), config.metrics_port)] if config.metrics_port else []
    wanted += [relay_fragment(config, own, peers)] if peers else []
    owners = {fragment.port: fragment.key for fragment in reversed(tuple(listeners))}
    for rival in wanted:
        if rival.port in owners:
            problems.append(f"{rival.key}_port={rival.port} is the port of {owners[rival.port]}; choose another")
        else:
            owners[rival.port] = rival.key
            yield rival


def _at(config: Config, cluster: Cluster, listener: Listener) -> Config | None:
    """Return the keywords with the addresses that the listener has on this node. None when it has none: ``discover`` reports that."""
    if not listener.bind:
        return config
    try:
        return replace(config, bind=binds_of(listener, cluster.node(cluster.local), cluster.resolved))
    except ConfigError:
        return None


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the steps from one check of HAProxy to what is wanted."""
    desired = _at_distance(actual, desired)
    theirs = others(actual, desired)
    if theirs:
        return refusal(theirs, desired)
    if desired.running is False:
        return _end(actual, desired)
    if desired.revives is not None and not (desired.revives and actual.died):
        return ()
    usable, _ = judge(actual, desired)
    strange = of_strangers(actual)
    if strange:
        refused = (Step("resolve", "paths", strange),) if desired.takes else ()
        return (*refused, *(_moves(actual, usable) if actual.running else ()))
    text = candidate(actual, desired, usable)
    steps: list[Step] = list(claim(actual, desired))
    if actual.text != text:
        why = f"the config on disk differs from the labels ({changes(actual.text or '', text)})"
        steps.append(Step("write", "config", why, payload=text, context=desired.source))
    if desired.revives:
        why = "HAProxy has died, and OpenSVC runs this service here"
        steps.append(Step("start again", "haproxy", why, payload=_placements(usable), context=desired.groups))
    elif not actual.running or actual.died:
        if desired.running:
            why = "OpenSVC starts HAProxy on this node"
            steps.append(Step("start", "haproxy", why, payload=_placements(usable), context=desired.groups))
    elif actual.digest != loaded_digest(text):
        why = "the running HAProxy has not loaded the config on disk"
        steps.append(Step("reload", "haproxy", why, payload=_placements(usable), patience=OLD_WORKER_SECONDS))
    elif actual.moved:
        why = "HAProxy does not have the address of " + ", ".join(f"{name} ({now})" for name, now in actual.moved.items())
        steps.append(Step("reload", "haproxy", why, payload=_placements(usable), context=actual.moved))
    else:
        steps.extend(_moves(actual, usable))
    return tuple(steps)


def _end(actual: Actual, desired: Desired) -> Plan:
    stop = (Step("stop", "haproxy", "OpenSVC stops HAProxy on this node"),) if actual.running else ()
    # A START that HAProxy refused has left a mark and no config.
    marked = bool(desired.service) and desired.service in actual.owners.values()
    gone = desired.gone and ((actual.text is not None and is_config(actual.text)) or marked)
    return (*stop, *((Step("remove", "config", "OpenSVC unprovisions HAProxy on this node"),) if gone else ()))


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for paths that another service owns, with the way out."""
    refuse_unresolved("haproxy", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return everything that was dropped, lowered or kept against the labels, and every listener that refuses its clients.

    Where another service owns the paths, only that: the listeners are not ours.
    """
    desired = _at_distance(actual, desired)
    theirs = others(actual, desired)
    if theirs:
        return (sentence(theirs, desired.service),)
    usable, dropped = judge(actual, desired)
    strange = tuple(filter(None, (of_strangers(actual),)))
    kept = ("no service is labelled; the last good listeners stay (allow_empty=true removes them)",) if keeps_last(actual, desired) else ()
    master_socket_error = (actual.master_socket_error,) if actual.running and actual.master_socket_error else ()
    unknown = tuple(f"HAProxy could not resolve {name}; check the node label osvc_ha_address, and DNS" for name in actual.unresolved)
    return (
        strange
        + desired.problems
        + dropped
        + kept
        + lowered(actual, desired)
        + master_socket_error
        + unknown
        + tuple(_closed(actual, usable))
    )


def measures(actual: Actual, desired: Desired) -> Measures:
    """Report, for each listener, whether it refuses clients and why."""
    desired = _at_distance(actual, desired)
    usable = {fragment.key: fragment for fragment in judge(actual, desired)[0] if _is_listener(fragment)}
    served = {key.rpartition(":")[0] for key in usable}
    reasons = dict.fromkeys((key for key in (*desired.wrong, *desired.barred) if key not in served), "labels")
    reasons.update((fragment.key, "config") for fragment in desired.fragments if _is_listener(fragment))
    for key, fragment in usable.items():
        placed = {server[:2] for server in fragment.servers if server.admin == "ready"}
        loaded = placed & actual.servers.keys()
        reasons[key] = "" if loaded - actual.down else "check" if loaded else "config" if placed else "placement"
    return tuple(Measure("listener_closed", bool(why), {"listener": key, "reason": why}) for key, why in reasons.items())


def _is_listener(fragment: Fragment) -> bool:
    return bool(fragment.port and fragment.servers) and fragment.key != RELAY


def _closed(actual: Actual, usable: Iterable[Fragment]) -> Iterator[str]:
    for fragment in filter(_is_listener, usable):
        loaded = [server for server in fragment.servers if server.admin == "ready" and server[:2] in actual.servers]
        placed = [server for server in loaded if not server.backend.startswith(VIA)]
        relays = [server.name for server in loaded if server not in placed and server[:2] not in actual.down]
        if not placed or any(server[:2] not in actual.down for server in placed):
            continue
        if relays:
            yield f"{fragment.key}: clients go through {relays[0]}, because this node does not reach the leader's node; check that link"
        elif through := tried_through(fragment, actual):
            yield f"{fragment.key}: clients are sent to {through}, because this node reaches no server; check the links to the other nodes"
        else:
            hint = f"; is {fragment.auth} right?" if fragment.auth else ""
            names = tuple(dict.fromkeys(server.name for server in placed))
            yield f"{fragment.key}: clients are refused: {', '.join(names)} {'fail' if len(names) > 1 else 'fails'} the check{hint}"


def _placements(usable: Iterable[Fragment]) -> str:
    """Return a line `backend server admin` for each server that is not ready: what placement adds to the state file."""
    servers = (server for fragment in usable for server in fragment.servers)
    return "".join(f"{server.backend} {server.name} {server.admin}\n" for server in servers if server.admin != "ready")


def _moves(actual: Actual, usable: Iterable[Fragment]) -> Iterator[Step]:
    for fragment in usable:
        for server in fragment.servers:
            have = actual.servers.get(server[:2])
            if have != server.admin and have is not None:
                why = f"{fragment.key}: {server.name} is {have} in HAProxy and should be {server.admin}"
                yield Step("set", f"{server.backend}/{server.name}", why, (("state", server.admin),))
