"""A cluster of one of OpenSVC's agents on lab nodes.

What differs between the agents is a record, ``Agent``: opensvc2.py and opensvc3.py have one each. What differs between
the clusters that tests want is another, ``Blueprint``.
"""

from __future__ import annotations

import json
import shlex
import shutil
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from osvc_ha import PROGRAM
from osvc_ha.agents.om_calls import is_queued, reason_of
from osvc_ha.cluster.snapshot import cluster_from_snapshot
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Completed
from tests.support.clusters.node_reader import NodeReader
from tests.support.nodes.far_machines import FarMachines
from tests.support.nodes.namespaces import OUTSIDER, ROOT_KEY, Contents, Machines, address_of

SECONDS = 60.0
# Between two polls. The agents need the processor more.
PAUSE = 0.3
# Agent 2.1 refuses orders while it starts a resource again that is `warn`, as Redis is for a moment when its Sentinel forgets a member.
RESTARTING = "in restarting state"
# A join of agent 3 ends with the start of a daemon, and can read that daemon's pid file before it is written. The daemon runs all the same.
EMPTY_PID_FILE = 'on joined: start checker wait running failed: wait running: strconv.Atoi: parsing ""'
# The pause of docs/start.md. A daemon of 2.1 keeps the order to purge for 3 s and until its next idle loop, 15 s later.
# Its status leaves out objects without a config, so there is no condition to wait for.
AFTER_A_PURGE = 30.0
# The orders whose end `_await_queued_order` can tell.
AWAITED = ("purge", "provision", "switch", "freeze", "unfreeze")
# Nodes in namespaces share this machine's kernel. So they get what the import advises for a node without DRBD.
WITHOUT_DRBD = "[labels]\nosvc_ha_folders = delayed\n"
OSVC_HA = str(Path(sys.executable).with_name("osvc-ha"))
SECRET = "hunter2-in-a-sec-object"
PASSWORD = "hunter2-in-an-env-key"
CLUSTER_ID = "aaaaaaaa-0000-0000-0000-000000000001"
FLEX = "prod/svc/redis"

CLUSTER_CONF = f"""[cluster]
id = {CLUSTER_ID}
name = lab
secret = {"1" * 32}
nodes = {{nodes}}

[hb#1]
type = unicast
timeout = 6s
interval = 1s
"""
# The agents crash a node that has lost its quorum by /proc/sysrq-trigger, which not every kernel has. node_init.py
# takes a file of ours for the same; both agents wait two seconds, too. Agent 3 sends its event also when it then does nothing.
CRASH_FILE = "/etc/crash-node"
CRASH = """case $EVENT in *'"action":"disabled"'*) exit ;; esac
sleep 2
echo c > /run/sysrq-trigger
"""
# What the drop-in of the agent's unit does before a daemon starts. A release has no such command, and fails.
HOLD = f"test ! -e {PROGRAM} || {PROGRAM} hold >/var/log/hold.log 2>&1 </dev/null"
# The tests ask the members and listeners of these templates from outside of the nodes.
OBSERVED = ("redis", "mongodb", "postgres-patroni")
ADMIT_OUTSIDER = f"--env osvc.nodes_only.allow={OUTSIDER}"
# On a busy machine agent 3 looks for a simple app before it runs, and calls the start failed. The trigger waits for it.
FLEX_CONF = f"""[DEFAULT]
id = 11111111-0000-0000-0000-000000000001
nodes = n1 n2 n3
topology = flex
flex_min = 3
flex_max = 3
orchestrate = ha

[app#1]
type = simple
start = /bin/sleep 1000000
blocking_post_start = /bin/sh -c "until pgrep -fx '/bin/sleep 1000000'; do :; done"

[env]
osvc.l4.enable = true
osvc.l4.port = 6379
osvc.l4.target_port = 16379
osvc.l4.check = redis
color = blue
db_password = {PASSWORD}
"""
FAILOVER_CONF = """[DEFAULT]
id = 11111111-0000-0000-0000-000000000002
nodes = n2 n1 n3
topology = failover
orchestrate = ha

[app#1]
type = simple
start = /bin/sleep 1000000

[env]
osvc.l4.enable = true
osvc.l4.port = 8080
osvc.l4.target_port = 18080
"""


