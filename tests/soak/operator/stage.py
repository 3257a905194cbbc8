"""A generated project on a held lab: its commands, its nodes, and what its user expects of it."""

from __future__ import annotations

import io
import json
import shlex
import subprocess
import tarfile
import time

from osvc_ha.project.translate.project import make_allowed_name
from tests.support.clusters.boot_lab import FOR_A_PERSON
from tests.support.clusters.held_lab import OUTSIDE, TREE, LabError
from tests.support.clusters.opensvc3 import JOIN
from tests.support.sites import tally_site

ALL_NODES = ("n1", "n2", "n3", "n4")
COMMAND_SECONDS = 900
PATIENCE = 300
TRANSCRIPT = TREE / "build/soak/commands.log"
PID = "/run/operator.pid"
BUILD = """cd $(mktemp -d); chmod 755 .; mkdir bin www; cp /usr/bin/busybox bin
for name in $(busybox --list); do test -e bin/$name || ln -s busybox bin/$name; done
echo {version} >version; tar --mtime=@0 --sort=name -c . | docker import - {name}"""
START_DOCKER = "systemctl enable --now containerd docker.socket docker"


class Wrong(Exception):
    """Something has not held."""


class Stage:
    """nodes: those of the cluster. down: the one without power. home: the one with the project's own directory."""

    def __init__(self, lab, name, say):
        self.lab = lab
        self.say = say
        self.project = make_allowed_name(name.lower())
        self.directory = f"/srv/{name}"
        self.down = None
        first = next(node for node in ALL_NODES if lab.order("machines.running", node))
        self.nodes = sorted(json.loads(lab.run(first, "osvc-ha status --format json").stdout)["nodes"])
        self.home = self.nodes[0]
        self._addresses = {node: lab.shell(first, f"getent hosts {node}").split()[0] for node in ALL_NODES}
        for node in self.nodes:
            self._boot(node)
            lab.shell(node, START_DOCKER, COMMAND_SECONDS)

    @property
    def living(self):
        return [node for node in self.nodes if node != self.down]

    def make_store_images(self, node):
        self.lab.shell(node, "mkdir -p /srv/store-images; tar -xC /srv/store-images", given=tally_site.pack_project())
        self.lab.shell(node, "docker image inspect redis:8 postgres:17 || (here=/srv/store-images; . $here/store-images)", COMMAND_SECONDS)

    def put_site(self, site, node, directory):
        """Write the files that differ, and build the image."""
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            for name, text in site.write_files().items():
                entry = tarfile.TarInfo(name)
                entry.size = len(text.encode())
                entry.mtime = int(time.time())
                archive.addfile(entry, io.BytesIO(text.encode()))
        line = f"new=$(mktemp -d); tar -xC $new; mkdir -p {directory}; rsync -rc $new/ {directory}; rm -r $new"
        self.lab.shell(node, line, given=packed.getvalue())
        self.lab.shell(node, BUILD.format(version=site.image, name=site.image_name))

    def run(self, node, words, codes=(0,), directory="/"):
        """Return the output of a command of osvc-ha."""
        self.say(f"    {node}: osvc-ha {words}")
        done = self.lab.run(node, f"cd {directory}; osvc-ha {words} 2>&1", COMMAND_SECONDS)
        TRANSCRIPT.parent.mkdir(parents=True, exist_ok=True)
        with TRANSCRIPT.open("ab") as transcript:
            transcript.write(f"\n{time.strftime('%X')} {node}: osvc-ha {words}\n".encode() + done.stdout)
        if done.returncode not in codes or b"Traceback" in done.stdout:
            raise Wrong(f"`osvc-ha {words}` on {node} has ended with {done.returncode}:\n{done.stdout.decode()[-6000:]}")
        return done.stdout.decode()

    def interrupt(self, node, words, seconds, cuts_power, directory="/"):
        """Kill a command, or its node, so long after it has stored its revision."""
        self.say(f"    {node}: osvc-ha {words}; {'power cut' if cuts_power else 'SIGKILL'} {seconds:.1f} s after its revision is stored")
        argv = [self.lab.directory / "on", node, f"cd {directory}; echo $$ >{PID}; exec osvc-ha {words} 2>&1"]
        with subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as command:
            printed = []
            for line in command.stdout:
                printed.append(line)
                if line.rstrip().endswith(") is stored"):
                    break
            else:
                raise Wrong(f"`osvc-ha {words}` on {node} has stored no revision:\n{''.join(printed)[-6000:]}")
            time.sleep(seconds)
            if cuts_power:
                self.cut_power(node)
            elif command.poll() is None:
                self.lab.run(node, f"kill -KILL $(cat {PID})")
            command.kill()

    def cut_power(self, node):
        self.down = node
        self.lab.order("cut_power", node)

    def return_node(self):
        self._boot(self.down)
        self.down = None

    def _boot(self, node):
        if not self.lab.order("machines.running", node):
            self.lab.order("boot", node)

    def replace_node(self):
        """Let a new machine take the place of the one that is down, as in docs/runbooks.md. It gets no command for the project."""
        lab = self.lab
        (new,) = set(ALL_NODES) - {*self.nodes}
        lab.order("machines.wipe", new)
        lab.order("unpack", new)
        lab.shell(
            new, f"systemctl disable --now redis-server redis-sentinel haproxy; systemctl enable --now opensvc-server; {START_DOCKER}", 300
        )
        old = self.living[0]
        lab.shell(old, f"om cluster config update --set 'cluster.nodes={' '.join(self.living)}'")
        token = lab.shell(old, "om daemon auth --role join --duration 10m").strip()
        self.wait(lambda: None if lab.run(new, "om cluster ls").returncode == 0 else "the new agent does not answer")
        lab.run(new, JOIN.format(peer=f"{old} --timeout 2m", token=token), 200)
        lab.shell(
            new, "python3.15 -m venv /opt/osvc-ha && /opt/osvc-ha/bin/pip install '/root/osvc_ha[mongo,dns,patroni]'", COMMAND_SECONDS
        )
        lab.shell(new, "/opt/osvc-ha/bin/osvc-ha install", COMMAND_SECONDS)
        lab.run(new, "osvc-ha doctor --fix --yes", COMMAND_SECONDS)
        lab.shell(new, "om node unfreeze")
        self.nodes = sorted({*self.living, new})
        self.down = None

    def wait(self, find_trouble):
        give_up = time.monotonic() + PATIENCE
        while trouble := find_trouble():
            if time.monotonic() > give_up:
                raise Wrong(f"after {PATIENCE} s: {trouble}")
            time.sleep(2)

    def read_status(self, node):
        done = self.lab.run(node, f"osvc-ha status {self.project} --format json")
        return done.returncode, json.loads(done.stdout or '{"error": "no answer"}')

    def await_rest(self):
        """Wait until the status says that one revision runs, and return its number; 0 if the cluster lacks the project."""
        numbers = set()

        def find_trouble():
            numbers.clear()
            for node in self.living:
                head = json.loads(self.lab.run(node, f"cat /var/lib/osvc_ha/projects/{self.project}/head.json").stdout or '{"head": {}}')[
                    "head"
                ]
                if head.get("stage") != "done":
                    return f"the head on {node} is {head}"
                numbers.add(int(head["current"].partition("-")[0] or 0))
            if len(numbers) > 1:
                return f"the nodes have the revisions {numbers}"
            return self._find_status_trouble() if numbers != {0} else None

        self.wait(find_trouble)
        return numbers.pop()

    def _find_status_trouble(self):
        code, status = self.read_status(self.living[-1])
        if "error" in status:
            return f"the status says {status['error']}"
        progress = status["revisions"][self.project]
        if progress["verb"] in ("remove", "leave"):
            return None if self.down else f"it is not removed yet: {progress['left']}"
        if self.down and status["nodes"][self.down].get("alive"):
            return f"{self.down} still counts as up"
        reasons = [one["why"] for one in status["reasons"] if not any(words in one["why"] for words in FOR_A_PERSON)]
        if progress["left"] or (code and reasons and not self.down) or code in (1, 2, 3):
            return f"the status ends with {code}: {progress['left']} {reasons}"
        return None

    def read_page(self, node, port, page=""):
        return self.lab.run(OUTSIDE, f"curl -sm3 http://{self._addresses[node]}:{port}/{page}").stdout.decode().strip()

    def find_other_answer(self, site, nodes, closed=()):
        """Return how the project answers otherwise than under Compose. closed: ports that no container has."""
        for node in nodes:
            for name, container in site.containers.items():
                wanted = {"": site.spell_page(name), **({"static/page": f"folder{site.folder}"} if container.has_files else {})}
                for page, text in wanted.items():
                    if (found := self.read_page(node, container.port, page)) != text:
                        return f"{name} answers {found!r} through {node}, and not {text!r}"
            for port in closed:
                if found := self.read_page(node, port):
                    return f"the port {port} of {node} still answers {found!r}"
        return None

    def execute(self, container, script, compose_node=None):
        """Return the output of a script in a container; None if it fails."""
        if compose_node:
            done = self.lab.run(compose_node, f"cd {self.directory}; docker compose exec -T {container} sh -c {shlex.quote(script)}")
        else:
            done = self.lab.run(self.living[0], f"osvc-ha exec {self.project} {container} sh -c {shlex.quote(script)}")
        return None if done.returncode else done.stdout.decode()

    def keep_logs(self, folder):
        line = "tail -n 100 /run/osvc_ha/projects/*.log /run/osvc_ha/node/node.log /var/lib/osvc_ha/projects/*/*.json; om mon; docker ps -a"
        for node in self.living:
            try:
                (folder / f"{node}.log").write_bytes(self.lab.run(node, f"{line}; osvc-ha status; journalctl --since -5min").stdout)
            except LabError as error:
                self.say(str(error))
