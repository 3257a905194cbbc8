"""Replaces the containers of a service on this node by those of its config. The instance is frozen, and its other resources stay up.

The agent starts each container that stays. So an update without a gap needs a twin: a second container of the new version, which serves
while the agent's own is replaced. The kernel diverts new connections between the two, whichever proxy or peer they come from.
"""

from __future__ import annotations

import hashlib
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from ipaddress import IPv4Network

from osvc_ha.agents.engines import open_engine_for_command
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.containers import VERSION_LABEL, is_current, is_on, names_of_resources
from osvc_ha.cluster.conventions import locate_hosts
from osvc_ha.cluster.networks import find_network, list_joined, read_table
from osvc_ha.cluster.one_shots import list_resting
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.overlap import spell_twin
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.machine.engine.client import Engine
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.engine.values import Address, ContainerDetails
from osvc_ha.machine.joining import adjust_container, write_hosts_file
from osvc_ha.machine.kept_logs import keep_log
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.terminal.service import evaluate_snapshot
from osvc_ha.project.containers import Container, list_containers
from osvc_ha.project.plan.pinning import read_label
from osvc_ha.project.plan.swaps import is_proxy

from .diverting import copy_translations, end_diversions, replace_diversions, spell_diversion
from .readiness import Expectation, await_ready, has_clients, list_ports, takes_connections

# Traefik ignores this sign in a name, and so takes both containers for servers of one service.
TWIN = "_"
# After the name of a member of a project's network: the member whose address its twin gets. No other member has a `_` in its name.
SPARE = "_next"
# Traefik applies a change of the containers after two seconds at most, and tells nobody.
NOTICE_SECONDS = 2.5
DRAIN_SECONDS = 3.0
PATIENCE = 120.0