@dataclass(frozen=True)
class Blueprint:
    """What a cluster is made of before its first start.

    nodes: its members; spare: machines beside them, each under an agent that is a cluster of its own.
    objects: config file -> text. placed: object -> nodes on which it is up once everything is in its place.
    labelled: has each node its address as label ``osvc_ha_address``?
    """

    nodes: tuple[str, ...] = ("n1", "n2", "n3")
    spare: tuple[str, ...] = ()
    objects: Mapping[str, str] = field(default_factory=dict)
    placed: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    labelled: bool = False


SAMPLES = Blueprint(
    objects={"/etc/opensvc/namespaces/prod/svc/redis.conf": FLEX_CONF, "/etc/opensvc/web.conf": FAILOVER_CONF},
    placed={FLEX: ("n1", "n2", "n3"), "root/svc/web": ("n2",)},
)


@dataclass(frozen=True)
class Agent:
    """What one agent needs on a node, and its words for what the tests ask of it (``{path}`` and the like are filled in).

    contents: of a node with this name. joined: files that the first node makes, and that a join would bring to the others.
    ssh_key: root's key, whose public half the agent gives to its peers.
    """

    version: str
    contents: Callable[[str, Blueprint], Contents]
    words: Mapping[str, str]
    joined: tuple[str, ...] = ()
    ssh_key: Path = ROOT_KEY


def cluster_files(name: str, blueprint: Blueprint, node_conf: str) -> dict[str, str]:
    """The config files of a node, the same for both agents. A spare machine has none of a cluster."""
    label = f"\n{WITHOUT_DRBD}" + (f"osvc_ha_address = {address_of(name)}\n" if blueprint.labelled else "")
    files = {"/etc/opensvc/node.conf": node_conf + label, CRASH_FILE: CRASH}
    if name in blueprint.nodes:
        files["/etc/opensvc/cluster.conf"] = CLUSTER_CONF.format(nodes=" ".join(blueprint.nodes))
        files.update(blueprint.objects)
    return files


