"""A cluster of real agents with all three groups: one fault on a node, and what has to hold after it."""

import contextlib
import re
import time
from concurrent.futures import ThreadPoolExecutor

from groups import ERRORS, Mongo, Patroni, Redis
from schedule import Made, may_redis_lose

from osvc_ha.admin.drill.faults import slow_links
from osvc_ha.host import Host
from osvc_ha.lab.mongo_program import find_mongod
from tests.support.clusters.agreement import agree
from tests.support.clusters.ha_lab import INGRESS, OPEN_MONGO, OPEN_REDIS, REDIS

SERVERS = "redis-server|mongod|postgres"
# Not the shell that keeps it alive, whose arguments end with the same words.
NODE_PROCESS = r"(?m)^\S+ -I -m osvc_ha\.cli node$"
# On each node. HAProxy has a master and a worker.
PROCESSES = {r"redis-server \S*:6379": 1, "redis-sentinel ": 1, "mongod --": 1, "postgres -D": 1, r"patroni\.yml": 1, "haproxy -": 2}
HEAL_SECONDS = 180.0


class Soaked:
    def __init__(self, lab, folder):
        self.lab, self.groups = lab, {}
        self._folder = folder

    def begin(self):
        lab = self.lab
        lab.machines.join_network()
        if lab.agent.version == "2.1":
            # The agent's defaults. Three of its daemons with five services each miss the lab's faster heartbeats on two cores.
            lab.order("n1", "patience", timeout="15s", interval="5s", ready="5s")
        lab.deploy("prod/svc/etcd", "etcd", "")
        lab.deploy(Patroni.path, "postgres-patroni", "--env clients=samenet")
        values = f"--env allow_addresses=true --env mongod={find_mongod()} --env cache_mb=256 --env oplog_mb=990"
        lab.deploy(Mongo.path, "mongodb", f"{OPEN_MONGO} {values}")
        lab.deploy(REDIS, "redis", OPEN_REDIS)
        lab.deploy(INGRESS, "l4-ingress", "")
        self.groups = {one.name: one for one in (Redis(lab), Mongo(lab), Patroni(lab, self._folder))}
        for group in self.groups.values():
            lab.wait(f"the listener of {group.name}", group.begin)
        self._leaders = patiently(self._whole, time.monotonic())

    def close(self):
        for group in self.groups.values():
            group.ended.set()
        self.lab.close()

    def suffer(self, fault):
        """Returns the nodes, and the seconds from the fault's end until all was whole. AssertionError names what does not hold."""
        made = [self._hold(fault, self._leaders.get(fault.victim, fault.victim))]
        while fault.then:
            time.sleep(fault.gap)
            fault = fault.then
            made.append(self._hold(fault, self._find_victim(fault.victim, made[-1].node)))
        ended = time.monotonic()
        self._leaders = patiently(self._whole, ended)
        healed = time.monotonic() - ended
        nodes = " and ".join(one.node for one in made)
        for name, group in self.groups.items():
            lost = [at for at in patiently(group.lost) if not (name == "redis" and may_redis_lose(at, made))]
            seconds = sorted(round(at - made[0].began, 1) for at in lost)
            assert not lost, f"{name} has lost writes that it acknowledged so many seconds after the fault on {nodes}: {seconds}"
        return nodes, healed

    def _hold(self, fault, node):
        """Make one fault, and end it after its seconds."""
        began = time.monotonic()
        with contextlib.ExitStack() as undo:
            self._make(fault.kind, node, undo)
            made = Made(fault.kind, node, began, time.monotonic())
            time.sleep(fault.seconds)
        return made

    def _find_victim(self, victim, recovering):
        """The node of a fault during another node's recovery. While neither of the others leads, the first of them."""
        if victim not in self.groups:
            return victim
        others = self.lab.others(recovering)
        return next((node for node in others if self.groups[victim].leads(node)), others[0])

    def _make(self, kind, node, undo):
        lab = self.lab
        commands = {
            "kill": (f"pkill -KILL -x '{SERVERS}'", "true"),
            "pause": (f"pkill -STOP -x '{SERVERS}|patroni'", f"pkill -CONT -x '{SERVERS}|patroni'"),
            "haproxy": ("pkill -KILL -x haproxy", "true"),
            "follower": ("kill -KILL $(cat /run/osvc_ha/node/node.pid)", "true"),
        }
        if kind in commands:
            self.lab.shell(node, commands[kind][0])
            undo.callback(self.lab.shell, node, commands[kind][1])
        elif kind == "move":
            with ThreadPoolExecutor() as pool:
                for word in ("stop", "start", "thaw"):
                    list(pool.map(lambda one, word=word: lab.order(node, word, HEAL_SECONDS, path=one.path), self.groups.values()))
        elif kind == "slow":
            inside = undo.enter_context(ThreadPoolExecutor(1, initializer=lab.machines.join_network, initargs=(node,)))
            slowed, peers = contextlib.ExitStack(), [lab.machines.addresses[peer] for peer in lab.others(node)]
            undo.callback(lambda: inside.submit(slowed.close).result())
            inside.submit(slow_links, Host(), peers, int(HEAL_SECONDS), slowed).result()
        elif kind == "daemon":
            lab.kill_daemon(node)
            undo.callback(lab.order, node, "run")
        elif kind == "power":
            lab.cut_power(node)
            undo.callback(lab.boot, node)
        else:
            undo.callback(lab.machines.heal, node)
            # Clients still reach it, so two leaders would both get writes.
            lab.machines.part(node, *lab.others(node)[: 1 if kind == "link" else 2])

    def _whole(self, since):
        """System -> its leader. The cheap questions come first."""
        for name, group in self.groups.items():
            closed = [node for node, at in group.served.items() if at < max(since, time.monotonic() - 2)]
            assert not closed, f"{name} takes no writes through {closed}"
        for node in self.lab.names:
            running, wanted = self.lab.shell(node, "ps -eo args"), {**PROCESSES, NODE_PROCESS: 1}
            found = {pattern: len(re.findall(pattern, running)) for pattern in wanted}
            assert found == wanted, f"{node} has other processes than before: {found}"
        leaders = {name: group.leader() for name, group in self.groups.items()}
        for path, service in self.lab.cluster("n1").objects.items():
            seen = {node: (one.avail, one.state) for node, one in service.instances.items()}
            assert "/svc/" not in path or list(seen.values()) == [("up", "idle")] * 3, f"{path}: {seen}"
        agree(self.lab, seconds=0)
        for node in self.lab.names:
            left = self.lab.shell(node, "find /etc/osvc_ha /var/lib/osvc_ha -maxdepth 4 -name '.*' -o -name 'data.*'")
            assert not left, f"{node} has files that nobody needs: {left}"
        return leaders


def patiently(look, *given):
    """What ``look`` returns as soon as it does not fail. The error lists what failed when, to tell a slow recovery from a stuck one."""
    began, first_seen = time.monotonic(), {}
    while True:
        try:
            return look(*given)
        except (AssertionError, *ERRORS) as error:
            waited = time.monotonic() - began
            first_seen.setdefault(str(error), waited)
            steps = "".join(f"\n  {seconds:3.0f} s: {failure}" for failure, seconds in first_seen.items())
            assert waited < HEAL_SECONDS, f"after {HEAL_SECONDS:g} s: {error}{steps}"
        time.sleep(1)
