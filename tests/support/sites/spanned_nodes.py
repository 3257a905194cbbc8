"""Nodes with Docker that run imported projects without an agent. The lab starts each container as an agent would, by its section."""

import json
import random
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.folders import TEMPLATES
from osvc_ha.cluster.references import referred
from osvc_ha.cluster.types import Cluster, Node
from osvc_ha.host import Host
from osvc_ha.lab.processes import wait_until
from osvc_ha.project.apply.reading import read_project
from osvc_ha.project.translate.project import Choices
from osvc_ha.project.translate.services import imported
from tests.support.nodes import containers, namespaces

IMAGE = "peer:lab"
OSVC_HA, COMPOSE = (str(Path(sys.executable).with_name(name)) for name in ("osvc-ha", "docker-compose"))
SNAPSHOT = "--snapshot /root/cluster.json"
# Each container answers with its variable WHO.
SERVE = ["sh", "-c", "trap exit TERM; mkdir /pages; echo $$WHO >/pages/index.html; httpd -f -h /pages & wait"]
MAKE_IMAGE = """cd $(mktemp -d); chmod 755 .; mkdir bin; cp /bin/busybox bin
for name in sh mkdir httpd wget nslookup; do ln -s busybox bin/$name; done
tar -c . | docker import - peer:lab"""
ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 7))
while True:
    server.sendto(*server.recvfrom(65535))
"""
ASK = """
import os, socket, sys
client, sent = socket.socket(type=socket.SOCK_DGRAM), os.urandom(int(sys.argv[3]))
client.settimeout(2)
client.connect((sys.argv[1], int(sys.argv[2])))
client.send(sent)
print(client.recv(65535) == sent)
"""
# Prints the addresses that take a connection at port 80.
CONNECT = """
import select, socket, sys, time
waiting, give_up = {socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK): at for at in sys.argv[1:]}, time.monotonic() + 1.5
for one, at in waiting.items():
    one.connect_ex((at, 80))
while waiting and (ready := select.select([], list(waiting), [], max(0, give_up - time.monotonic()))[1]):
    for one in ready:
        print(waiting.pop(one) * (not one.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)))
