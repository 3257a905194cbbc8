"""`osvc-ha init` without --yes, from a laptop to a real sshd on three servers in namespaces: its plan, and what it refuses."""

import os
import pty
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from osvc_ha.host import Host
from tests.support.nodes import namespaces
from tests.support.nodes.namespaces import HOST_KEY, address_of

WHY_NOT = namespaces.why_not() or ("" if shutil.which("sshd") else "no sshd")
pytestmark = [pytest.mark.timeout(300), pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT)]
OSVC_HA = str(Path(sys.executable).with_name("osvc-ha"))
NODES = ("n1", "n2", "n3")
ALL = [f"root@{address_of(name)}" for name in NODES]
# What a server has of its own, and a namespace takes from this machine.
FURNISH = f"""
mkdir -p /run/systemd/system /root/.ssh; rm -f /etc/ssh/ssh_host_* /etc/machine-id; echo $RANDOM$(hostname) >/etc/machine-id
ssh-keygen -qt ed25519 -N '' -f {HOST_KEY}; cp {HOST_KEY}.pub /etc/ssh/ssh_host_ed25519_key.pub
rm -f /etc/os-release; printf 'ID=debian\\nVERSION_ID=13\\n' >/etc/os-release; echo 'echo Welcome' >/root/.bashrc
"""


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    """With the laptop's key beside them."""
    machines = namespaces.Machines(len(NODES))
    machines.key = tmp_path_factory.mktemp("key") / "id_ed25519"
    Host().run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(machines.key)])
    try:
        for name in NODES:
            machines.boot(name, namespaces.Contents())
            machines.shell(name, f"{FURNISH}echo {shlex.quote(machines.key.with_suffix('.pub').read_text())} >/root/.ssh/authorized_keys")
            machines.start_sshd(name, f"-h {HOST_KEY} -p 22 -p 2222")
        yield machines
    finally:
        machines.close()


class Laptop:
    def __init__(self, machines, home):
        self.machines = machines
        self.home = home
        (home / ".ssh").mkdir()
        shutil.copy(machines.key, home / ".ssh")
        self.known = home / ".ssh/known_hosts"
        self.keys = {name: machines.shell(name, f"cat {HOST_KEY}.pub") for name in NODES}
        self.known.write_text("".join(f"{address_of(name)} {key}" for name, key in self.keys.items()))

    def spell(self, *words):
        return self.machines.outside(["env", "-i", f"HOME={self.home}", f"PATH={os.environ['PATH']}", OSVC_HA, *words])

    def init(self, *words):
        return Host().run(self.spell("init", *words), 120)


@pytest.fixture
def laptop(servers, tmp_path):
    return Laptop(servers, tmp_path)


def test_the_plan_names_each_server_and_changes_none(laptop):
    """Also through an alias of ssh's config with another port and key, and past a login that prints."""
    (laptop.home / ".ssh/id_ed25519").rename(laptop.home / "key")
    config = (
        f"Host Web\n HostName {address_of('n1')}\n Port 2222\n HostKeyAlias {address_of('n1')}\nHost *\n User root\n IdentityFile ~/key\n"
    )
    (laptop.home / ".ssh/config").write_text(config)
    done = laptop.init("Web", *ALL[1:])
    assert done.code == 0, done
    assert "Web (Debian 13) becomes the node n1" in done.out and "to install on n1, n2, n3: OpenSVC's agent 3" in done.out
    assert "n1, n2, n3 become a cluster" in done.out
    assert "UDP port 1239" in done.out and done.out.endswith("add --yes to do this\n")
    assert laptop.machines.run("n1", ["test", "-e", "/var/cache/osvc_ha"]).code == 1


def test_a_changed_host_key_is_refused(laptop):
    """With --yes too, and the file stays."""
    wrong = laptop.known.read_text().replace(laptop.keys["n2"], laptop.keys["n3"])
    laptop.known.write_text(wrong)
    done = laptop.init(*ALL, "--yes")
    assert (done.code, done.out, laptop.known.read_text()) == (4, "", wrong)
    assert f"{ALL[1]}: its host key has changed" in done.err and f"ssh-keygen -R '{address_of('n2')}'" in done.err


def test_a_new_host_key_needs_a_person(laptop):
    """Without a terminal it is refused. On one it is asked for, and ssh knows it afterwards."""
    laptop.known.unlink()
    done = laptop.init(*ALL)
    assert done.code == 4 and "is not known here" in done.err and not laptop.known.exists()
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"y\ny\ny\n")
        assert subprocess.run(laptop.spell("init", *ALL), stdin=terminal, stdout=terminal, stderr=terminal, timeout=120).returncode == 0
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert Host().run(["ssh-keygen", "-F", address_of("n3"), "-f", str(laptop.known)]).code == 0
    assert laptop.init(*ALL).code == 0


@pytest.mark.parametrize(
    ("server", "code", "words"),
    [
        (f"nobody@{address_of('n3')}", 2, "refuses the login of nobody"),
        (f"root@{address_of('n3')}:23", 3, "Connection refused"),
        ("root@", 2, "is no server for ssh"),
        (f"root@{address_of('n3')}:port", 2, "is no server for ssh"),
        (f"{address_of('n3')},{address_of('n4')}", 2, "is no server for ssh"),
    ],
)
def test_a_wrong_login_is_named(laptop, server, code, words):
    """In one line."""
    done = laptop.init(*ALL[:2], server, "--yes")
    assert (done.code, done.err.count("\n")) == (code, 1) and server in done.err and words in done.err, done


def test_one_server_under_two_names_is_refused(laptop):
    """It has the same host name, machine id and host key as itself, like a clone."""
    laptop.known.write_text(f"{laptop.known.read_text()}[{address_of('n1')}]:2222 {laptop.keys['n1']}")
    done = laptop.init(*ALL[:2], f"{ALL[0]}:2222", "--yes")
    assert done.code == 2 and "the same host name n1 and machine id and ssh host key" in done.err, done
