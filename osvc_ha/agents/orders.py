"""Gives the agents orders about whole services, and waits for each result."""

from __future__ import annotations

import shlex
import tempfile
import threading
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from copy import copy
from functools import partial
from itertools import count

from osvc_ha.agents.config_files import config_file, superseding
from osvc_ha.agents.monitors import reports_in
from osvc_ha.agents.om_calls import attempt_om, is_taken, reason_of, run_om
from osvc_ha.agents.om_commands import BUSY_SECONDS, set_keywords
from osvc_ha.agents.om_on_nodes import attempt_om_on, run_om_on
from osvc_ha.agents.service_login import SETTLE_SECONDS, Sec
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.agents.sources.shared import SharedSource
from osvc_ha.cluster.agent_words import WORDS, list_creation_words, list_provision_words, spell_words, spelled
from osvc_ha.cluster.config_text import text_of
from osvc_ha.cluster.reasons import of_instances
from osvc_ha.cluster.stores import identity_of
from osvc_ha.cluster.types import Cluster, Instance, Object, Sections
from osvc_ha.host import Completed, Host
from osvc_ha.machine.node_files import hash_file
from osvc_ha.machine.parallel import of_each
from osvc_ha.machine.peers import OtherRelease, Peer, Unreached
from osvc_ha.planner.errors import ApplyError, NotConverged, UnsafePlan

EVERY = 0.5
AT_ONCE = 4
# For orders that mostly wait until the nodes have heard of each other.
WAITING_AT_ONCE = 12
# After its effect, an order lasts until each node has heard of that.
ENDING_SECONDS = 15.0
NUDGE_SECONDS = 4.0
RESTING = {"down", "stdby up", "stdby down", "n/a"}


def refuse_unready(cluster: Cluster, only_living: bool = False) -> None:
    """Raise UnsafePlan unless every node takes orders. only_living: those that are down catch up later."""
    for name in cluster.alive() if only_living else sorted(cluster.nodes):
        node = cluster.node(name)
        if node.alive and node.held:
            raise UnsafePlan(f"the guard holds {node.name}, so nothing was changed; that ends by itself, see `osvc-ha status`")
        if not node.alive or node.frozen:
            state = "frozen" if node.alive else "down"
            raise UnsafePlan(f"{node.name} is {state}, so nothing was changed; `osvc-ha status` has the remedy")


def would_provision_twice(service: Object) -> bool:
    """Would the order `provision` start a second copy? It starts the instance of the first node, wherever the service runs."""
    return service.topology != "flex" and service.placed() not in ((), service.scope[:1])


def _list_unprovisioned_standbys(service: Object) -> list[str]:
    """Return the nodes whose instance does not run, and is not provisioned or has failed to be."""
    standbys = (instance for instance in service.instances.values() if not instance.up)
    return sorted(instance.node for instance in standbys if not instance.provisioned or instance.state == "provision failed")