class Lab:
    """The nodes of a blueprint under one agent. round_trip: seconds between any two of them."""

    # The nodes' Python with osvc_ha.
    python = sys.executable

    def __init__(self, agent: Agent, blueprint: Blueprint = SAMPLES, round_trip: float = 0) -> None:
        self._begin(agent, blueprint.nodes)
        self.blueprint = blueprint
        count = len(blueprint.nodes + blueprint.spare)
        self.machines = FarMachines(count, round_trip) if round_trip else Machines(count)
        try:
            self.settle()
        except BaseException:
            self.machines.close()
            raise

    def _begin(self, agent: Agent, names: tuple[str, ...]) -> None:
        """The state of every lab, also of one that has no blueprint."""
        self.agent, self.names, self.seen = agent, names, ""
        self._free_at: dict[str, float] = {}
        self._readers: dict[str, NodeReader] = {}

    def add_secret(self) -> None:
        """A sec object of the cluster."""
        self.order("n1", "create_secret")
        self.order("n1", "add_secret", value=SECRET)

    def settle(self) -> None:
        """Power on what is off, and wait until everything is in its place.

        On a busy machine an agent that starts late may freeze its node or give a service up, for an operator to look
        at: then all begins again with new disks, once.
        """
        try:
            self._power_on()
        except AssertionError:
            for name in self.names:
                self.machines.kill(name)
                self.machines.wipe(name)
            self._power_on()

    def _power_on(self) -> None:
        for name in self.names:
            if not self.machines.running(name):
                self.boot(name)
        self.wait("every instance where it belongs", self.settled)

    def boot(self, name: str) -> None:
        """Power a node on, and its agent."""
        self.machines.boot(name, self.agent.contents(name, self.blueprint))
        first = self.blueprint.nodes[0]
        if name in self.blueprint.nodes[1:] and self.agent.joined and not self.file(name, self.agent.joined[-1]).exists():
            self.wait(f"the certificates of {first}", self.file(first, self.agent.joined[-1]).exists)
            for file in self.agent.joined:
                self.file(name, file).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(self.file(first, file), self.file(name, file))
        self.order(name, "run")

    def boot_spare(self) -> None:
        """Power on the spare machines, and wait for their agents."""
        for name in self.blueprint.spare:
            self.boot(name)
            self.wait(f"an agent on {name}", lambda name=name: self.serves(name))

    def serves(self, name: str) -> bool:
        """Does the node's agent answer?"""
        try:
            return self.machines.running(name) and bool(self._poll_snapshot(name))
        except AssertionError:
            return False

    def file(self, name: str, path: str) -> Path:
        """A file of a node that has power, as this machine reaches it."""
        return Path(f"/proc/{self.machines.process(name)}/root{path}")

    def order(self, name: str, what: str, seconds: float = 30.0, **values: str) -> str:
        """Have a node's agent do something; its output."""
        if what == "create":
            time.sleep(max(0.0, self._free_at.get(values["path"], 0.0) - time.monotonic()))
            if Path(values["file"]).stem in OBSERVED:
                values["values"] += f" {ADMIT_OUTSIDER}"
        argv, tries = shlex.split(self.agent.words[what].format(**values)), []

        def answered() -> bool:
            tries.append(self.machines.run(name, argv, seconds=seconds))
            return not (tries[-1].code and RESTARTING in tries[-1].words)

        self.wait(f"{name} takes the order {what}", answered)
        done = tries[-1]
        if done.code and what in AWAITED and is_queued(reason_of(done)):
            self._await_queued_order(name, what, values)
            return ""
        assert done.code == 0 or EMPTY_PID_FILE in done.words, f"{name}: {what}: {done.words}\n{done.out}"
        if what == "purge" and self.agent.version == "2.1":
            self._free_at[values["path"]] = time.monotonic() + AFTER_A_PURGE
        return done.out

    def _await_queued_order(self, name: str, what: str, values: Mapping[str, str]) -> None:
        """Agent 3 reports the order as rejected and carries it out all the same, so `--wait` has not waited."""

        def is_done() -> bool:
            found = self.cluster(name).objects.get(values["path"])
            if found is None or not found.instances:
                return what == "purge"
            instances = found.instances.values()
            effects = {
                "purge": False,
                "provision": bool(found.placed()) and all(one.provisioned for one in instances),
                "switch": found.placed() == (values.get("to"),),
                "freeze": all(one.frozen for one in instances),
                "unfreeze": not any(one.frozen for one in instances),
            }
            return effects[what] and not any(one.ordered for one in instances)

        self.wait(f"the end of the queued order {what}", is_done)

    def osvc_ha(self, name: str, *words: str, seconds: float = 30.0) -> Completed:
        """Run osvc-ha on a node."""
        return self.machines.run(name, [OSVC_HA, *words], seconds=seconds)

    def snapshot(self, name: str) -> dict[str, Any]:
        """``osvc-ha snapshot`` on a node."""
        done = self.osvc_ha(name, "snapshot")
        assert done.code == 0, f"{name}: osvc-ha snapshot: {done.words}"
        document: dict[str, Any] = json.loads(done.out)
        return document

    def _poll_snapshot(self, name: str) -> dict[str, Any]:
        return self._readers.setdefault(name, NodeReader(self.machines, name, self.python)).read_snapshot()

    def cluster(self, name: str) -> Cluster:
        """The cluster as a node sees it."""
        cluster = cluster_from_snapshot(self._poll_snapshot(name))
        self.seen = f"from {name}: {cluster.nodes}, {[(path, *found.instances.values()) for path, found in cluster.objects.items()]}"
        return cluster

    def settled(self) -> bool:
        """Do all nodes see each other, and the services where their configs want them?"""
        return all(self._well(name) for name in self.names)

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        """Until it is so; else an AssertionError that names ``what`` and what was seen last."""
        give_up = time.monotonic() + SECONDS
        while not condition():
            assert time.monotonic() < give_up, f"not within {SECONDS:g} s: {what}; seen last: {self.seen}"
            time.sleep(PAUSE)

    def close(self) -> None:
        """Power everything off."""
        self.machines.close()
        for reader in self._readers.values():
            reader.close()

    def _well(self, name: str) -> bool:
        try:
            cluster = self.cluster(name)
        except AssertionError as error:
            # It does not answer yet.
            self.seen = str(error)
            return False
        wanted = self.blueprint.placed
        placed = {path: found.placed() for path, found in cluster.objects.items() if path in wanted}
        told = [found.instances for path, found in cluster.objects.items() if path in wanted]
        idle = all(len(instances) == len(self.names) and all(one.state == "idle" for one in instances.values()) for instances in told)
        return cluster.alive() == self.names and idle and placed == wanted
