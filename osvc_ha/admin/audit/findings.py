"""The report of an audit: every effect, and each weakness with its cause and its remedy. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from osvc_ha.admin.doctor.checks.cluster import SLOW_TAKEOVER
from osvc_ha.admin.operations.folders import TO_MIRROR
from osvc_ha.cluster import projects
from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.backup_verdict import schedule_of
from osvc_ha.cluster.bindings import forbidden
from osvc_ha.cluster.imported import OFF_SITE, PROJECT
from osvc_ha.cluster.needed_ports import clashes
from osvc_ha.cluster.neighbours import read_guests
from osvc_ha.cluster.networks import TCP, list_needs
from osvc_ha.cluster.schedules import add_all_weeks
from osvc_ha.cluster.site_names import follow_addresses, read_names, spell_remedy
from osvc_ha.cluster.types import Cluster

from .forecast import COPY_MIDDLEWARE, DOWN, OUTCOMES, Effect, Forecast, spell_supply
from .memory import find_shortages
from .profiles import Names

# The cause, and the remedy.
Risk = tuple[str, str]

LINK = "a link"
# A weakness that one fault alone does not turn into an outage; and what the audit could not check.
RISK = "risk"
UNCHECKED = "unchecked"
MOST_NAMED = 5
LAST_SECONDS = "so a power cut loses its last seconds"
TO_DRBD = "use a mirror, if that is too much: docs/folders.md"
TOGETHER = "keep the database in the folder's snapshots, if that matters more than its last seconds: docs/folders.md"
# Trait of a Profile -> the cause, and the edit to make. {0} is the trait's entry.
TRAITS = {
    "stores": ("{0} is a store in one container", "replace {0} by `osvc-ha create` and a binding"),
    "engine_restarts": (
        "{0} has --restart, so the engine starts a second copy on a node that returns",
        "remove --restart from {0}.run_args",
    ),
    "no_network": ("{0} gets no network, because the agents know only --net and netns", "write --net NAME in {0}.run_args"),
    "kept": ("{0} is started again as it was, so changed keywords have no effect", "set rm=true in {0}"),
    "floating": ("the image of {0} has no fixed tag, so the nodes may run different versions", "give the image a fixed tag"),
    "unwatched": ("nothing acts on the health check of {0}", "add the resource app#1application of the template app.conf"),
    "socket": (
        "{0} mounts the engine's socket, and sees only the containers of its own node",
        "run it on every node, or without the socket",
    ),
    "unreadable": ("the run_args of {0} cannot be split into words, so they are not checked", "close the quote in {0}.run_args"),
    "guards": ("{0} reads the client's address, so other nodes serve it only by whole TLS connections", "use a plain ipallowlist"),
    "copies": ("{0} is replicated by copies, " + LAST_SECONDS, TO_DRBD),
    "snapshots": ("{0} is replicated by snapshots, " + LAST_SECONDS, TO_DRBD),
}
# Trait -> the keyword that makes its edit.
KEYWORDS = {"kept": "{0}.rm=true", "floating": "{0}.image=IMAGE:TAG"}
NEW_DNS = "osvc-ha create dns NAMESPACE/svc/dns --env domain=DOMAIN --env zone=ZONE --env token_file=FILE --yes  # docs/start.md, DNS"
NIGHTLY = "02:00-04:00"
# The parts of a cause in which services differ that have the same weakness.
PARTICULAR = (
    (re.compile(r"\b(container|app|fs|disk)#[\w-]+"), lambda found: "a container" if found[1] == "container" else "a resource"),
    (re.compile(r"\bthe (docker|podman) image \S+"), lambda found: "an image"),
)


class Finding(NamedTuple):
    """Names one weakness. outcome: one of OUTCOMES, RISK or UNCHECKED. services: none for the cluster. faults: nodes, or LINK."""

    outcome: str
    services: Names
    faults: Names
    cause: str
    remedy: str

    @property
    def sentence(self) -> str:
        """Who suffers, from which fault, and why."""
        who = ", ".join(self.services[:MOST_NAMED]) or "the cluster"
        if len(self.services) > MOST_NAMED:
            who += f" and {len(self.services) - MOST_NAMED} more"
        fault = f" without {' or '.join(self.faults)}" if self.faults else ""
        return f"{who}{fault}: {self.cause}"


class Report(NamedTuple):
    """Holds the result. running: service -> its nodes now. effects: service -> fault -> effect."""

    faults: Names
    running: Mapping[str, Names]
    effects: Mapping[str, Mapping[str, Effect]]
    findings: tuple[Finding, ...]

    @property
    def harmed(self) -> list[str]:
        """The services with a single point of failure."""
        return [path for path, row in self.effects.items() if any(effect.harms for effect in row.values())]

    @property
    def down(self) -> list[str]:
        """The services that do not serve every client now."""
        return sorted({path for finding in self.findings if finding.outcome == DOWN for path in finding.services})

    @property
    def summary(self) -> str:
        """The verdict in one line. It leaves out no kind of finding."""
        fault = "when one node or one link fails" if LINK in self.faults else f"without {self.faults[0]}"
        lagging = {path for finding in self.findings if finding.cause.endswith(LAST_SECONDS) for path in finding.services}
        lagging -= set(self.harmed)
        if self.down:
            verdict = f"{len(self.down)} of {len(self.effects)} services do not serve every client now"
            if self.harmed:
                verdict += f", and {len(self.harmed)} would stop or lose data {fault}"
        elif lagging and not self.harmed:
            verdict = f"none of {len(self.effects)} services would stop {fault}"
        else:
            verdict = f"{len(self.harmed) or 'none'} of {len(self.effects)} services would stop or lose data {fault}"
        parts = [verdict]
        if lagging:
            parts.append(f"a power cut loses the last seconds of {len(lagging)}{' more' if self.harmed else ''}")
        if any(finding.outcome == RISK and not finding.cause.endswith(LAST_SECONDS) for finding in self.findings):
            parts.append("risks remain")
        if any(finding.outcome == UNCHECKED for finding in self.findings):
            parts.append("not everything was checked")
        return "; ".join(parts)

    def document(self) -> dict[str, Any]:
        """Return what `--format json` prints."""
        services = {
            path: {fault: {"outcome": effect.outcome, "seconds": effect.seconds} for fault, effect in row.items()}
            for path, row in self.effects.items()
        }
        findings = [finding._asdict() for finding in self.findings]
        return {"services": services, "harmed": self.harmed, "down": self.down, "findings": findings}


def make_report(forecast: Forecast, without: str | None = None) -> Report:
    """Audit the loss of each living node and of a link; or only that of one node."""
    cluster = forecast.cluster
    faults = (without,) if without else (*cluster.alive(), LINK)
    paths = [path for path in sorted(cluster.objects) if "/svc/" in path]
    effects = {path: {fault: _predict_effect(forecast, path, fault) for fault in faults} for path in paths}
    harms = [
        Finding(effect.outcome, (path,), (fault,), effect.cause, effect.remedy)
        for path, row in effects.items()
        for fault, effect in row.items()
        if effect.harms
    ]
    found = [finding for path in paths for finding in _find_present_outage(forecast, path, without)]
    found += sorted(harms, key=lambda finding: -OUTCOMES.index(finding.outcome))
    if not without:
        named = {(finding.services[0], finding.cause) for finding in found}
        for path in paths:
            for cause, remedy in _find_service_risks(forecast, path):
                if (path, cause) not in named:
                    found.append(Finding(RISK, (path,), (), cause, remedy))
        found += _find_cluster_risks(forecast)
    found += _find_memory_risks(forecast, faults)
    return Report(faults, forecast.running, effects, (*_merge_findings(found), *_list_unchecked(forecast, without)))


def _predict_effect(forecast: Forecast, path: str, fault: str) -> Effect:
    return forecast.predict_broken_link(path) if fault == LINK else forecast.effect(path, fault)


def _find_memory_risks(forecast: Forecast, faults: Names) -> Iterator[Finding]:
    for short in find_shortages(forecast.cluster, forecast.known.memory):
        if short.lost in faults:
            cause = f"their containers use {short.needed} MB now, and {short.heir} has {short.available} MB available"
            remedy = f"give {short.heir} more memory, or name another node before it in `nodes` of some of these services"
            yield Finding(RISK, short.services, (short.lost,), cause, remedy)


def _find_present_outage(forecast: Forecast, path: str, without: str | None) -> Iterator[Finding]:
    """Yield a finding for a service that does not serve every client now. A node that refuses clients may be stopped all the same."""
    now = forecast.effect(path, None)
    refusing = [node for node in forecast.known.refusing.get(path, ()) if node != without]
    status = f"osvc-ha status {path}"
    if not now.serves:
        cause = f"already now, {now.cause}" if now.cause else "it does not serve now"
        yield Finding(DOWN, (path,), (), cause, now.remedy or status)
    elif refusing:
        yield Finding(DOWN, (path,), (), f"its clients are refused at {', '.join(refusing)}", status)


def condense_findings(findings: Sequence[Finding]) -> Iterator[Finding]:
    """Yield one finding for those that differ only in their services, for people."""
    alike: dict[tuple[str, Names, str], list[Finding]] = {}
    for finding in findings:
        cause = finding.cause
        for pattern, general in PARTICULAR:
            cause = pattern.sub(general, cause)
        alike.setdefault((finding.outcome, finding.faults, cause), []).append(finding)
    for (_, _, cause), (first, *others) in alike.items():
        if not others:
            yield first
            continue
        services = tuple(dict.fromkeys(path for finding in (first, *others) for path in finding.services))
        cause = first.cause if all(other.cause == first.cause for other in others) else cause
        yield first._replace(services=services, cause=cause, remedy=_join_remedies([first, *others]))


def _join_remedies(findings: Sequence[Finding]) -> str:
    paths = ["".join(finding.services).removeprefix("root/") for finding in findings]
    remedies = {re.sub(rf"(?<!\S)(root/)?{re.escape(path)}(?!\S)", "$service", one.remedy) for path, one in zip(paths, findings)}
    if len(remedies) > 1 or not all(paths):
        return f"{findings[0].remedy}  # `--format json` has the remedies for the others"
    command, mark, remark = remedies.pop().partition("  # ")
    if "$service" not in command:
        return findings[0].remedy
    return f"for service in {' '.join(dict.fromkeys(paths))}; do {command}; done{mark}{remark}"


def _merge_findings(findings: list[Finding]) -> Iterator[Finding]:
    """Yield one finding for those with the same outcome, cause and remedy."""
    same: dict[tuple[str, str, str], list[Finding]] = {}
    for finding in findings:
        same.setdefault((finding.outcome, finding.cause, finding.remedy), []).append(finding)
    for group in same.values():
        services = (path for finding in group for path in finding.services)
        faults = (fault for finding in group for fault in finding.faults)
        yield group[0]._replace(services=tuple(dict.fromkeys(services)), faults=tuple(dict.fromkeys(faults)))


def _find_service_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    """Yield the weaknesses of a service that one fault alone does not turn into an outage."""
    known = forecast.known
    profile = known.profiles[path]
    now = forecast.effect(path, None)
    if now.cause and now.serves:
        yield f"already now, {now.cause}", now.remedy
    yield from _find_trait_risks(forecast, path)
    # Redis mostly has caches and queues, and is asynchronous itself.
    databases = [store for store in forecast.list_stores(path) if "redis" not in known.profiles.get(store, profile).systems]
    databases += (other for other in list_needs(forecast.cluster.objects[path]) if other in known.profiles and known.profiles[other].stores)
    if databases and (profile.copies or profile.snapshots):
        cause = f"its files follow seconds behind {databases[0]}, so after a power cut a row there may name a file that is missing"
        yield cause, _advise_on_delay(forecast, path, TOGETHER)
    if "application" in profile.systems:
        forwarded = {port.outer for member in forecast.members[path] for port in member.ports if port.protocol == TCP}
        for listener in forecast.discovery.listeners:
            if listener.path == path and listener.port not in forwarded and listener.bind and all(map(is_loopback, listener.bind)):
                cause = "it publishes a port on loopback, so the proxy in front of it has to run on every node"
                yield cause, "osvc-ha labels  # shows the ports; install that proxy on each node"
    yield from _find_guest_risks(forecast, path)
    yield from _find_backup_risks(forecast, path)
    for name in profile.uses:
        where = "a file of Traefik, which each node needs" if "@" in name else forecast.definers.get(name, "no service")
        yield f"its middleware {name} is defined by {where}", forecast.spell_edit(path, COPY_MIDDLEWARE)
    yield from _find_variable_risks(forecast, path)
    yield from _find_binding_risks(forecast, path)
    for warning in known.warnings.get(path, ()):
        yield warning, f"osvc-ha restart {path} --yes"
    yield from _find_supply_risks(forecast, path)


def _find_guest_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    """Nobody knows who calls whom there."""
    cluster = forecast.cluster
    networks = {network for member in forecast.members[path] for network in member.networks}
    project = cluster.objects[path].env.get(PROJECT)
    for node in cluster.alive():
        guests = [one for one in read_guests(cluster.nodes[node].labels) if one.network in networks and one.project != project]
        if guests:
            names = ", ".join(sorted({guest.names[0] for guest in guests}))
            yield f"it shares a network with {names} on {node}, which plain Docker runs", f"osvc-ha import compose  # there, on {node}"


def _find_backup_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    cluster = forecast.cluster
    profile = forecast.known.profiles[path]
    nightly = f"env.backup_schedule={add_all_weeks(NIGHTLY) if cluster.agent == '3' else NIGHTLY}"
    if profile.no_backups and not _is_saved_with_project(path, cluster):
        yield "it has no scheduled backup", forecast.spell_set(path, nightly)
    if profile.no_repository:
        # `osvc-ha restart` would refuse until each follower has taken the keyword.
        apply = f"osvc-ha patroni apply-settings --service {path} --yes"
        remedy = f"{forecast.spell_set(path, 'env.pgbackrest_config=FILE', nightly)} && {apply}"
        yield "it can take no backup, because pgBackRest has no repository", f"{remedy}  # FILE: docs/systems/patroni.md, Backups"
    for folder in filter(forecast.is_local, profile.local_backups):
        yield f"each backup exists only in {folder} of the node that took it", forecast.spell_set(path, "env.backup_command=PROGRAM")


def _find_binding_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    cluster = forecast.cluster
    bindings, mistakes = forecast.bindings[path]
    refusals = (refusal for binding in bindings if binding.store in cluster.objects for refusal in forbidden(binding, cluster))
    for mistake in (*mistakes, *refusals):
        yield mistake, forecast.spell_edit(path, "correct the binding")
    is_watched = not {"application", "network"}.isdisjoint(forecast.known.profiles[path].systems)
    if bindings and not is_watched and forecast.known.whole:
        yield "nothing acts on its bindings", forecast.spell_edit(path, TRAITS["unwatched"][1])


def _find_supply_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    """Yield the files, networks and images that a node lacks, and the images that a new node could not get."""
    known = forecast.known
    needs = known.profiles[path].needs
    examined = [node for node in forecast.cluster.objects[path].scope if node in known.lacks]
    for need in needs:
        lacking = [node for node in examined if need in known.lacks[node]]
        source = next((node for node in examined if node not in lacking), "NODE")
        for node in lacking:
            yield f"{node} lacks the {need}", spell_supply(need, source, node, forecast.cluster)
    if forecast.is_imported(path):
        # A new node gets a project's images from the others.
        return
    for need in filter(forecast.is_built, needs):
        yield f"the {need} is only built, so a new node cannot fetch it", forecast.spell_edit(path, "name an image from a registry")


def _find_trait_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    profile = forecast.known.profiles[path]
    if {*forecast.running[path]} >= {*forecast.cluster.alive()}:
        # Each node's engine has an instance of its own.
        profile = profile._replace(socket=())
    if (profile.snapshots or profile.mirror) and profile.folders and not any(map(forecast.is_local, profile.folders)):
        profile = profile._replace(stores=())
    for trait, (cause, change) in TRAITS.items():
        for entry in getattr(profile, trait):
            if trait in KEYWORDS:
                yield cause.format(entry), forecast.spell_set_or_edit(path, KEYWORDS[trait].format(entry), change.format(entry))
            elif change == TO_DRBD:
                yield cause.format(entry), _advise_on_delay(forecast, path, change)
            else:
                yield cause.format(entry), forecast.spell_edit(path, change.format(entry))


def _advise_on_delay(forecast: Forecast, path: str, change: str) -> str:
    """A project's folders change their way by an option, and not in its Compose file."""
    if forecast.is_imported(path):
        return f"{TO_MIRROR}  # in the directory of {path.partition('/')[0]}, if that is too much"
    return forecast.spell_edit(path, change)