class Orders:
    """Runs `om` on this node. seconds: the time limit for each step. say: shows progress. given: the commands of ``act`` and ``give``."""

    def __init__(self, seconds: float, say: Callable[[str], None], host: Host) -> None:
        self._reader = SharedSource(Source(None, "", host), host)
        self._shown = ""
        self.read = self._reader.read
        self.seconds = seconds
        self.say = say
        self.host = host
        cluster = self._reader.source.read_joined()
        self.local = cluster.local
        self.agent = cluster.agent
        self.given: list[str] = []

    def for_each(self, order: Callable[[Orders, str], None], paths: Iterable[str], what: str = "working", at_once: int = AT_ONCE) -> None:
        """Give one order for several services, a few at a time. One failure does not hold up the others.

        what: for more than a few services, one line with this word and a count stands for all their steps.
        """
        todo = tuple(paths)
        ended = count(1)
        counting = threading.Lock()
        is_many = len(todo) > AT_ONCE

        def give(path: str) -> None:
            own = self.quietly()
            if not is_many:
                own.say = self.say
            order(own, path)
            if is_many:
                with counting:
                    done = next(ended)
                    self.say(f"{what}: {done} of {len(todo)} services" + ("\r" if done < len(todo) else ""))

        with ThreadPoolExecutor(at_once) as pool:
            given = [pool.submit(give, path) for path in todo]
        for result in given:
            result.result()

    def quietly(self) -> Orders:
        """Return orders that show no progress."""
        own = copy(self)
        own.given = []
        own.say = lambda line: None
        return own

    def patiently(self) -> Orders:
        """Return orders that no signal interrupts."""
        own = copy(self)
        own.host = Host()
        return own

    def reach(self, node: str, seconds: float | None = None) -> Peer:
        """Return a node that can be asked. seconds: in place of the time limit for each step."""
        return Peer(node, node == self.local, self.host, seconds or self.seconds)

    def attempt(self, argv: Sequence[str], seconds: float | None = None) -> Completed:
        """Run a program on this node. seconds: in place of the time limit for each step."""
        return self.host.run(argv, seconds or self.seconds)

    def run(self, argv: Sequence[str], seconds: float | None = None) -> str:
        """Return the output of a program of this node that has to succeed."""
        done = self.attempt(argv, seconds)
        if done.code:
            raise ApplyError(f"{shlex.join(argv)}: {reason_of(done)}")
        return done.out

    def _attempt_om(self, words: Sequence[str]) -> Completed:
        return attempt_om(words, self.host, self.seconds)

    def _shield_from_signals(self) -> Orders:
        """Return orders for a command that no interruption may cut short. One that has come already is raised here."""
        self.host.sleep(0)
        return self.patiently()

    def _refresh_status(self, path: str, node: str) -> None:
        """Have a node's agent check its instance. A failure only makes the caller's wait longer."""
        with suppress(Unreached):
            attempt_om_on(self.reach(node), (path, *WORDS[self.agent]["instance_status"]))

    def act(self, path: str, what: str, node: str = "", *options: str) -> None:
        """Have one node's agent act on its instance, without waiting for the cluster to agree. what: a key of WORDS."""
        words = (path, *WORDS[self.agent][what], *options)
        self.await_copied(path, {self.local, node or self.local})
        self.say(f"{node or self.local}: {spell_words(words)}")
        run_om_on(self._shield_from_signals().reach(node or self.local), words)
        self.given.append(f"{spelled(self.agent, what, *options, path=path)}  # on {node or self.local}")

    def give(self, words: Sequence[str]) -> None:
        """Run one command of `om PATH`. Agent 3 refuses the next one until each node has reported the service."""
        path, order = words[:2]

        def is_known() -> bool:
            cluster = self.read()
            service = cluster.objects.get(path)
            return service is not None and bool(service.scope) and service.instances.keys() >= {*service.scope} & {*cluster.alive()}

        self.say(spell_words(words))
        if order == "create":
            run_om(words, self._shield_from_signals().host, self.seconds)
        elif not self.host.wait(lambda: is_taken(order, self._attempt_om(words)), BUSY_SECONDS, 4 * EVERY):
            run_om(words, self.host, self.seconds)
        self.given.append(spell_words(words))
        self.host.wait(is_known, self.seconds, EVERY)

    def _show_states(self, path: str) -> dict[str, str]:
        """Return the state of each node's instance, and show them when they have changed."""
        instances = sorted(self.read().object(path).instances.items())
        states = {node: instance.avail if instance.state == "idle" else instance.state for node, instance in instances}
        line = f"{path}: " + ", ".join(f"{node} {state}" for node, state in states.items())
        if self._shown != line:
            self.say(line)
        self._shown = line
        return states

    def _await(self, path: str, goal: str, reached: Callable[[set[str]], bool]) -> None:
        nudged_at = self.host.monotonic()

        def is_reached() -> bool:
            nonlocal nudged_at
            states = set(self._show_states(path).values())
            if self.host.monotonic() > nudged_at + NUDGE_SECONDS:
                nudged_at = self.host.monotonic()
                self._nudge_lone_instance(path)
            if any(state.endswith("failed") for state in states):
                raise ApplyError(f"{path}: {self._explain_failure(path)}")
            return reached(states)

        if not self.host.wait(is_reached, self.seconds, EVERY):
            raise NotConverged(f"{self._shown}: not {goal} after {self.seconds:g} s; see `osvc-ha status {path}`, and repeat this command")

    def _explain_failure(self, path: str) -> str:
        cluster = self.read()
        reports = reports_in(cluster.agent, self._reader.source.status, cluster.local)
        said = []
        for reason in of_instances(cluster.object(path), cluster, reports):
            remedy = f" (`{reason.command}`)" if reason.command else ""
            said.append(f"{reason.node}: {reason.why}{remedy}")
        return "; ".join(said)

    def _nudge_lone_instance(self, path: str) -> None:
        """Refresh the status of a service's only instance, if that holds an order and does nothing.

        Agent 3 leaves an order that comes during an evaluation until its next event, and without peers there may be none.
        """
        instances = self.read().object(path).instances.values()
        if len(instances) != 1:
            return
        [instance] = instances
        if instance.ordered and instance.state == "idle":
            self._refresh_status(path, instance.node)

    def await_up(self, path: str) -> None:
        """Wait until a service runs, and the agents have nothing more to do."""
        others = set() if self.read().object(path).topology == "flex" else RESTING
        self._await(path, "up", lambda states: states - others == {"up"})
        self._await_end_of_order(path)

    def _await_end_of_order(self, path: str) -> None:
        """Wait some seconds until no node holds an order, because agent 3 would reject the user's next command.

        The order has had its effect, so a node that still holds it is no error.
        """
        self.host.wait(lambda: not self.read().object(path).is_ordered, ENDING_SECONDS, EVERY)

    def _abort(self, path: str) -> None:
        """End a service's order. The agents refuse this when they hold none."""
        words = (path, "abort")
        if not self._attempt_om(words).code:
            self.given.append(spell_words(words))

    def attempt_purge(self, path: str) -> bool:
        """Order the purge of a service. False: the agent refuses, as it does while it works on another order."""
        return not self._attempt_om((path, "purge")).code

    def clear(self, path: str) -> None:
        """Have the agents forget that an action on a service has failed."""

        def has_failed() -> bool:
            return any(state.endswith("failed") for state in self._show_states(path).values())

        if has_failed():
            self._abort(path)
            self.give((path, "clear"))
            self.host.wait(lambda: not has_failed(), SETTLE_SECONDS, EVERY)

    def start(self, path: str) -> None:
        """Start a service, and provision it where it is not."""
        standbys = _list_unprovisioned_standbys(self.read().object(path))
        self.clear(path)
        service = self.read().object(path)
        if would_provision_twice(service):
            # Earlier agents freeze a new instance.
            for what in ("provision_standby", "thaw_instance"):
                of_each(partial(self.act, path, what), standbys)
        elif not all(instance.provisioned for instance in service.instances.values()):
            self._bring_up(list_provision_words(path))
        elif not service.placed():
            self._bring_up((path, "start"))
        self.await_up(path)

    def _bring_up(self, words: Sequence[str]) -> None:
        """Give `provision` or `start`, and leave the service unfrozen. Only earlier agents do that by themselves."""
        path = words[0]
        self.give(words)
        self.await_up(path)
        if any(instance.frozen for instance in self._list_living_instances(path)):
            self.thaw(path)

    def _list_living_instances(self, path: str) -> list[Instance]:
        cluster = self.read()
        return [instance for node, instance in cluster.object(path).instances.items() if node in cluster.alive()]

    def stop(self, path: str) -> None:
        """Stop a service on all nodes."""
        self.clear(path)
        if set(self._show_states(path).values()) - RESTING:
            self.give((path, "stop"))
            self._await(path, "stopped", RESTING.issuperset)

    def freeze(self, path: str) -> None:
        """Keep the agents from starting anything of a service."""
        self._set_frozen(path, "freeze", True)

    def thaw(self, path: str) -> None:
        """Leave a service to the agents again."""
        self._set_frozen(path, WORDS[self.agent]["thaw"][0], False)
        self._await_end_of_order(path)
        stopped = [instance.node for instance in self._list_living_instances(path) if instance.stopped and not instance.up]
        of_each(partial(self.act, path, "unstop_instance"), stopped)

    def _set_frozen(self, path: str, word: str, frozen: bool) -> None:
        def is_set() -> bool:
            return all(instance.frozen == frozen for instance in self.read().object(path).instances.values())

        if not is_set():
            self.give((path, word))
            self._await(path, "frozen" if frozen else "thawed", lambda _: is_set())

    def refuse_failure(self, path: str, node: str) -> None:
        """Raise ApplyError if the agents have given up running a service on a node."""
        self._await(path, "read", lambda states: True)
        moved = sorted(set(self.read().object(path).placed()) - {node})
        if moved:
            raise ApplyError(f"{path} keeps failing on {node}, and has moved to {moved[0]}; `om {path} logs` says why")

    def halt(self, path: str) -> None:
        """Stop a service, whatever the agents are doing with it."""
        self._abort(path)
        self.stop(path)

    def restore(self, path: str, config: Sections, start: bool) -> None:
        """Give a service an earlier config back."""
        if self.read().object(path).config != config:
            self.stop_and_configure(path, config)
        if start:
            self.start(path)

    def set_values(self, path: str, values: Mapping[str, str]) -> None:
        """Change values of a service's [env]. Nothing restarts."""
        keywords = [f"env.{key}={value}" for key, value in values.items()]
        set_keywords(path, keywords, self.agent, self._shield_from_signals().host, self.seconds)

    def stop_and_configure(self, path: str, config: Sections) -> None:
        """Create a service, or stop it and replace its config."""
        cluster = self.read()
        if path not in cluster.objects:
            self._create(path, config)
            return
        self.stop(path)
        self.extend(path, config)
        nodes = config.get("env", {}).get("nodes", "").split()
        scope = [node for node in cluster.alive() if node in nodes or not nodes or not cluster.nodes.keys() >= set(nodes)]
        self.await_copied(path, scope)
        of_each(partial(self._refresh_status, path), scope)
        self.host.wait(lambda: self.read().object(path).instances.keys() == set(scope), SETTLE_SECONDS, EVERY)

    def extend(self, path: str, config: Sections) -> None:
        """Replace the config of a service that may run. The new one has to keep the resources that are up."""
        config = {**config, "DEFAULT": {**config["DEFAULT"], "id": identity_of(self.read().object(path))}}
        options = ("--restore", "--force") if self.agent == "3" else ("--restore",)
        self._create(path, config, *options)

    def _create(self, path: str, config: Sections, *more: str) -> None:
        """Run `om PATH create`. The config may have secrets, so it travels in a file."""
        with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".conf") as file, superseding(path):
            file.write(text_of(config, self.agent))
            file.flush()
            self.give((*list_creation_words(path, file.name, {}, {}), *more))

    def store(self, path: str, values: Mapping[str, str], awaits_copies: bool = True) -> None:
        """Put keys into a cfg or sec object, and read them back. awaits_copies: unless each node checks its own."""
        kept = Sec(path, self.host)

        def list_wrong_keys() -> list[str]:
            return [key for key, value in values.items() if kept.read_plain(key) != value]

        for key in list_wrong_keys():
            self.say(f"{path}: writing {key}")
            kept.put(key, values[key])
        if not self.host.wait(lambda: not list_wrong_keys(), SETTLE_SECONDS, EVERY):
            raise ApplyError(f"{path}: the agent returns other values for {', '.join(list_wrong_keys())}; repeat this command")
        if awaits_copies:
            self.await_copied(path, self.read().alive())

    def await_copied(self, path: str, nodes: Collection[str]) -> None:
        """Wait until these nodes have the same file of an object. An agent would start a container with an old one, and say nothing."""
        file = config_file(path)

        def is_copied() -> bool:
            cluster = self.read()
            service = cluster.objects.get(path)
            asked = set(nodes)
            if service and service.scope and self.local not in service.scope:
                asked.update(service.scope)
                # A node outside of the scope has the file only from a change there until the others have fetched it.
                if not file.exists():
                    asked.discard(self.local)
            try:
                sums = of_each(lambda node: self.reach(node).ask(hash_file, file), asked.intersection(cluster.alive()))
            except OtherRelease:
                raise
            except Unreached:
                # The node may have just died, and is then no longer asked.
                return False
            return len(set(sums.values())) <= 1

        if not self.host.wait(is_copied, self.seconds, 2 * EVERY):
            raise NotConverged(f"{file} differs between the nodes after {self.seconds:g} s; `osvc-ha doctor` checks heartbeats and ssh")
