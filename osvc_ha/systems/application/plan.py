"""Plans for an application. Pure.

Both agents start containers before apps, and stop them after. So PROVISION prepares all that a container needs, and a trigger of the
container runs it before each start. START adds the watcher. STOP ends only the watcher and the jobs that the agent leaves alone:
a stopping container still needs its stores.

A login that has been made never holds up a start. The store may be failing over with the same node as the application.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace

from osvc_ha.cluster.bindings import Access, access_of, bindings_of, others_of
from osvc_ha.cluster.containers import find_retried_containers, has_alias, lasting_containers
from osvc_ha.cluster.fencing import find_wrong_label
from osvc_ha.cluster.given_files import GivenFile, given_files_of
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.labels import list_listeners
from osvc_ha.cluster.networks import find_network, list_joined
from osvc_ha.cluster.node_ports import NODES_ONLY, list_member_ports, read_restriction
from osvc_ha.cluster.one_shots import list_resting, read_schedules
from osvc_ha.cluster.stores import identity_of, store_listeners
from osvc_ha.cluster.types import GOING, Cluster
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Facts, Plan, Step, Verb

from .config import BINDINGS, CLOSED, ENV, FENCED, HEALTH, HOSTS, LOADED, NONE, PROXY, WATCHED, Config
from .state import HEALTHY, STARTING, Actual, Desired, Leftover, rendering

CLOSE_SECONDS = 10.0


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Return the service's bindings and containers; none while no agent answers."""
    service = cluster.objects.get(config.path)
    if service is None:
        return Desired(verb, config)
    bindings, mistakes = bindings_of(service)
    discovered = list_listeners(cluster) if bindings or verb is Verb.PROVISION else ()
    listeners = store_listeners(discovered)
    accesses = {}
    for binding in bindings:
        try:
            accesses[binding.name] = access_of(binding, cluster, listeners)
        except ConfigError as error:
            mistakes += (str(error),)
        if not binding.password and config.engine == NONE:
            mistakes += (f"{binding.label}.password is false, and only containers take that; remove it, or set engine",)
    # A node that does not report may still run the application. But during a purge, agent 2.1 has deleted the other instances by now.
    purging = cluster.local in service.instances and service.instances[cluster.local].state.startswith(GOING)
    last = cluster.is_last(config.path) and all(
        cluster.node(node).alive and (purging or node in service.instances) for node in service.scope
    )
    dropped = tuple(name for name, access in accesses.items() if _is_dropped(access, cluster))
    containers = {} if config.engine == NONE else lasting_containers(service)
    types = ((rid, service.config[rid].get("type", config.engine)) for rid in containers)
    mistakes += tuple(f"{rid} has type={kind}, but engine={config.engine}; make them equal" for rid, kind in types if kind != config.engine)
    given, wrong = given_files_of(service)
    found = Desired(verb, config, bindings, accesses, mistakes + wrong, containers, last, dropped, identity_of(service), given)
    if config.engine != NONE:
        retried, ignored = find_retried_containers(service)
        found = replace(found, retried=retried, ignored=ignored + find_wrong_label(service), aliased=has_alias(service, service.name))
        found = replace(found, hosts=tuple(list_member_ports(accesses, cluster).values()), joins=find_network(service))
        resting = list_resting(service) if PROJECT in service.env else {}
        found = replace(found, resting=resting, scheduled={rid: resting[rid] for rid in read_schedules(service) if rid in resting})
        asked = {one.name: one.options.get("--dns", ()) for one in list_joined(service, cluster.local)}
        found = replace(found, resolvers={name: servers[0] if len(servers) == 1 else "" for name, servers in asked.items()})
    try:
        return replace(found, restriction=read_restriction(service, cluster, discovered))
    except ConfigError as error:
        return replace(found, wrong_ports=str(error))