def _find_variable_risks(forecast: Forecast, path: str) -> Iterator[Risk]:
    """Yield the objects and keys that a service's variables come from, and that are missing. A start writes those of the bindings."""
    known = forecast.known
    agent = forecast.cluster.agent
    if known.objects is None:
        return
    profile = known.profiles[path]
    for name in sorted({*profile.objects} - {binding.sec for binding in forecast.bindings[path][0]}):
        keys = [key for owner, _, key in (entry.partition(" ") for entry in profile.keys) if owner == name]
        if name not in known.objects:
            commands = [f"om {name} create", *(_spell_new_key(agent, name, key) for key in keys)]
            yield f"{name} does not exist, so the service starts without those variables", " && ".join(commands)
        for key in keys:
            if f"{name} {key}" in known.lacking_keys:
                yield f"{name} has no key {key}, so the service starts without that variable", _spell_new_key(agent, name, key)


def _spell_new_key(agent: str, name: str, key: str) -> str:
    return spelled(agent, "add_key", "KEY" if "*" in key else key, "--from", "FILE", path=name)


def _can_save_project(project: str, cluster: Cluster) -> bool:
    """Can a project's backup take all its stores? A store from the nodes' packages has backups of its own."""
    return all(cluster.objects[path].env.get("image") for path in projects.list_stores(project, cluster))


