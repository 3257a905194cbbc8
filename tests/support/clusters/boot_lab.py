"""A cluster on nodes that boot, made by pasting docs/start.md. The agents keep their own timers, and run in units of systemd."""

from __future__ import annotations

import json
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

from osvc_ha.cluster.agent_words import spelled
from osvc_ha.host import Completed
from osvc_ha.lab.mongo_program import find_mongod
from tests.support.calls.pasted import NODES, Block, blocks, packages_in, page
from tests.support.clusters import opensvc2
from tests.support.clusters.agent_lab import ADMIT_OUTSIDER, CRASH, CRASH_FILE, Agent, Blueprint
from tests.support.clusters.ha_lab import TEMPLATES, HaLab
from tests.support.inputs import released
from tests.support.nodes import boot_image
from tests.support.nodes.booting import UNITS, BootingMachines
from tests.support.nodes.far_machines import FarMachines
from tests.support.nodes.namespaces import Contents

PATIENCE = 300.0
CLONE = "/root/osvc_ha"
# What the vendor's package of agent 3 has in its unit, and a cluster notices: the order, the watchdog, and servers that outlive a stop.
UNIT_3 = """[Unit]
After=network-online.target multi-user.target
[Service]
Type=notify
ExecStart=/usr/bin/om daemon run
ExecStop=/usr/bin/om daemon stop
User=root
Slice=opensvc.slice
Delegate=yes
KillMode=process
Restart=on-failure
WatchdogSec=5s
TimeoutStopSec=5m
[Install]
WantedBy=multi-user.target
"""
READY = {"2.1": "om daemon running", "3": "om cluster config show && om cluster ls"}
# Not every kernel has /proc/sysrq-trigger, by which the agents crash a node without quorum. So a hook tells booting.py as well.
CRASH_EVENTS = {"2.1": "crash reboot", "3": "NodeSplitAction"}
FOR_A_PERSON = ("has set aside files", "frozen, so the agent starts nothing")
FIX = "osvc-ha doctor --fix --yes"
# The doctor's checks that no node on this machine can pass.
BEYOND = ("open files",) if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 65536 else ()
# Nodes have it at the same path, which is compiled into its programs.
POSTGRES_17 = Path(sys.prefix, "versions", "postgresql-17")
# These add the vendor's packages, which the node has.
INSTALLED = ("curl ", "echo 'deb ")


def packaged(agent: Agent, image: Path) -> Contents:
    """A node as the agent's package leaves it, and MongoDB's."""
    own = agent.contents("n1", Blueprint(nodes=()))
    mongod = Path(find_mongod()).resolve()
    mounts, links = {"/opt/mongodb": str(mongod.parents[1])}, {"/usr/bin/mongod": "/opt/mongodb/bin/mongod"}
    if POSTGRES_17.exists():
        mounts[str(POSTGRES_17)] = str(POSTGRES_17)
    if agent.version == "3":
        return Contents(
            {**mounts, "/usr/bin/om": own.links["/usr/bin/om"]}, {f"{UNITS}/opensvc-server.service": UNIT_3, CRASH_FILE: CRASH}, links
        )
    checkout = own.mounts["/usr/share/opensvc"]
    files = {f"{folder}/.keep": "" for folder in (*opensvc2.DIRECTORIES, "/etc/opensvc")} | {
        "/etc/default/opensvc": opensvc2.DEFAULTS,
        CRASH_FILE: CRASH,
    }
    for unit in ("opensvc-agent.service", "opensvc-services.service"):
        files[f"{UNITS}/{unit}"] = Path(checkout, "bin/init", f"systemd.{unit}").read_text()
    mounts |= {f"/usr/share/opensvc/{name}": f"{checkout}/{name}" for name in ("bin", "opensvc")}
    # As opensvc2.agent does, for the node's Python.
    compiling = 'mount --bind "$1" "$0/mnt" && chroot "$0" python3 -B -m compileall -qq /mnt'
    subprocess.run(["unshare", "--mount", "sh", "-c", compiling, image, f"{checkout}/opensvc"], capture_output=True, check=False)
    versioned = boot_image.TREE / "build" / "agent-version"
    shutil.copytree(f"{checkout}/opensvc/utilities/version", versioned, dirs_exist_ok=True)
    (versioned / "version.py").write_text(opensvc2.VERSION)
    mounts[str(Path(opensvc2.VERSION_FILE).parent)] = str(versioned)
    return Contents(mounts, files, {**links, **own.links})


def add_options(found: Iterable[Block], after: str, options: str) -> list[Block]:
    """A page's blocks, with more options after these words. The tests' writers are outside of the nodes, and have to be admitted."""
    return [replace(one, text=one.text.replace(after, f"{after} {options}")) for one in found]


class FarBootingMachines(FarMachines, BootingMachines):
    """Nodes that boot, and reach each other through the delay line."""