def _is_dropped(access: Access, cluster: Cluster) -> bool:
    binding = access.binding
    return binding.drop_on_purge and access.owner == binding.path and not any(others_of(binding, access.store, cluster))


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return the next steps."""
    if desired.verb in (Verb.STOP, Verb.UNPROVISION):
        is_begun = actual.started or actual.job or FENCED in actual.files
        jobs = json.dumps(sorted({*desired.resting.values(), *_list_scheduled(actual)}))
        stop = (Step("stop", "watcher", "OpenSVC stops the application on this node", payload=jobs),) if is_begun else ()
        return (*stop, *(_remove(actual, desired) if desired.verb is Verb.UNPROVISION else ()))
    if FENCED in actual.files:
        why = "the containers are paused, because this node has lost its majority or its agent; that ends by itself when they are back"
        return (Step("resolve", "containers", why),)
    return _prepare(actual, desired) or tuple(_start(actual, desired) if desired.verb is Verb.START else ())


def _list_scheduled(actual: Actual) -> list[str]:
    """Return the jobs that the watcher starts. The config is unknown while no agent answers, and a new one may have dropped them."""
    try:
        return list(json.loads(actual.files.get(WATCHED, "{}")).get("scheduled", {}).values())
    except ValueError, AttributeError:
        return []


def _prepare(actual: Actual, desired: Desired) -> Plan:
    # After a mistake, a node goes on with the files that it has.
    if desired.mistakes and ENV not in actual.files:
        return tuple(Step("resolve", "bindings", mistake) for mistake in desired.mistakes)
    first = (*(() if desired.mistakes else _plan_logins(actual, desired)), *(() if desired.joins else _network(actual, desired.config)))
    return first or (*_files(actual, desired), *_close_ports(actual, desired), *_admit(actual, desired))


def _close_ports(actual: Actual, desired: Desired) -> Iterator[Step]:
    """Yield the firewall's step before a start. While the application runs, the ingress's follower keeps the rules right."""
    if actual.started and desired.verb is not Verb.PROVISION:
        return
    text = json.dumps([desired.restriction, actual.network.bridge if actual.network and not desired.joins else None])
    if desired.wrong_ports:
        if CLOSED not in actual.files and not actual.started:
            yield Step("resolve", "ports", desired.wrong_ports)
    elif desired.restriction and actual.files.get(CLOSED) != text:
        # A follower that has not yet seen a new service may remove its rules once.
        yield Step("close", "ports", f"only the nodes may reach those of {NODES_ONLY}", payload=text, patience=CLOSE_SECONDS)
    elif not desired.restriction and CLOSED in actual.files:
        yield Step("open", "ports", f"{NODES_ONLY} names no port any more")


def _admit(actual: Actual, desired: Desired) -> Iterator[Step]:
    if desired.hosts and actual.network and actual.admitted != actual.network.bridge:
        why = f"its drivers connect to the members of {' and '.join(store.path for store in desired.hosts)}"
        yield Step("admit", "network", why, payload=json.dumps([desired.hosts, actual.network.bridge]))


def _plan_logins(actual: Actual, desired: Desired) -> Iterator[Step]:
    for name, access in desired.with_login.items():
        binding = access.binding
        (login, published, refused, _) = actual.bound[name]
        if login.key != binding.key if login else any(published.values()):
            yield Step(
                "resolve", name, f"{binding.sec} was not made for {binding.label}, and stays as it is; give the binding another name"
            )
        elif login is None or login.granted != access.digest or refused:
            why = f"refuses the login: {refused}" if refused else f"has no login for {binding.label} as it is written"
            yield Step("grant", name, f"{access.store.path} {why}", context=desired)
        elif published != rendering.published(access, login, desired.config):
            yield Step("publish", name, f"{binding.sec} does not show the login", context=desired)


def _network(actual: Actual, config: Config) -> Iterator[Step]:
    if actual.network and not actual.network.ours:
        yield Step("resolve", "network", f"{config.engine} has a network {config.network} that osvc_ha did not make; remove or rename it")
    elif config.engine != NONE and not (actual.network and actual.network.attached):
        yield Step("connect", config.network, "the application's network is missing or incomplete")


def _files(actual: Actual, desired: Desired) -> Iterator[Step]:
    wanted = actual.files if desired.mistakes else rendering.files(actual, desired)
    gone = [name for name in actual.files.keys() - wanted.keys() if name.startswith(BINDINGS) or name == PROXY]
    changed = {**dict.fromkeys(gone), **{name: text for name, text in wanted.items() if actual.files.get(name) != text}}
    if actual.started and desired.verb is Verb.START and changed.keys() == {HOSTS} and HOSTS in actual.files:
        # A running container keeps its hosts file, so a difference there is no reason for a warning.
        changed = {}
    if changed or not actual.group:
        yield Step("write", desired.config.directory, "the application's files differ from its bindings", payload=json.dumps(changed))
    yield from () if desired.mistakes else _given(actual, desired, wanted)
    if PROXY in wanted and (not actual.proxy or actual.files.get(LOADED) != wanted[PROXY]):
        yield Step("load", "proxy", "the proxy for the stores' names " + ("has an older configuration" if actual.proxy else "does not run"))
    elif PROXY not in wanted and actual.proxy:
        yield Step("end", "proxy", "the application has no binding any more")


def _given(actual: Actual, desired: Desired, files: Mapping[str, str]) -> Iterator[Step]:
    for name, file in desired.given.items():
        if file.source and not actual.sources[name]:
            if name not in actual.installed:
                yield Step("resolve", name, _lacking(file))
        elif actual.installed.get(name) != (wanted := (rendering.given(actual.sources[name], files, actual, desired), file.rights)):
            yield Step("install", name, f"the file {name} differs from its label or its object", context=wanted)
    yield from (Step("install", name, f"the file {name} has no label any more") for name in actual.installed if name not in desired.given)


def _lacking(file: GivenFile) -> str:
    return f"{file.source} has no key {file.key}; add the key, or repeat the import"


def _start(actual: Actual, desired: Desired) -> Iterator[Step]:
    text = rendering.watched(desired)
    if (desired.containers or desired.retried) and (not actual.watcher or actual.files.get(WATCHED) != text):
        yield Step(
            "watch", "containers", "the watcher has older keywords" if actual.watcher else "the containers are not watched", payload=text
        )
    if not actual.started:
        yield Step("mark", "started", "OpenSVC starts the application on this node")
        # Once for each start, and after the containers: until then they may use the login.
        for left in actual.leftovers:
            if left.stores:
                yield Step("retire", left.binding.name, f"{left.binding.label} no longer names {_name_stores(left)}", context=left)


def _name_stores(left: Leftover) -> str:
    return " or ".join(store.path for store in left.stores)


def _remove(actual: Actual, desired: Desired) -> Iterator[Step]:
    # First, because a binding's sec object also has the record of its earlier stores.
    for left in actual.leftovers if desired.last else ():
        yield Step("forget", left.binding.name, "the service is unprovisioned; the data of its earlier binding stays", context=left)
    for binding in desired.bindings if desired.last else ():
        if (login := actual.bound[binding.name].login) and login.key == binding.key:
            data = f"is dropped, by {binding.label}.drop_on_purge" if binding.name in desired.dropped else "stays"
            yield Step("revoke", binding.name, f"the service is unprovisioned; its data in {binding.store} {data}", context=desired)
    if actual.proxy:
        yield Step("end", "proxy", "the service is unprovisioned")
    # The namespace outlives a network that was pruned.
    if actual.network.ours if actual.network else HOSTS in actual.files:
        yield Step("disconnect", desired.config.network, "the service is unprovisioned")
    if CLOSED in actual.files:
        yield Step("open", "ports", "the service is unprovisioned")
    if actual.files:
        yield Step("remove", desired.config.directory, "the service is unprovisioned")


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for a wrong binding, and over an object or a network of somebody else."""
    refuse_unresolved("application", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return the warnings. A store that is down is its own service's trouble, and no reason to restart the application."""
    found = [f"{mistake}; until then this node keeps the earlier bindings" for mistake in desired.mistakes]
    found += [
        f"{access.store.path} does not answer: {why}" for name, access in desired.accesses.items() if (why := actual.bound[name].silent)
    ]
    found += filter(None, (desired.wrong_ports, *desired.ignored))
    found += [_lacking(file) for name, file in desired.given.items() if file.source and not actual.sources[name]]
    if any(bound.login and bound.login.rotating for bound in actual.bound.values()):
        found.append(f"the old logins still work; `osvc-ha rotate-password {desired.config.path} --finish --yes` ends them")
    for left in actual.leftovers:
        if left.stores:
            remedy = "restart or move the application while that store runs"
            found.append(f"{left.binding.label} no longer names {_name_stores(left)}, where its login may still work; {remedy}")
    health = actual.files.get(HEALTH, HEALTHY)
    return (*found, *(() if health in (HEALTHY, STARTING) else (health,)))


def risks(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return why a running application fails its clients, or why a standby would refuse its start."""
    if not actual.started:
        return tuple(f"this standby would refuse the start: {step.why}" for step in plan(actual, desired) if step.do == "resolve")
    silent = ((access.store.path, actual.bound[name].silent) for name, access in desired.accesses.items())
    found = [f"{store} does not answer: {why}" for store, why in silent if why]
    health = actual.files.get(HEALTH, HEALTHY)
    # An optional container may end.
    if health not in (HEALTHY, STARTING) and health.partition(" ")[0] not in desired.retried:
        found.append(health)
    return tuple(found)


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return each binding's store and database, and the containers' health."""
    stores = ((name, f"{access.store.path} {access.database}".strip()) for name, access in desired.accesses.items())
    health = actual.files.get(HEALTH, "")
    return (*stores, *([("health", health)] if health in (HEALTHY, STARTING) else ())) if actual.started else ()
