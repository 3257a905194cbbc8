"""A laptop, n4, and its user without root reach n1 and n2 through a real sshd. n3 has no power."""

import json
import shlex
import sys
from pathlib import Path

import pytest

from osvc_ha import PROGRAM
from tests.support.folders.folder_nodes import WHY_NOT
from tests.support.nodes import namespaces

TREE = Path(__file__).parents[3]
NODE_PROGRAM = f"""#!{sys.executable}
import sys
sys.path.insert(0, {str(TREE)!r})
from tests.support.calls.remote_node import run
run(sys.argv[1:])
"""
# The laptop has what macOS has of Python's modules.
LAPTOP_PROGRAM = f"""#!{sys.executable}
import os, resource, select, socket, sys
for module, names in (
    (os, "O_PATH O_TMPFILE O_NOATIME memfd_create pidfd_open eventfd setns unshare sched_getaffinity getxattr splice copy_file_range"),
    (socket, "AF_NETLINK AF_PACKET SO_PEERCRED SO_MARK SO_BINDTODEVICE TCP_USER_TIMEOUT TCP_KEEPIDLE"),
    (select, "epoll"),
    (resource, "prlimit"),
):
    for name in names.split():
        vars(module).pop(name, None)
sys.modules["inotify_simple"] = None
from osvc_ha.cli import main
main()
"""
HOME = "/var/ann"
CONFIG = """
Host admin
    HostName n1
    User deploy
Host guest
    HostName n1
    User guest
Host *
    User root
    StrictHostKeyChecking accept-new
    RequestTTY force
    RemoteCommand tmux attach
"""


class Laptop:
    """Types commands as the user ann."""

    def __init__(self, machines):
        self.machines = machines

    def spell(self, line):
        return ["setpriv", "--reuid=ann", "--regid=ann", "--clear-groups", "env", f"HOME={HOME}", "bash", "-c", f"cd; {line}"]

    def type(self, line):
        return self.machines.run("n4", self.spell(line), 100)

    def must(self, line):
        done = self.type(line)
        assert done.code == 0, done.out + done.err
        return done.out

    def see(self, line):
        """Return what has reached a stand-in."""
        return json.loads(self.must(line))

    def write(self, directory, files):
        for name, text in files.items():
            path = shlex.quote(f"{directory}/{name}")
            self.must(f'mkdir -p "$(dirname {path})"; printf %s {shlex.quote(text)} >{path}')

    def list_parcels(self, node="n1"):
        return self.machines.shell(node, "find /var/tmp -maxdepth 1 -name 'osvc-ha-sent-*'").split()


@pytest.fixture(scope="package")
def machines():
    if WHY_NOT:
        pytest.skip(WHY_NOT)
    found = namespaces.Machines(4)
    try:
        found.boot("n4", namespaces.Contents(files={"/usr/local/bin/osvc-ha": LAPTOP_PROGRAM, f"{HOME}/.ssh/config": CONFIG}))
        # The checkout or its Python may lie below /root.
        found.shell("n4", f"chmod 755 /usr/local/bin/osvc-ha /root; useradd -d {HOME} ann; chown -R ann: {HOME}")
        key = Laptop(found).must("ssh-keygen -qt ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub")
        files = {PROGRAM: NODE_PROGRAM, "/etc/ssh/laptop": key, "/etc/sudoers.d/deploy": "deploy ALL=(root) NOPASSWD: ALL\n"}
        for name in ("n1", "n2"):
            found.boot(name, namespaces.Contents(files=files))
            found.shell(name, f"chmod 755 {PROGRAM}; chmod 644 /etc/ssh/laptop; useradd -d / deploy; useradd -d / guest")
            found.shell(name, f"ssh-keygen -qt ed25519 -N '' -f {namespaces.HOST_KEY}")
            engine = f"-o SetEnv=DOCKER_HOST=tcp://{namespaces.OUTSIDER}:2001"
            found.start_sshd(name, f"-h {namespaces.HOST_KEY} -o AuthorizedKeysFile=/etc/ssh/laptop {engine}")
        Laptop(found).must("for node in n1 n2; do ssh -To RemoteCommand=none $node true; done")
        yield found
    finally:
        found.close()


@pytest.fixture
def laptop(machines):
    yield Laptop(machines)
    for name in ("n1", "n2"):
        machines.heal(name)
        machines.shell(name, "rm -f /run/agent /run/calls /run/then /root/.bashrc")
