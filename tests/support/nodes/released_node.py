"""One node on which a release has run, and today's version is installed. A snapshot stands in for the agent."""

import json
import shlex
import shutil
import sys

from osvc_ha import PROGRAM
from osvc_ha.lab.processes import wait_until
from tests.support.inputs.released import unpack

CLI = f"{sys.executable} -m osvc_ha.cli"
SNAPSHOT = "/root/cluster.json"
SHOP = "prod/svc/shop"
RELEASE_PROGRAM = f"""#!{sys.executable}
import sys
sys.path.insert(0, "/root/release")
from osvc_ha.cli import main
sys.argv += ["--snapshot", "{SNAPSHOT}"]
main()
"""
MIGRATE = """
from osvc_ha.admin.install import migrating
from osvc_ha.host import Host
for step in migrating.run_migrations(migrating.list_migrations(), False, False, Host()).steps:
    print(step.arg("number"))
"""


class Node:
    """Has the service shop. PROGRAM is a release, and CLI is this version."""

    def __init__(self, machines, folder):
        self.machines = machines
        self.folder = folder

    def run(self, line):
        return self.machines.run("n1", ["sh", "-c", line], 120)

    def sh(self, line):
        return self.machines.shell("n1", line).strip()

    def install_release(self, release):
        unpack("osvc_ha", self.folder, release)
        shutil.copytree(self.folder / "osvc_ha", f"/proc/{self.machines.process('n1')}/root/root/release/osvc_ha")
        self.install_program(RELEASE_PROGRAM)

    def install_program(self, script):
        self.sh(f"printf %s {shlex.quote(script)} >/root/osvc-ha; chmod +x /root/osvc-ha")
        self.sh(f"mkdir -p $(dirname {PROGRAM}); ln -sf /root/osvc-ha {PROGRAM}")

    def declare(self, config, path=SHOP):
        objects = {path: {"scope": ["n1"], "instances": {"n1": {"avail": "up"}}, "config": config}}
        nodes = {"n1": {"alive": True, "labels": {"osvc_ha_address": self.machines.addresses["n1"]}}}
        head = {"format": "osvc-ha-snapshot", "version": 1, "local": "n1", "cluster": {"id": "lab", "name": "lab"}}
        self.sh(f"echo '{json.dumps({**head, 'nodes': nodes, 'objects': objects})}' >/root/new; mv /root/new {SNAPSHOT}")

    def begin_node_process(self):
        self.sh(f"setsid {CLI} node --snapshot {SNAPSHOT} >/root/node.log 2>&1 </dev/null &")
        wait_until("the node process", lambda: "has begun" in self.run("cat /root/node.log").out, 60, 0.1)

    def start_by_release(self, system, keywords):
        self.sh(f"OPENSVC_NAME={SHOP} OPENSVC_RID=app#1 {keywords} {PROGRAM} resource {system} start")

    def call(self, system, verb, keywords):
        return self.run(f"OPENSVC_NAME={SHOP} OPENSVC_RID=app#1 {keywords} {CLI} resource {system} {verb} --snapshot {SNAPSHOT}")

    def migrate(self):
        """Return the number of each change's migration."""
        return self.sh(shlex.join([sys.executable, "-c", MIGRATE])).split()

    def is_running(self, pid):
        return self.run(f"test -e /proc/{pid}/fd/0").code == 0


def label_port(port):
    return {"env": {"osvc.l4.enable": "true", "osvc.l4.port": str(port), "osvc.l4.target_port": "9"}}