def _is_saved_with_project(path: str, cluster: Cluster) -> bool:
    project = projects.read_namespace(path)
    return path in projects.list_stores(project, cluster) and _can_save_project(project, cluster)


def _find_project_risks(cluster: Cluster) -> Iterator[Finding]:
    for project in projects.list_projects(cluster):
        if not _can_save_project(project, cluster):
            continue
        scheduler = cluster.objects.get(projects.locate_scheduler(project))
        if not scheduler or not schedule_of(scheduler):
            yield Finding(RISK, (), (), f"the project {project} has no scheduled backup", f"osvc-ha backup {project} --schedule nightly")
        elif scheduler.env.get(OFF_SITE) != "true":
            remedy = f"osvc-ha backup {project} --repository URL  # docs/second-day.md, Backups"
            yield Finding(RISK, (), (), f"the backups of {project} are only on the nodes, and are lost with them", remedy)


def _find_cluster_risks(forecast: Forecast) -> Iterator[Finding]:
    cluster = forecast.cluster
    known = forecast.known
    yield from _find_project_risks(cluster)
    for problem in (*forecast.discovery.problems, *clashes(cluster, forecast.discovery.listeners)):
        yield Finding(
            RISK, (problem.path,), (), problem.message, forecast.spell_edit(problem.path, "correct the label or the published port")
        )
    if any(map(forecast.may_run_twice, cluster.objects.values())):
        yield Finding(
            RISK, (), (LINK,), "a node that misses another one may start its failover services a second time", forecast.spell_guard()
        )
    if not cluster.quorum_enabled and len(cluster.nodes) > 2:
        yield Finding(RISK, (), (), "a node that is cut off keeps its services running", forecast.spell_guard())
    systems = {system for profile in known.profiles.values() for system in profile.systems}
    is_slow = known.takeover > SLOW_TAKEOVER.get(cluster.agent, SLOW_TAKEOVER["3"])
    if is_slow and not known.arbitrators and "application" in systems:
        yield Finding(RISK, (), (), f"the agents wait {known.takeover} s before they move an application", "osvc-ha doctor --fix --yes")
    has_names = any(profile.names or read_names(cluster.objects[path]) for path, profile in known.profiles.items())
    if has_names and "dns" not in systems:
        yield Finding(UNCHECKED, (), (), "no service takes a lost node out of DNS, so a name may point to it", NEW_DNS)