class BootLab(HaLab):
    """n1, n2 and n3 with the Redis of docs/start.md. n4 has no power yet.

    round_trip: in seconds. release: the commit that the nodes install; None for this tree. power_cuts: by time.monotonic.
    """

    python = "/opt/osvc-ha/bin/python"

    def __init__(self, agent: Agent, debian: str, round_trip: float = 0.0, release: str | None = None) -> None:
        self._begin(agent, NODES)
        self._release = release
        count, image = len(NODES) + 1, boot_image.image(debian)
        self.machines: BootingMachines = FarBootingMachines(count, round_trip, image) if round_trip else BootingMachines(count, image)
        self.power_cuts: list[float] = []
        self._contents = packaged(agent, image)
        self._printed = ""

    def start(self) -> None:
        """The page, up to its first write and its doctor."""
        for name in NODES:
            self.unpack(name)
        start = add_options(blocks(self.agent.version), "redis.conf", ADMIT_OUTSIDER)
        self.paste(start, "1. The agent", "2. osvc_ha", "3. Redis")
        hook = f"hook#crash.events={CRASH_EVENTS[self.agent.version]}", f"hook#crash.command=/bin/sh {CRASH_FILE}"
        self.shell("n1", spelled(self.agent.version, "cluster_set", *hook))

    def add_databases(self) -> None:
        """MongoDB and PostgreSQL by their tutorials, with small caches."""
        small = "--env cache_mb=256 --env oplog_mb=990"
        self.paste(add_options(blocks(self.agent.version), "mongodb.conf", f"{small} {ADMIT_OUTSIDER}"), "MongoDB")
        self.paste(add_options(page("postgres", self.agent.version), "create postgres prod/svc/pg", ADMIT_OUTSIDER), "Deploy")
        self.await_serving()

    def unpack(self, name: str) -> None:
        """A new machine, with a clone in /root/osvc_ha."""
        self.boot(name)
        self.machines.run(name, ["systemctl", "is-system-running", "--wait"], PATIENCE)
        if self._release is None:
            self.update_clone(name)
            return
        self.shell(name, f"rm -r {boot_image.VIRTUALENV} && mv {boot_image.DEBIANS_VIRTUALENV} {boot_image.VIRTUALENV}")
        clone = self.file(name, CLONE)
        clone.mkdir()
        released.unpack(".", clone, self._release)
        # The releases cannot import a project where the nodes' image stores differ.
        self.file(name, "/etc/docker/daemon.json").unlink(missing_ok=True)

    def update_clone(self, name: str) -> None:
        """Put this tree in the place of a node's clone, as `git pull` would."""
        self.shell(name, f"rm -rf {CLONE}")
        boot_image.copy_tree(self.file(name, CLONE))

    def boot(self, name: str, plugged: bool = True) -> None:
        """Power a node on. systemd starts its agent."""
        self.machines.boot(name, self._contents, plugged)

    def cut_power(self, *names: str) -> None:
        """All of them lose their network before any loses its disk."""
        self.power_cuts.append(time.monotonic())
        for name in names:
            self.machines.cut(name)
        for name in names:
            self.machines.kill(name)

    def shut_down(self, name: str, line: str = "reboot") -> None:
        """Until the node is off. A container ends at a reboot too, so the caller boots it again."""
        # systemd sends SIGSTOP to all processes. The reader's nsenter would stop too, and keep the node's last process from ending.
        if name in self._readers:
            self._readers[name].close()
        self.machines.run(name, ["sh", "-c", line])
        self.wait(f"{name} is off", lambda: not self.machines.running(name))

    def osvc_ha(self, name: str, *words: str, seconds: float = PATIENCE) -> Completed:
        """The program that the page has installed."""
        return self.machines.run(name, ["/opt/osvc-ha/bin/osvc-ha", *words], seconds)

    def _poll_snapshot(self, name: str) -> dict[str, Any]:
        """The node's reader imports this tree's modules, which a release lacks."""
        return self.snapshot(name) if self._release else super()._poll_snapshot(name)

    def status(self, name: str, *words: str) -> tuple[int, dict[str, Any]]:
        """The exit code and the document of `osvc-ha status`."""
        done = self.osvc_ha(name, "status", *words, "--format", "json")
        assert done.out, f"no status from {name}: {done}; these nodes run: {self.alive()}"
        document = json.loads(done.out)
        self.seen = f"{name}: {done.code}: {document.get('error') or (document['reasons'], document['stores'])}"
        return done.code, document

    def await_serving(self, name: str = "") -> None:
        """Until `osvc-ha status` ends with 0, or names only what a fault leaves for a person."""
        name = name or self.alive()[0]
        self.wait("everything serves", lambda: self._is_at_rest(name) and self._has_recovered(name))

    def _has_recovered(self, name: str) -> bool:
        code, document = self.status(name)
        if code != 6:
            return code == 0
        troubled = {"", *(path for path, state in document["states"].items() if state == "degraded")}
        reasons = [one["why"] for one in document["reasons"] if one["path"] in troubled]
        return bool(reasons) and all(any(words in why for words in FOR_A_PERSON) for why in reasons)

    def _is_at_rest(self, name: str) -> bool:
        """A status takes a second of CPU from the starts that it waits for. The node's reader takes far less."""
        try:
            services = self.cluster(name).objects.values()
        except AssertionError as error:
            self.seen = str(error)
            return False
        instances = (one for service in services for one in service.instances.values())
        return not any(one.state in ("starting", "provisioning") for one in instances)

    def frozen(self, name: str) -> bool:
        """Has the node its agent's flag?"""
        return self.file(name, "/var/lib/opensvc/node/frozen").exists()

    def is_held(self, name: str) -> bool:
        """Has its agent ended its rejoin, while osvc_ha keeps the node frozen?"""
        return self.frozen(name) and "starts nothing" in self.osvc_ha(name, "status").out

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        """The agents' own timers need more patience than those of the other labs."""
        give_up = time.monotonic() + PATIENCE
        while not condition():
            assert time.monotonic() < give_up, f"not in time: {what}; seen last: {self.seen}"
            time.sleep(1.0)

    def template(self, name: str) -> str:
        """The installed file."""
        return f"{TEMPLATES}/{self.agent.version}/{name}.conf"

    def follow(self, name: str, section: str, node: str = "") -> str:
        """A section of a page. node: in place of the one that it has as its example."""
        found = [replace(one, nodes=(node,)) if node else one for one in page(name, self.agent.version) if one.section == section]
        assert found, f"docs/{name}.md has no commands under {section}"
        return self.paste(found, section)

    def do_task(self, name: str, section: str, node: str = "") -> str:
        """Follow a page that has no loop of its own, and wait until everything serves again."""
        printed = self.follow(name, section, node)
        self.await_serving()
        return printed

    def leaders(self) -> dict[str, str]:
        """The leading node of each system."""
        return {one["system"]: one["leader"] for one in self.status("n1")[1]["stores"]}

    def paste(self, found: Any, *sections: str) -> str:
        """The blocks of these sections; what the last command printed."""
        for block in (one for one in found if one.section in sections):
            for command in (one for one in block.commands if not one.startswith(INSTALLED)):
                began = time.monotonic()
                self._printed = self._on_each(block, command.replace("TOKEN", self._printed.strip()))
                print(f"{time.monotonic() - began:5.1f} s: {' '.join(block.nodes)}: {command}", flush=True)
        return self._printed

    def install_packages(self, name: str, *packages: str) -> str:
        """What apt-get would do. The image has the files, and Debian starts each server that it installs."""
        units = " ".join(boot_image.HELD.get(package, "") for package in packages).strip()
        return self.shell(name, f"dpkg-query --show {' '.join(packages)}" + (f" && systemctl enable --now {units}" if units else ""))

    def _fix(self, name: str) -> str:
        """The doctor fixes one node after the other. No node can have more open files than this machine allows."""
        done = self.machines.run(name, [*FIX.split(), "--format=json"], PATIENCE * len(self.names))
        failed = [one for one in json.loads(done.out)["fixes"] if one["error"] and one["check"] not in BEYOND]
        assert failed == [] and (done.code == 0 or BEYOND), done
        return done.out

    def _try_first_write(self, name: str, command: str) -> bool:
        """A cluster whose set-up fails is powered off before its logs are printed, so the failure has to tell the cause."""
        done = self.machines.run(name, ["sh", "-c", command])
        if "OK" not in done.out:
            self.seen = f"{done.out}{done.err}{self.osvc_ha(name, 'status').out}"
        return "OK" in done.out

    def _on_each(self, block: Block, command: str) -> str:
        if command == "reboot":
            # Not in the pool: a node ends with the thread that has booted it.
            (name,) = block.nodes
            self.shut_down(name)
            self.boot(name)
            self.wait(f"the agent of {name}", lambda: self.serves(name))
            return ""

        def run(name: str) -> str:
            if command.startswith("apt-get "):
                return self.install_packages(name, *packages_in(command))
            if self._release and command.startswith("python3.15 -m venv") and block.section == "2. osvc_ha":
                return self.shell(name, command.replace("python3.15", "python3"))
            if command.endswith("set hello world"):
                # The page says to repeat it.
                self.wait("the first write", lambda: self._try_first_write(name, command))
            if command.startswith(("om ", "/opt/osvc-ha/bin/osvc-ha ")):
                # Nobody types as quickly as this: a daemon may just have started.
                self.wait(f"the agent of {name}", lambda: self.machines.run(name, ["sh", "-c", READY[self.agent.version]]).code == 0)
            return self._fix(name) if command == FIX else self.shell(name, command)

        with ThreadPoolExecutor(1 if " join " in command else len(block.nodes)) as pool:
            return list(pool.map(run, block.nodes))[-1]
