"""Runs a one-off container beside a service's own, as `docker compose run --rm` does.

The service's stop removes its mark of a start, and then its one-off containers, before its folder leaves. A one-off container is made
first, and started only if that mark is still there. So none runs on a folder that is not active.
"""

from __future__ import annotations

import fcntl
import secrets
import select
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import NamedTuple

from osvc_ha.admin.operations.folders import data_of
from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.orders import Orders
from osvc_ha.agents.service_login import Sec
from osvc_ha.cluster.containers import name_container
from osvc_ha.cluster.conventions import FENCED_FILE, STARTED_FILE
from osvc_ha.cluster.fencing import STORAGE_GROUPS
from osvc_ha.cluster.networks import Joined, derive_mac, find_network, list_joined, read_table
from osvc_ha.cluster.one_offs import Creation, Wishes, spell_one_off
from osvc_ha.cluster.our_resources import is_of, read_config
from osvc_ha.cluster.projects import read_namespace
from osvc_ha.cluster.types import Cluster, Object
from osvc_ha.host import Host
from osvc_ha.machine.engine.errors import EngineError
from osvc_ha.machine.interruption import SIGNALS
from osvc_ha.machine.joining import adjust_container, write_hosts_file
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.machine.one_offs import FOLDER, locate_one_off
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, UnsafePlan
from osvc_ha.planner.reconcile import reconcile
from osvc_ha.planner.records import Format
from osvc_ha.planner.registry import load_system
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.terminal.service import evaluate_snapshot
from osvc_ha.project.containers import Container, find_store_system, list_containers, list_nodes
from osvc_ha.project.selection import Named

# A process of its own removes the container if ours is killed.
GUARD = ("sh", "-c", 'read -r done || exec "$@"', "osvc-ha")
EVERY = 0.2
# ssh does not notice a client whose node has lost power. The restart of an agent takes less than the second of these.
CALLER_EVERY = 10.0
CALLER_SECONDS = 60.0
REQUEST_SECONDS = 300.0
OUTPUTS = (1, 2)


class Request(NamedTuple):
    """Describes a run. container: its name in the engine. caller: the node with the person's command."""

    service: str
    container: str
    wishes: Wishes
    caller: str


REQUEST_FORMAT = Format(Request, 1)


def choose_container(named: Named, cluster: Cluster) -> Container:
    """Return the container after which a one-off container is made. ConfigError for a service without one."""
    service = cluster.object(named.service)
    if find_store_system(service):
        raise ConfigError(f"{service.path}: is a store, and its data belongs to its running server; use `osvc-ha exec {service.path}`")
    containers = [one for one in list_containers(service) if named.container in ("", one.name)]
    if not containers or not any(is_of("application", keys) for keys in service.config.values()):
        raise ConfigError(f"{service.path}: is no application in containers; use `osvc-ha exec {service.path}`")
    return containers[-1]


def choose_node(service: Object, cluster: Cluster, asked: str) -> str:
    """Return the node for a one-off container: one that runs the service. A stopped service without a folder may have it on any."""
    nodes = list_nodes(service, cluster)
    if not nodes and _has_storage(service):
        raise UnsafePlan(f"{service.path} does not run, so no node has its folder active; run `osvc-ha start {service.path} --yes` first")
    nodes = nodes or [node for node in service.scope if cluster.node(node).alive]
    if not nodes:
        raise UnsafePlan(f"{service.path} runs only on {', '.join(service.scope)}, which is down; see `osvc-ha status`")
    if asked and asked not in nodes:
        raise ConfigError(f"--node {asked}: {service.path} does not run there; name one of {', '.join(nodes)}")
    return asked or (cluster.local if cluster.local in nodes else nodes[0])


def _has_storage(service: Object) -> bool:
    return any(rid.partition("#")[0] in STORAGE_GROUPS for rid in service.config)


@answerable
def leave_request(host: Host, request: Request) -> str:
    """Keep a request in this node's memory, and return its ticket. A command line would show its variables, and stdin is the person's."""
    folder = FOLDER / "requests"
    for name in host.names(folder):
        with suppress(OSError):
            if host.now() - (folder / name).stat().st_mtime > REQUEST_SECONDS:
                host.remove(folder / name)
    ticket = secrets.token_hex(8)
    host.replace(folder / ticket, REQUEST_FORMAT.dump(request), 0o600)
    return ticket