class Swap:
    """Works on one service."""

    def __init__(self, path: str, orders: Orders) -> None:
        self._orders = orders
        self._host = orders.host
        self._cluster = orders.read()
        self._service = service = self._cluster.object(path)
        self._containers = list_containers(service)
        self._old = {container.name: self._inspect(container) for container in self._containers}
        self._own = [rid for rid, system in list_resources(service.config).items() if system == "application"]
        self._table = f"osvc_ha_{hashlib.sha256(path.encode()).hexdigest()[:8]}"

    def has_containers(self, ids: Sequence[str]) -> bool:
        """Does each of these containers still run here?"""
        return bool(ids) and {*ids} <= {old.id for old in self._old.values() if old and old.is_running}

    def has_version(self) -> bool:
        """Do the containers of the config run here already? One that may end need not."""
        running = {container: old for container in self._containers if (old := self._old[container.name]) and old.is_running}
        if not running or not all(container in running or self._expect(container).may_end for container in self._containers):
            return False
        return all(
            old.labels.get(VERSION_LABEL, "") == read_label(self._service.config[container.rid]) for container, old in running.items()
        )

    def await_containers(self) -> None:
        """Raise ApplyError unless the containers that are here become healthy."""
        for container in self._containers:
            await_ready(self._open_engine(container), container.name, self._expect(container), self._orders.seconds, keep_log)

    def prepare(self, has_twin: bool) -> None:
        """Make the files and the network of the config, and remove what a killed update has left. A container that runs keeps its files."""
        if has_twin and (network := find_network(self._service)):
            self._await_spare(network)
        triggers = (self._evaluate(container).get("blocking_pre_start") for container in self._containers)
        if trigger := next(filter(None, triggers), ""):
            self._orders.run([word for word in shlex.split(trigger) if not word.startswith(("--healthy=", "--after="))])
        twins = [twin for twin in map(self._name_twin, self._containers) if self._inspect(twin)]
        if twins:
            self._divert(())
            self._remove(twins)

    def _await_spare(self, network: str) -> None:
        def is_known() -> bool:
            self._cluster = self._orders.read()
            return self._service.name + SPARE in read_table(self._cluster.object(network)).members

        if not self._host.wait(is_known, self._orders.seconds, 0.2):
            raise ApplyError(f"the agent has not loaded the new config of {network}; repeat this command")

    def replace_in_place(self, is_tried: bool = False) -> None:
        """Stop the old containers, and have the agent start the new ones. ApplyError unless they become healthy.

        is_tried: a twin of this version runs well.
        """
        expected = {container: self._expect(container)._replace(is_tried=is_tried) for container in self._containers}
        self._remove(self._containers)
        rids = ",".join((*(container.rid for container in self._containers), *self._own))
        self._orders.act(self._service.path, "start_instance", "", "--rid", rids)
        self._await_started(expected)

    def restart_in_place(self) -> None:
        """Do the same, but keep each container that runs the present version, and so its files. A scheduled job only ends."""
        expected = {container: self._expect(container) for container in self._containers}
        kept = [container for container in self._containers if self._may_keep(container)]
        if not kept:
            return self.replace_in_place()
        for container in reversed(self._containers):
            if container in kept:
                self._open_engine(container).stop_containers(container.name)
            else:
                self._remove([container])
        for container in self._containers:
            if container not in kept:
                self._orders.act(self._service.path, "start_instance", "", "--rid", container.rid)
                continue
            if trigger := self._evaluate(container).get("blocking_pre_start"):
                self._orders.run(shlex.split(trigger))
            self._open_engine(container).start_containers(container.name)
        self._orders.act(self._service.path, "start_instance", "", "--rid", ",".join((kept[-1].rid, *self._own)))
        return self._await_started(expected)

    def _may_keep(self, container: Container) -> bool:
        old = self._old[container.name]
        if old is None or not old.is_running or container.rid in list_resting(self._service):
            return False
        return is_current(self._service, container.rid, old.labels)

    def _await_started(self, expected: Mapping[Container, Expectation]) -> None:
        # The watcher would do this at its next check.
        joined = {one.name: one.hosts for one in list_joined(self._service, self._cluster.local)}
        for container in (container for container in self._containers if container.name in joined):
            self._join_network(container, joined[container.name])
        for container in self._containers:
            await_ready(self._open_engine(container), container.name, expected[container], self._orders.seconds, keep_log)

    def replace_beside(self) -> None:
        """Do the same while a twin serves. The old container is not touched unless the twin becomes healthy."""
        (container,) = self._containers
        old = self._old[container.name]
        twin = self._name_twin(container)
        # Two workers would do each task twice, and nobody waits for one.
        if not old or not old.is_running or not takes_connections(old, self._host):
            return self.replace_in_place()
        spare, options = self._choose_address(container, old)
        published = [(port.outer, port.inner) for port in old.wanted_ports if port.protocol == "tcp"]
        with self._diverting(spare):
            # Traefik sends to a container without a health check at once.
            self._divert([spell_diversion(spare, _read_address(old).ip)])
            with self._running_twin(container, twin, options, published):
                self._await_traefik(old)
                at_node = "ip daddr != 127.0.0.0/8 fib daddr type local"
                ports = (f"{at_node} tcp dport {outer} dnat ip to {spare}:{inner}" for outer, inner in published)
                self._divert(
                    [spell_diversion(_read_address(old).ip, spare), *ports], *copy_translations(_read_address(old).ip, spare, self._host)
                )
                self._drain(container)
                self.replace_in_place(is_tried=True)
                self._divert([spell_diversion(spare, _read_address(self._inspect(container)).ip)])
                self._await_traefik(old)
                self._drain(twin)
        return None

    def _name_twin(self, container: Container) -> Container:
        """Return a container's twin, with a name that no container of any service has."""
        taken = names_of_resources(self._cluster)
        name = container.name + TWIN
        while name in taken:
            name += TWIN
        return container._replace(name=name)

    def _open_engine(self, container: Container) -> Engine:
        return open_engine_for_command(container.engine, self._host, self._orders.seconds)

    def _inspect(self, container: Container) -> ContainerDetails | None:
        return self._open_engine(container).find_container(container.name)

    def _evaluate(self, container: Container) -> Mapping[str, str]:
        return evaluate_snapshot(self._cluster)(self._service.path, container.rid)

    def _expect(self, container: Container) -> Expectation:
        keys = self._service.config[container.rid]
        may_end = is_on(self._service, keys, "optional") or not is_on(self._service, keys, "detach", True)
        # A container that shares another one's network sees that one's ports.
        expected = Expectation(bool(list_ports(self._old[container.name], self._host)) and not keys.get("netns"), may_end, PATIENCE)
        if self._own:
            config = read_config(load_system("application"), self._service)
            page = config.health.partition("http:")[2] if container == self._containers[0] else ""
            return expected._replace(patience=config.start_period, probe=(config.health_port, page))
        return expected

    def _remove(self, containers: Sequence[Container]) -> None:
        for container in (container for container in reversed(containers) if self._inspect(container)):
            engine = self._open_engine(container)
            engine.stop_containers(container.name)
            # Nothing would show or remove the log of a twin.
            if container in self._containers:
                keep_log(self._inspect(container))
            with suppress(EngineError):
                engine.remove_container(container.name, force=True)

    def _drain(self, container: Container) -> None:
        described = self._inspect(container)
        self._host.wait(lambda: not has_clients(described, self._host), DRAIN_SECONDS, 0.1)

    def _choose_address(self, container: Container, old: ContainerDetails) -> tuple[str, list[str]]:
        """Return the twin's address, and its options for that."""
        if not (network := find_network(self._service)):
            # The engine gives addresses from the beginning.
            spare = str(IPv4Network(str(_read_address(old)), strict=False)[-128])
            return spare, [f"--ip={spare}"]
        table = read_table(self._cluster.object(network)).with_nodes(self._cluster)
        node = self._cluster.local
        member = table.members[self._service.name + SPARE]
        spare = table.find_address(member, node)
        for joined in list_joined(self._service, node):
            of_twin = joined._replace(hosts=joined.hosts + TWIN, options={**joined.options, "--ip": [spare]})
            write_hosts_file(of_twin, network, self._cluster, self._host)
        return spare, [f"--ip={spare}", f"--mac-address={table.find_mac(member)}"]

    @contextmanager
    def _running_twin(self, container: Container, twin: Container, own: list[str], published: list[tuple[int, int]]) -> Iterator[None]:
        keys = self._evaluate(container)
        hosts = locate_hosts(self._service.path, container.name)
        options, command = spell_twin(keys, {hosts: hosts + TWIN})
        secrets = self._read_secrets(keys.get("secrets_environment", ""))
        # Docker's firewall lets other machines reach only published ports.
        options += (*own, *(f"--publish=127.0.0.1::{inner}" for _, inner in published))
        engine = self._open_engine(twin)
        try:
            try:
                engine.run_detached(twin.name, [*options, *command], secrets)
            except EngineError as error:
                raise ApplyError(f"the new container does not start: {error.words.splitlines()[0]}") from error
            self._join_network(twin, hosts + TWIN)
            await_ready(engine, twin.name, self._expect(container), self._orders.seconds, lambda _: None)
            yield
        finally:
            self._remove([twin])
            self._await_traefik(self._old[container.name])

    def _await_traefik(self, old: ContainerDetails | None) -> None:
        """Wait until each Traefik that may serve a container has noticed a change."""
        has_labels = old is None or any(label.startswith("traefik.") for label in old.labels)
        if has_labels or any(is_proxy(service.config) for service in self._cluster.objects.values()):
            self._host.sleep(NOTICE_SECONDS)

    def _join_network(self, container: Container, hosts: str) -> None:
        if (network := find_network(self._service)) and (described := self._inspect(container)) and described.is_running:
            resolver = read_table(self._cluster.object(network)).resolver if self._cluster.agent == "3" else ""
            try:
                adjust_container(described, hosts, resolver, self._host)
            except ApplyError:
                if (now := self._inspect(container)) and now.is_running:
                    raise

    def _read_secrets(self, entries: str) -> dict[str, str]:
        found = {}
        for name, _, source in (entry.partition("=") for entry in entries.split()):
            owner, _, key = source.partition("/")
            found[name] = Sec(f"{read_namespace(self._service.path)}/sec/{owner}", self._host).read(key)
        return found

    @contextmanager
    def _diverting(self, spare: str) -> Iterator[None]:
        try:
            yield
        finally:
            end_diversions(self._table, spare, self._host)

    def _divert(self, rules: Sequence[str], *more: Sequence[str]) -> None:
        replace_diversions(self._table, self._host, rules, *more)


def _read_address(container: ContainerDetails | None) -> Address:
    if container is None or container.address is None:
        raise ApplyError("the container has ended during the update; repeat this command")
    return container.address
