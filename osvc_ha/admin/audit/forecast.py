"""What becomes of each service when one node fails. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from osvc_ha.admin.install.settings import LEAST_VOTES, is_guarded, spell_quorum
from osvc_ha.cluster.agent_words import spelled
from osvc_ha.cluster.bindings import beside, bindings_of
from osvc_ha.cluster.imported import PROJECT
from osvc_ha.cluster.labels import discover
from osvc_ha.cluster.networks import Member, find_network, list_needs, list_tables
from osvc_ha.cluster.site_names import follow_addresses, read_names, spell_remedy
from osvc_ha.cluster.types import Cluster, Object, filled

from .knowledge import Knowledge, find_node_in, map_hosts_to_nodes
from .profiles import GROUPS, Names, is_silence_off

GOES_ON = "goes on"
MOVES = "moves"
STOPS = "stops"
LOSES = "loses data"
DOWN = "is down"
# From the mildest.
OUTCOMES = (DOWN, GOES_ON, MOVES, STOPS, LOSES)
START_SECONDS = 8
# Before a start, agent 3 asks each other node for a flag by ssh, and waits so long for a dead one.
FLAG_SECONDS = 10
TO_VOLUME = "replicate the data: docs/folders.md"
COPY_MIDDLEWARE = "copy the middleware into its own labels"


class Effect(NamedTuple):
    """Says what a fault does to a service. nodes: where it runs afterwards. seconds: how long clients wait. remedy: a command."""

    outcome: str
    nodes: Names = ()
    seconds: int = 0
    cause: str = ""
    remedy: str = ""

    @property
    def serves(self) -> bool:
        """The service has an instance afterwards."""
        return bool(self.nodes)

    @property
    def harms(self) -> bool:
        """The fault is a single point of failure."""
        return self.outcome in (STOPS, LOSES)

    def __str__(self) -> str:
        if not self.seconds or self.harms:
            return self.outcome
        if self.outcome == GOES_ON:
            return f"{self.outcome}, waits {self.seconds} s"
        return f"{self.outcome}, {self.seconds} s"


def _make_stop(cause: str, remedy: str) -> Effect:
    return Effect(STOPS, cause=cause, remedy=remedy)


def _map_members(cluster: Cluster) -> dict[str, list[Member]]:
    """Map each service to its containers in its project's network."""
    found: dict[str, list[Member]] = {path: [] for path in cluster.objects}
    for network, table in list_tables(cluster).items():
        for member in table.members.values():
            found.setdefault(beside(network, member.service), []).append(member)
    return found