"""


def why_not():
    lacking = [name for name in ("nft", "dnsmasq", COMPOSE) if not shutil.which(name)]
    return namespaces.why_not() or containers.why_not_docker() or (f"no {lacking[0]}" if lacking else "")


def describe(services, networks=None):
    """A Compose file whose containers are all web servers."""
    usual = {"image": IMAGE, "command": SERVE, "restart": "always"}
    return {
        "services": {name: {**usual, "environment": {"WHO": name}, **own} for name, own in services.items()},
        "networks": networks or {},
    }


def generate_project(seed, count=5):
    """Containers in some of three networks, with aliases that differ by network. Two networks may have the same alias."""
    chance, services = random.Random(seed), {f"c{number}": {"networks": {}} for number in range(count)}
    for fields in services.values():
        fields["networks"] = {network: {"aliases": []} for network in chance.sample("abc", chance.choice((1, 1, 2)))}
    for network in "abc":
        members = [fields["networks"][network] for fields in services.values() if network in fields["networks"]]
        for alias in (f"{network}-only", "api.example.org" if network == "a" else "api") if members else ():
            chance.choice(members)["aliases"].append(alias)
    # A caller in both networks would get either one.
    if any(fields["networks"].keys() >= {"b", "c"} for fields in services.values()):
        for own in (fields["networks"]["c"] for fields in services.values() if "c" in fields["networks"]):
            own["aliases"] = [alias for alias in own["aliases"] if alias != "api"]
    services["c0"]["container_name"] = f"first-{seed}"
    return describe(services, {"a": {}, "b": {}, "c": {"internal": True}})


def each(function, items):
    with ThreadPoolExecutor(8) as pool:
        return dict(zip(items := list(items), pool.map(function, items)))


class SpannedNodes:
    """n1 to n3 on links with an MTU of 1280. n4 has no power yet. places: (project, container) -> its nodes."""

    def __init__(self, folder):
        self.machines, self.folder, self.nodes = namespaces.Machines(4), folder, []
        self.results, self.places, self.labels = {}, {}, {}

    def add(self, *nodes):
        for node in nodes:
            self.machines.boot(node, namespaces.Contents())

        def set_up(node):
            containers.run_docker(self.machines, node)
            self.sh(node, f"ip link set eth0 mtu 1280; {MAKE_IMAGE}")

        each(set_up, nodes)
        self.nodes += nodes
        self._write_snapshots()

    def sh(self, node, line):
        return self.machines.shell(node, line).strip()

    def attempt(self, node, line):
        done = self.machines.run(node, ["sh", "-c", line], 120)
        return (done.out + done.err).strip()

    def _write_snapshots(self):
        up, objects = {"avail": "up"}, {}
        for result in self.results.values():
            for path, config in result.configs.items():
                objects[path] = {"scope": self.nodes, "instances": dict.fromkeys(self.nodes, up), "config": config}
        labels = {node: {"osvc_ha_address": self.machines.addresses[node], **self.labels.get(node, {})} for node in self.nodes}
        nodes = {node: {"alive": True, "labels": labels[node]} for node in self.nodes}
        for node in self.nodes:
            head = {"format": "osvc-ha-snapshot", "version": 1, "local": node, "cluster": {"id": "lab", "name": "lab"}}
            self.put(node, "/root/cluster.json", json.dumps({**head, "nodes": nodes, "objects": objects}))

    def put(self, node, file, text):
        self.sh(node, f"mkdir -p {Path(file).parent}; printf %s {shlex.quote(text)} >{file}.new; mv {file}.new {file}")

    def declare(self, name, document, **choices):
        """Import a project."""
        file = self.folder / f"{name}.yaml"
        file.write_text(json.dumps({"name": name, **document}))
        templates = {one: template_of(one, Host(), "3") for one in ("app", "network", *TEMPLATES)}
        cluster = Cluster("lab", "lab", "n1", {node: Node(node, True) for node in self.nodes}, {}, "3")
        chosen = Choices(namespace=name, agent="3", home="n1", **choices)
        # The import would see the other projects, and take a free subnet.
        chosen = chosen._replace(subnet=chosen.subnet or f"172.16.{16 * len(self.results.keys() - {name})}.0/20")
        self.results[name] = imported(read_project([file], (), Host()), chosen, cluster, templates)
        self._write_snapshots()

    def set_value(self, path, key, value):
        self.results[path.partition("/")[0]].configs[path]["env"][key] = value
        self._write_snapshots()

    def set_label(self, node, key, value):
        self.labels.setdefault(node, {})[key] = value
        self._write_snapshots()

    def drive(self, verb, name, node):
        return self.attempt(node, f"{OSVC_HA} resource network {verb} --service {name}/svc/network {SNAPSHOT}; echo $?")

    def deploy(self, name, document, **choices):
        self.declare(name, document, **choices)
        for said in each(lambda node: self.drive("start", name, node), self.nodes).values():
            assert said.split()[-1] == "0", said

    def run_node_process(self, node):
        self.sh(node, f"setsid {OSVC_HA} node {SNAPSHOT} >/root/node.log 2>&1 </dev/null &")
        wait_until("the node process", lambda: "has begun" in self.attempt(node, "cat /root/node.log"), 60, 0.1)

    def write_start(self, name, container, node):
        """The trigger, and the command that makes the container."""
        ((service, section),) = (
            (service, keys)
            for service in self.results[name].services
            for keys in service.config.values()
            if keys.get("name") == f"{name}.{container}"
        )
        arguments = " ".join(referred(section["run_args"], service.config["env"], node=node).split("\n"))
        trigger = f"{OSVC_HA} prepare {service.group.path} {SNAPSHOT}"
        return trigger, f"docker run -d --name {section['name']} {arguments} {section['image']} {section['command']}"

    def start(self, name, container, node):
        self.sh(node, " && ".join(self.write_start(name, container, node)))
        self.places[name, container] = node

    def start_all(self, name, places):
        each(lambda container: self.start(name, container, places[container]), places)

    def move(self, name, container, node):
        self.sh(self.places[name, container], f"docker rm -f {name}.{container}")
        self.start(name, container, node)

    def find_address(self, name, container, node=""):
        network = self.results[name].network
        return network.table.find_address(network.members[container], node)

    def inside(self, name, container, line):
        return self.attempt(self.places[name, container], f"docker exec {name}.{container} sh -c {shlex.quote(line)}")

    def ask(self, name, caller, host):
        """Who answers."""
        return self.inside(name, caller, f"busybox timeout 3 wget -qO- http://{host}/ 2>/dev/null")

    def beside(self, container, *argv):
        """The words that run a program of the node in a container's network; without a container, in the node's own."""
        return (f"nsenter -n -t $(docker inspect -f {{{{.State.Pid}}}} {container}) " if container else "") + shlex.join(map(str, argv))

    def survey(self, running, names, addresses):
        """Map each caller to who answers at each name, and to the containers that it reaches by address.

        running: container -> (node, its name in the engine). addresses: address -> container.
        """
        script = "".join(f'echo "{one}=$(busybox timeout 5 wget -qO- http://{one}/ 2>/dev/null)" & ' for one in names) + "wait"

        def look(container):
            node, own = running[container]
            answers = sorted(self.sh(node, f"docker exec {own} sh -c {shlex.quote(script)}").split())
            reached = self.sh(node, self.beside(own, sys.executable, "-Sc", CONNECT, *addresses)).split()
            return [answer for answer in answers if not answer.endswith("=")], sorted({addresses[address] for address in reached})

        return each(look, running)

    def start_compose(self, name, document):
        self.put("n1", f"/root/{name}/compose.yaml", json.dumps(document))
        self.sh("n1", f"cd /root/{name}; {COMPOSE} up -d")

    def survey_compose(self, name, document, names):
        self.start_compose(name, document)
        found = json.loads(self.sh("n1", f"docker inspect $(docker ps -qf label=com.docker.compose.project={name})"))
        services = {one["Config"]["Labels"]["com.docker.compose.service"]: one for one in found}
        addresses = {own["IPAddress"]: service for service, one in services.items() for own in one["NetworkSettings"]["Networks"].values()}
        seen = self.survey({service: ("n1", one["Id"]) for service, one in services.items()}, names, addresses)
        self.sh("n1", f"cd /root/{name}; {COMPOSE} down")
        return seen

    def survey_import(self, name, names):
        running = {container: (node, f"{name}.{container}") for (project, container), node in self.places.items() if project == name}
        return self.survey(running, names, {self.find_address(name, container): container for container in running})

    def compare_with_compose(self, seed):
        """Assert that a generated project has the same peers as under Compose, before and after each container has moved."""
        name, document = f"made{seed}", generate_project(seed)
        containers_ = list(document["services"])
        names = [*containers_, f"first-{seed}", f"{name}-c1-1", f"c2.{name}_a", "a-only", "b-only", "c-only", "api", "api.example.org"]
        expected = self.survey_compose(name, document, names)
        assert all(container in reached for container, (_, reached) in expected.items())
        self.deploy(name, document)
        self.start_all(name, {container: self.nodes[number % 3] for number, container in enumerate(containers_)})
        assert (seen := self.survey_import(name, names)) == expected, (seen, expected)
        each(lambda number: self.move(name, containers_[number], self.nodes[(number + 1 + number // 3) % 3]), range(len(containers_)))
        assert (seen := self.survey_import(name, names)) == expected, (seen, expected)

    def purge(self, name):
        for node in self.nodes:
            self.sh(node, f"docker ps -aqf name={name}. | xargs -r docker rm -f")
        for said in each(lambda node: self.drive("unprovision", name, node), self.nodes).values():
            assert said.split()[-1] == "0", said
        del self.results[name]
        self.places = {key: node for key, node in self.places.items() if key[0] != name}
        self._write_snapshots()