def _list_unchecked_names(forecast: Forecast) -> Iterator[Finding]:
    cluster = forecast.cluster
    for name, addresses in forecast.known.resolved.items():
        strange = follow_addresses(addresses, cluster).strange
        if not addresses:
            yield Finding(UNCHECKED, (), (), f"{cluster.local} finds no address for {name} in DNS", spell_remedy(name, cluster))
        elif strange:
            label = spelled(cluster.agent, "node_set", "labels.osvc_ha_public_address=ADDRESS")
            cause = f"{name} leads to {', '.join(strange)}, which is a proxy or one node"
            yield Finding(UNCHECKED, (), (), cause, f"{label}  # on each node, unless it is a proxy")


def _list_unchecked(forecast: Forecast, without: str | None) -> Iterator[Finding]:
    cluster = forecast.cluster
    known = forecast.known
    unread = tuple(path for path, service in cluster.objects.items() if not service.config and cluster.local not in service.scope)
    if not known.whole:
        yield Finding(UNCHECKED, (), (), "this snapshot has only a part of each config", "osvc-ha snapshot  # with this version, on a node")
    elif unread:
        yield Finding(UNCHECKED, unread, (), f"{cluster.local} has not got the config", "osvc-ha doctor")
    yield from () if without else _list_unchecked_names(forecast)
    needing = {node for path, profile in known.profiles.items() if profile.needs for node in cluster.objects[path].scope}
    unexamined = [node for node in cluster.alive() if node in needing and node not in known.lacks and node != without]
    if unexamined:
        cause = f"the files, networks and images of {', '.join(unexamined)} were not examined"
        yield Finding(UNCHECKED, (), (), cause, "osvc-ha audit  # on a node that reaches them by ssh")