def take_request(ticket: str, host: Host) -> Request:
    """Return a request that was left here, once."""
    file = FOLDER / "requests" / ticket
    text = host.read(file) if ticket.isalnum() else None
    if text is None:
        raise ConfigError(f"--ticket {ticket}: this node has no such request; leave that option out")
    host.remove(file)
    return REQUEST_FORMAT.load(text, file)


class OneOff:
    """Works on one container of this node."""

    def __init__(self, request: Request, orders: Orders) -> None:
        self._request = request
        self._orders = orders
        self._host = orders.host
        self._cluster = orders.read()
        self._service = self._cluster.object(request.service)
        self._model = choose_container(Named(request.service, request.container), self._cluster)
        self._config = read_config(load_system("application"), self._service)
        self._engine = open_engine(self._model.engine, self._host, orders.seconds)
        self._name = f"{self._model.name}-run-{secrets.token_hex(3)}"
        self._file = locate_one_off(self._service.path, self._name)
        self._joined = next((one for one in list_joined(self._service, self._cluster.local) if one.name == self._model.name), None)
        self._signals: list[int] = []

    def run(self) -> int:
        """Run the container on our standard streams, remove it, and return its exit code."""
        creation = self._describe_container()
        was_started = self._is_started()
        if not was_started:
            self._prepare_stopped()
        refuse_leaving_mounts(self._service, data_of(self._service.path))
        with self._noting_signals(), ExitStack() as later:
            later.callback(self._host.remove, self._file)
            self._host.replace(self._file, "", 0o644)
            locks = []
            if self._joined:
                lock, address = later.enter_context(self._holding_address(self._joined))
                locks.append(lock)
                creation.options.extend(address)
            later.enter_context(self._removing_container(locks))
            try:
                self._engine.create_container(self._name, [*creation.options, *creation.command], creation.variables)
            except EngineError as error:
                raise ApplyError(f"{self._model.name}: no one-off container can be made: {error.words.splitlines()[0]}") from error
            if was_started and not self._is_started():
                raise UnsafePlan(f"{self._service.path} has stopped on {self._cluster.local} meanwhile; repeat this command")
            code = 128 + self._signals[0] if self._signals else self._attend_container()
        # A program that is told to stop may end with 0, although its work is not done.
        if was_started and not self._is_started():
            raise ApplyError(f"{self._service.path} has stopped on {self._cluster.local} during the command; check its work, or repeat it")
        return code

    def _is_started(self) -> bool:
        if self._config.file(FENCED_FILE).exists():
            raise UnsafePlan(f"{self._cluster.local} has lost its majority or its agent, so nothing is started; see `osvc-ha status`")
        return bool(self._config.file(STARTED_FILE).exists())

    def _prepare_stopped(self) -> None:
        """Make the files and the network that a start would make. The service's own addresses stay where they are."""
        if _has_storage(self._service):
            raise UnsafePlan(f"{self._service.path} is not up on {self._cluster.local}, so its folder may be old; see `osvc-ha status`")
        reconcile(load_system("application"), self._config, self._cluster, Verb.PROVISION, self._host)
        if network := find_network(self._service):
            system = load_system("network")
            reconcile(system, read_config(system, self._cluster.object(network)), self._cluster, Verb.PROVISION, self._host)

    def _describe_container(self) -> Creation:
        keys = dict(evaluate_snapshot(self._cluster)(self._service.path, self._model.rid))
        if keys.get("netns") in self._service.config:
            keys["netns"] = f"container:{name_container(self._service, keys['netns'])}"
        for mount in keys.get("volume_mounts", "").split():
            if not mount.startswith("/"):
                raise ConfigError(f"{self._model.name}: only the agent finds its mount {mount}; use `osvc-ha exec {self._service.path}`")
        replaced = {self._joined.hosts: str(self._file)} if self._joined else {}
        return spell_one_off(keys, replaced, self._read_secrets(keys), self._request.wishes)

    def _read_secrets(self, keys: Mapping[str, str]) -> dict[str, str]:
        found = {}
        for entry in keys.get("secrets_environment", "").split():
            name, _, source = entry.partition("=")
            owner, _, key = source.partition("/")
            if not key or "*" in entry:
                raise ConfigError(f"{self._model.name}: only the agent reads its secrets {entry}; write each as NAME=OBJECT/KEY")
            found[name] = Sec(f"{read_namespace(self._service.path)}/sec/{owner}", self._host).read(key)
        return found

    @contextmanager
    def _holding_address(self, joined: Joined) -> Iterator[tuple[int, list[str]]]:
        """Write the hosts file, and yield the descriptor that locks a free address, with the options for that address."""
        node = self._cluster.local
        table = read_table(self._cluster.object(find_network(self._service))).with_nodes(self._cluster)
        write_hosts_file(joined._replace(hosts=str(self._file)), find_network(self._service), self._cluster, self._host)
        member = table.find_member(joined, node)
        addresses = table.list_one_off_addresses(member, node) if member else []
        for address in addresses:
            file = FOLDER / "addresses" / address
            file.parent.mkdir(exist_ok=True)
            with file.open("a+", encoding="utf-8") as lock:
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    continue
                # The last container is still there if its guard was killed too.
                if last := file.read_text():
                    self._engine.discard_container(last)
                file.write_text(self._name)
                yield lock.fileno(), [f"--ip={address}", f"--mac-address={derive_mac(address)}"]
                file.write_text("")
                return
        raise UnsafePlan(f"{node} has {len(addresses)} addresses for one-off containers like {joined.name}, and none is free; end one")

    @contextmanager
    def _removing_container(self, locks: Sequence[int]) -> Iterator[None]:
        """locks: the guard keeps them for as long as the container exists."""
        argv = [*GUARD, *self._engine.spell_removal(self._name)]
        quiet = subprocess.DEVNULL
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, start_new_session=True, pass_fds=locks) as guard:
            try:
                yield
            finally:
                self._engine.discard_container(self._name)
                guard.communicate(b"\n")

    @contextmanager
    def _noting_signals(self) -> Iterator[None]:
        """One that is ignored, as under nohup, stays ignored."""
        heeded = (number for number in SIGNALS if signal.getsignal(number) != signal.SIG_IGN)
        before = {number: signal.signal(number, lambda caught, _: self._signals.append(caught)) for number in heeded}
        try:
            yield
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)

    def _attend_container(self) -> int:
        """Wait for the container's end, and end it when nobody else waits."""
        with subprocess.Popen(self._engine.spell_attached_start(self._name), env=dict(self._host.environ)) as client:
            try:
                self._await_end(client)
            finally:
                if client.poll() is None:
                    with suppress(HaError):
                        self._engine.stop_containers(self._name)
                    # The client restores the terminal if it ends by itself.
                    if not self._host.wait(lambda: client.poll() is not None, 2.0):
                        client.kill()
        if self._signals:
            return 128 + self._signals[0]
        return client.returncode if client.returncode >= 0 else 128 - client.returncode

    def _await_end(self, client: subprocess.Popen[bytes]) -> None:
        # Without a terminal, the end of ssh sends no signal. But then nobody reads our output any more.
        readers = select.poll()
        for descriptor in OUTPUTS:
            readers.register(descriptor, 0)
        is_adjusted = self._joined is None
        heard_at = self._host.monotonic()
        asked_at = heard_at
        while client.poll() is None and not self._signals and not readers.poll(1000 * EVERY):
            is_adjusted = is_adjusted or self._adjust_network()
            if self._host.monotonic() - asked_at >= CALLER_EVERY:
                asked_at = self._host.monotonic()
                if not self._is_caller_lost():
                    heard_at = asked_at
                elif asked_at - heard_at >= CALLER_SECONDS:
                    return

    def _adjust_network(self) -> bool:
        """Give it the size of the packets that reach its peers. False: it does not run yet."""
        found = self._engine.find_container(self._name)
        if found is None or not found.is_running:
            return False
        # It may end at any moment.
        with suppress(ApplyError):
            adjust_container(found, str(self._file), "", self._host)
        return True

    def _is_caller_lost(self) -> bool:
        if self._request.caller == self._cluster.local:
            return False
        try:
            return self._request.caller not in self._orders.read().alive()
        except HaError:
            return False