class Forecast:
    """Predicts the loss of a node, on top of the nodes that are down now. planned: the node is drained, and not cut off."""

    def __init__(self, cluster: Cluster, known: Knowledge, planned: bool = False) -> None:
        self.cluster = cluster
        self.known = known
        self._planned = planned
        self.discovery = discover(cluster)
        self.bindings = {path: bindings_of(service) for path, service in cluster.objects.items()}
        self.members = _map_members(cluster)
        self.listening = {listener.path for listener in self.discovery.listeners}
        self.ingresses = self._list_services_with("haproxy")
        self._traefiks = self._list_services_with("traefik")
        self._alive = frozenset(cluster.alive())
        self._hosts = map_hosts_to_nodes(cluster)
        self._mounts = tuple(f"{mount.rstrip('/')}/" for profile in known.profiles.values() for mount in profile.mounts)
        self.definers = {name: path for path, profile in known.profiles.items() for name in profile.defines}
        self._named = {name: path for path, profile in known.profiles.items() for name in profile.names}
        self.running = {path: tuple(node for node in service.placed() if node in self._alive) for path, service in cluster.objects.items()}
        self._effects: dict[tuple[str, str | None], Effect] = {}

    def _list_services_with(self, system: str) -> Names:
        return tuple(path for path, profile in self.known.profiles.items() if system in profile.systems)

    def spell_set(self, path: str, *values: str) -> str:
        """Return the command that sets keywords of a service."""
        return spelled(self.cluster.agent, "service_set", *values, path=path)

    def spell_spread(self, path: str) -> str:
        """Return the commands that put a service on all nodes.

        The agents start no instance that is not provisioned. That order starts the first node's, so a failover service keeps its own first.
        """
        own_first = " ".join(dict.fromkeys((*self.running[path], *self.cluster.nodes)))
        nodes = "{clusternodes}" if self.cluster.objects[path].topology == "flex" else own_first
        return f"{self.spell_set(path, f'nodes={nodes}')} && om {path} provision"

    def is_imported(self, path: str) -> bool:
        """Does an import from Compose write the service's config?"""
        return path in self.cluster.objects and PROJECT in self.cluster.objects[path].env

    def spell_set_or_edit(self, path: str, value: str, change: str) -> str:
        """Return the command that sets a keyword. An imported service needs the change in its project instead."""
        return self.spell_edit(path, change) if self.is_imported(path) else self.spell_set(path, value)

    def spell_edit(self, path: str, change: str) -> str:
        """Return the command that opens a service's config, with the change to make there. The next import would undo such a change."""
        if self.is_imported(path):
            return f"osvc-ha update {path.partition('/')[0]} --yes  # after this change of the project: {change}"
        return f"{spelled(self.cluster.agent, 'edit', path=path)}  # {change}"

    def is_local(self, folder: str) -> bool:
        """Is a folder outside of every volume?"""
        return not f"{folder}/".startswith(self._mounts)

    def _find_group_system(self, path: str) -> str | None:
        """Return the system of a service whose members elect a leader; None for any other service."""
        return next((system for system in self.known.profiles[path].systems if system in GROUPS), None)

    def _list_bound_stores(self, path: str) -> Names:
        """Return the stores of a service's bindings. A network has none, because it serves its other members without a store."""
        if "network" in self.known.profiles[path].systems:
            return ()
        bindings, _ = self.bindings[path]
        return tuple(binding.store for binding in bindings)

    def list_stores(self, path: str) -> Names:
        """Return the stores that an application reaches through its node's ingress."""
        needs = list_needs(self.cluster.objects[path])
        groups = (other for other in needs if other in self.known.profiles and self._find_group_system(other))
        return (*self._list_bound_stores(path), *groups)

    def list_site_names(self, path: str) -> Names:
        """Return the names of a project by which visitors reach this service: by a route, or else by its published ports."""
        network = self.cluster.objects.get(find_network(self.cluster.objects[path]))
        names = read_names(network) if network else ()
        has_ports = any(member.ports for member in self.members[path])
        return tuple(name for name in names if name in self.known.profiles[path].names or (has_ports and name not in self._named))

    def _list_lacking(self, path: str, node: str) -> Names:
        """Return what keeps a service from starting on a node. An engine fetches an image that a registry has."""
        lacks = self.known.lacks.get(node, ())
        return tuple(need for need in self.known.profiles[path].needs if need in lacks and (" image " not in need or self.is_built(need)))

    def is_built(self, need: str) -> bool:
        """Is this an image that no registry has, by its name or by a node that has it?"""
        return " image localhost/" in need or any(f"origin {need}" in lacks for lacks in self.known.lacks.values())

    def effect(self, path: str, lost: str | None) -> Effect:
        """Return what becomes of a service, and of its clients. lost: None for the state of now."""
        if (path, lost) not in self._effects:
            # Services may depend on each other in a circle.
            self._effects[path, lost] = Effect(GOES_ON, self.running.get(path, ()))
            self._effects[path, lost] = self._predict_effect(path, lost)
        return self._effects[path, lost]

    def _predict_effect(self, path: str, lost: str | None) -> Effect:
        if not self.running.get(path) or self._serves_nobody(path):
            return Effect(DOWN)
        if lost and not self.effect(path, None).serves:
            return Effect(DOWN)
        service = self.cluster.objects[path]
        own = self._predict_quorum_loss(lost) or self._predict_instances(service, lost)
        if not own.serves:
            return own
        for other in self._predict_dependencies(path, own.nodes, lost):
            if not other.serves:
                return other
            worse = other if other.harms else own
            own = worse._replace(nodes=own.nodes, seconds=max(own.seconds, other.seconds))
        return own

    def _serves_nobody(self, path: str) -> bool:
        asked = {node for node in self._alive if not self.cluster.node(node).frozen}
        return path in self.known.down or (path in self.known.refusing and asked <= {*self.known.refusing[path]})

    def _predict_quorum_loss(self, lost: str | None) -> Effect | None:
        """Return the stop of all services if the other nodes lose their quorum; None if they keep it."""
        left = len(self._alive) - 1 + self.known.arbitrators
        votes = len(self.cluster.nodes) + self.known.arbitrators
        if self.cluster.quorum_enabled and lost in self._alive and 2 * left <= votes:
            return _make_stop(
                f"only {left} of the cluster's {votes} votes are left, so the other nodes give up their services", "osvc-ha doctor"
            )
        return None

    def _predict_instances(self, service: Object, lost: str | None) -> Effect:
        """Return what becomes of a service's own instances, whatever it depends on."""
        path = service.path
        running = self.running[service.path]
        if lost is None or lost not in running:
            return Effect(GOES_ON, running)
        left = tuple(node for node in running if node != lost)
        if len(service.scope) == 1:
            profile = self.known.profiles[path]
            # More nodes alone would turn an outage into a loss.
            has_data = profile.stores or any(map(self.is_local, profile.folders))
            if self.is_imported(path):
                return _make_stop(f"its only node is {lost}", "osvc-ha import compose  # says what keeps it there")
            remedy = self.spell_edit(path, f"before you add nodes, {TO_VOLUME}") if has_data else self.spell_spread(path)
            return _make_stop(f"its only node is {lost}", remedy)
        system = self._find_group_system(path)
        if system:
            return self._predict_election(service, system, left, lost)
        return Effect(GOES_ON, left) if left else self._predict_failover(service, lost)

    def _predict_election(self, service: Object, system: str, left: Names, lost: str) -> Effect:
        path = service.path
        profile = self.known.profiles[service.path]
        size = len(service.scope)
        # An unknown leader may be on any node.
        leader = self.known.leaders.get(path, lost)
        ready = [node for node in left if service.instances[node].avail == "up" and not service.instances[node].leaving]
        alone = system == "patroni" or (system == "redis" and size == 2 and leader != lost)
        least = 1 if alone else size // 2 + 1
        if len(ready) < least:
            remedy = self.spell_spread(path) if size < 3 else f"osvc-ha status {path}"
            return _make_stop(f"only {len(ready)} of its {size} members would be ready, which is too few", remedy)
        for etcd in profile.etcd:
            theirs = self._predict_need(etcd, lost)
            if not theirs.serves:
                return theirs
        if leader != lost:
            return Effect(GOES_ON, left)
        # A snapshot's profile may lack the trait. Without synchronous commits, `auto` means off.
        off_in_env = "node_silence" in service.env and is_silence_off(system, service.env["node_silence"])
        with_silence, without_silence = GROUPS[system]
        seconds = without_silence if profile.no_silence or profile.asynchronous or off_in_env else with_silence
        if profile.asynchronous and not self._planned:
            remedy = self.spell_set(path, "env.synchronous=true")
            return Effect(LOSES, left, seconds, "its leader confirms commits before a replica has them", remedy)
        return Effect(MOVES, left, seconds)

    def _predict_failover(self, service: Object, lost: str) -> Effect:
        path = service.path
        profile = self.known.profiles[service.path]
        if service.orchestrate != "ha":
            cause = f"with orchestrate={service.orchestrate or 'no'}, OpenSVC starts it nowhere else"
            return _make_stop(cause, self.spell_set(path, "orchestrate=ha"))
        standbys = self.cluster.standbys(path)
        if not standbys:
            frozen = any(instance.frozen for instance in service.instances.values())
            remedy = spelled(self.cluster.agent, "thaw", path=path) if frozen else f"osvc-ha status {path}"
            return _make_stop("each other node is down, frozen, busy, not provisioned, or has failed to start it", remedy)
        heir = next((node for node in standbys if not self._list_lacking(path, node)), None)
        if heir is None:
            need = self._list_lacking(path, standbys[0])[0]
            return _make_stop(f"{standbys[0]} lacks the {need}", spell_supply(need, lost, standbys[0], self.cluster))
        for parent in profile.parents:
            if not self._is_parent_up(parent, heir, lost):
                others = " ".join(other for other in profile.parents if other != parent)
                return _make_stop(
                    f"OpenSVC waits for its parent {parent}, which is not `up` then", self.spell_set(path, f"parents={others}")
                )
        seconds = self.known.takeover + START_SECONDS
        if profile.flags and self.cluster.agent == "3" and not self._planned:
            seconds += FLAG_SECONDS
        if profile.stores and not profile.folders:
            return Effect(LOSES, (heir,), seconds, f"{profile.stores[0]} starts empty on another node", "osvc-ha create --help")
        folders = [folder for folder in profile.folders if self.is_local(folder)]
        if folders:
            remedy = f"{self.spell_set(path, f'nodes={lost}')}  # or {TO_VOLUME}"
            return Effect(LOSES, (heir,), seconds, f"it starts on another node without its data in {', '.join(folders)}", remedy)
        if not self._planned and {*standbys} <= {*self.known.behind.get(path, ())}:
            return Effect(LOSES, (heir,), seconds, "no other node has a current copy of its folder", f"osvc-ha status {path}")
        return Effect(MOVES, (heir,), seconds)

    def _is_parent_up(self, parent: str, heir: str, lost: str) -> bool:
        """Would the agents see a parent as `up`? ``name@node`` asks about one instance.

        A flex service with fewer instances than flex_min is `warn`.
        """
        path, _, node = parent.partition("@")
        left = self._alive - {lost}
        # The agents forget a service whose nodes are all lost, and do not wait for a parent that they do not know.
        if path not in self.cluster.objects or not (node or left & set(self.cluster.objects[path].scope)):
            return True
        service = self.cluster.objects[path]
        nodes = self.effect(path, lost).nodes
        if node:
            return node.replace("{nodename}", heir) in nodes
        if service.topology != "flex":
            return bool(nodes)
        least = filled(service.config.get("DEFAULT", {}).get("flex_min", "1"), service)
        return len(nodes) >= (int(least) if least.isdecimal() else len(service.scope))

    def _predict_dependencies(self, path: str, nodes: Names, lost: str | None) -> Iterator[Effect]:
        """Yield the effects of what a service depends on. nodes: where it runs after the fault."""
        profile = self.known.profiles[path]
        needed = [*self._list_bound_stores(path), *list_needs(self.cluster.objects[path])]
        has_stores = bool(self.list_stores(path))
        for name in profile.uses:
            other = self.definers.get(name)
            if other is not None and not set(nodes) & set(self.effect(other, lost).nodes):
                yield _make_stop(f"its middleware {name} exists only on the node of {other}", self.spell_edit(path, COPY_MIDDLEWARE))
        for host in profile.calls:
            if lost and lost in (self._hosts.get(host), find_node_in(host, self.cluster)):
                remedy = f"{self.spell_set(path, 'env.osvc.bind.NAME=STORE')}  # and connect to NAME"
                if self.is_imported(path):
                    remedy = self.spell_edit(path, "connect to a name that no single node has")
                yield _make_stop(f"it connects to {host}, which is one node", remedy)
            if host in self._named:
                needed.append(self._named[host])
        for name in self.list_site_names(path):
            if lost and follow_addresses(self.known.resolved.get(name, ()), self.cluster).single == lost:
                yield _make_stop(f"its name {name} leads only to {lost}", spell_remedy(name, self.cluster))
        if lost and any(member.host == lost for member in self.members[path]):
            remedy = "osvc-ha import compose --movable CONTAINER --yes  # once every node has those programs"
            yield _make_stop(f"it calls programs of {lost} by host-gateway", remedy)
        for other in needed:
            yield self._predict_need(other, lost)
        if lost and profile.names and all(find_node_in(name, self.cluster) == lost for name in profile.names):
            yield _make_stop(f"its only name, {profile.names[0]}, points to one node", self.spell_edit(path, "add a name without a node"))
        # A binding leads through the HAProxy of the application's own node, and only that node's Traefik reaches a container.
        if has_stores or path in self.listening:
            yield from self._predict_proxies(path, self.ingresses, nodes if has_stores else None, lost)
        if profile.names:
            has_container = any(" image " in need for need in profile.needs)
            yield from self._predict_proxies(path, self._traefiks, nodes if has_container else None, lost)

    def _predict_proxies(self, path: str, proxies: Names, needed_on: Names | None, lost: str | None) -> Iterator[Effect]:
        """Yield a stop if none of a service's proxies is left. needed_on: one of these nodes has to run it; None for any."""
        if not proxies or path in proxies:
            return
        nodes = (node for proxy in proxies for node in self.effect(proxy, lost).nodes)
        if not any(needed_on is None or node in needed_on for node in nodes):
            yield _make_stop(f"{proxies[0]} does not run where it is needed", self.spell_spread(proxies[0]))

    def _predict_need(self, other: str, lost: str | None) -> Effect:
        """Return what the fate of another service means for one that needs it."""
        theirs = self.effect(other, lost)
        cause = f"it needs {other}, which {theirs.outcome}"
        remedy = theirs.remedy or f"osvc-ha status {other}"
        return theirs._replace(cause=cause) if theirs.serves else _make_stop(cause, remedy)

    def predict_broken_link(self, path: str) -> Effect:
        """Return the worst that one broken link between two living nodes does to a service."""
        now = self.effect(path, None)
        service = self.cluster.objects[path]
        if not now.serves:
            return Effect(DOWN)
        split = self._predict_quorum_loss(self.cluster.local)
        if split and len(self._alive) == 2:
            return split
        uses_ingress = path in self.listening or bool(self.list_stores(path))
        for ingress in self.ingresses:
            if uses_ingress and self.known.profiles[ingress].no_relay and len(self._alive) > 2:
                return _make_stop(
                    "a node that does not reach the serving node refuses its clients", self.spell_set(ingress, "env.relay_port=1216")
                )
        if self.may_run_twice(service) and any(map(self.is_local, self.known.profiles[path].folders)):
            return Effect(LOSES, now.nodes, 0, "a second copy may start, and write to its own node's folders", self.spell_guard())
        return now

    def may_run_twice(self, service: Object) -> bool:
        """Would a node that misses the service's node start it again? The guard prevents that while a third node hears both."""
        is_prevented = is_guarded(self.cluster) and (len(self._alive) > 2 or not self.known.arbitrators)
        can_move = service.topology != "flex" and service.orchestrate == "ha" and len(service.scope) > 1
        return can_move and not is_prevented and not self.known.relay

    def spell_guard(self) -> str:
        """Return what lets the guard prevent a second start."""
        if len(self.cluster.nodes) < LEAST_VOTES:
            return "add a third node: docs/start.md"
        return "osvc-ha doctor" if self.cluster.quorum_enabled else spell_quorum(self.cluster.agent)


def spell_supply(need: str, source: str, node: str, cluster: Cluster) -> str:
    """Return the command that gives a node one of ``Profile.needs``. A node need not let its own root in by ssh."""
    first, _, rest = need.partition(" ")
    kind, _, name = rest.partition(" ")
    # ssh does not find the key of agent 3 by itself.
    ssh = "ssh -i ~/.ssh/opensvc" if cluster.agent == "3" else "ssh"
    at_source = "" if source == cluster.local else f"{ssh} {source} "
    at_node = "" if node == cluster.local else f"{ssh} {node} "
    if first == "file":
        command = f"{at_source}tar -cP {rest} | {at_node}tar -xP"
    elif kind == "network":
        command = f"{at_node}{first} network create {name}"
    else:
        command = f"{at_source}{first} save {name} | {at_node}{first} load"
    return f"{command}  # on {cluster.local}"
