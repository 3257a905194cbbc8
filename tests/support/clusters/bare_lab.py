"""Servers as a provider hands them over: a bare distribution and sshd. Beside them is a laptop with osvc_ha, which runs `init`."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from osvc_ha.host import Completed, Host
from tests.support.clients.writers import OutsideRun
from tests.support.clusters.agent_lab import WITHOUT_DRBD, Agent, Blueprint
from tests.support.clusters.boot_lab import PATIENCE, UNIT_3, BootLab
from tests.support.dns.outside_knot import outside_knot
from tests.support.dns.pebble import make_ca_certificate, start_pebble
from tests.support.nodes import boot_image
from tests.support.nodes.booting import BootingMachines
from tests.support.nodes.namespaces import OUTSIDER, PATH, Contents, address_of
from tests.support.nodes.package_hosts import AUTHORITIES, HOSTS, PackageHosts, start_thread

NODES = ("n1", "n2", "n3")
SPARES = ("n4", "n5")
INIT_SECONDS = 1800
APT = "DEBIAN_FRONTEND=noninteractive apt-get -qq --no-install-recommends"
SSH = '#!/bin/sh\nexec /usr/bin/ssh -F none -i ~/.ssh/id_ed25519 -o UserKnownHostsFile="$HOME/.ssh/known_hosts" "$@"\n'


class Inbox(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.messages.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()


class BareMachines(BootingMachines):
    """Machines with a default route, each of its own distribution."""

    def __init__(self, images: Mapping[str, Path]) -> None:
        super().__init__(len(images), images["n1"])
        self._images = images

    def boot(self, name: str, contents: Contents, plugged: bool = True) -> None:
        self._image = self._images[name]
        super().boot(name, contents, plugged)

    def _connect(self, name: str) -> None:
        super()._connect(name)
        self._ip(f"route add default via {OUTSIDER}", name)


class BareLab(BootLab):
    """n1, n2 and n3 run. n4 and n5 have no power yet. systems: those of boot_image.BARE, for the nodes in turn.

    mounts: a place on each node -> the folder of this machine from which a test makes an image there.
    """

    def __init__(self, agent: Agent, systems: str = "13", mounts: Mapping[str, str] | None = None) -> None:
        self._mounts = dict(mounts or {})
        self._begin(agent, NODES)
        self._release = None
        self.power_cuts = []
        self._printed = ""
        self._outsiders = ExitStack()
        named = systems.split(",")
        self.machines = BareMachines(
            {name: boot_image.make_bare(named[place % len(named)]) for place, name in enumerate((*NODES, *SPARES))}
        )
        self.home = Path(tempfile.mkdtemp(prefix="osvc_ha-laptop-"))
        om = agent.contents("n1", Blueprint(nodes=())).links["/usr/bin/om"]
        self._hosts = PackageHosts(self.machines, om, UNIT_3, self.home / "vendor")
        (self.home / ".ssh").mkdir()
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.home / ".ssh/id_ed25519"], check=True)
        # OpenSSH asks the account for its home, and not the variable.
        (self.home / "ssh").write_text(SSH)
        (self.home / "ssh").chmod(0o755)
        variables = [f"HOME={self.home}", f"PATH={self.home}:{Path(sys.executable).parent}:{PATH}", "LANG=C.UTF-8"]
        self.laptop = self.machines.outside(["env", "-i", *variables])

    def start(self) -> None:
        for name in NODES:
            self.unpack(name)

    def close(self) -> None:
        self._outsiders.close()
        super().close()
        self._hosts.close()
        shutil.rmtree(self.home)

    def boot(self, name: str, plugged: bool = True, host_name: str = "") -> None:
        """Debian's installer has put the server's own name on loopback, and no other node's name anywhere."""
        files = {
            "/etc/hostname": f"{host_name or name}\n",
            "/etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {host_name or name}\n{HOSTS}",
            "/etc/resolv.conf": f"nameserver {OUTSIDER}\n",
            "/root/.ssh/authorized_keys": (self.home / ".ssh/id_ed25519.pub").read_text(),
            str(AUTHORITIES): self._hosts.authorities,
            "/usr/local/share/ca-certificates/lab.crt": self._hosts.authorities,
        }
        self.machines.boot(name, Contents(self._mounts, files), plugged)

    def unpack(self, name: str, host_name: str = "") -> None:
        """Rent a new server, and log in to it once."""
        self.boot(name, host_name=host_name)
        self.machines.run(name, ["systemctl", "is-system-running", "--wait"], PATIENCE)
        self.shell(name, f"mkdir -p /etc/opensvc; printf %s '{WITHOUT_DRBD}' >/etc/opensvc/node.conf")
        known = self.home / ".ssh/known_hosts"
        address = self.machines.addresses[name]
        others = [line for line in (known.read_text() if known.exists() else "").splitlines(True) if not line.startswith(f"{address} ")]
        known.write_text("".join(others) + f"{address} {self.shell(name, 'cat /etc/ssh/ssh_host_ed25519_key.pub')}")

    def rent_anew(self, name: str, address: str) -> None:
        """Give up a server that is off. Another one gets its host name."""
        (self.machines.directory / name).unlink()
        self.machines.addresses[name] = address
        self.unpack(name)

    def install_own(self, name: str, *packages: str) -> None:
        """Install what a server's owner uses there."""
        self.shell(name, f"{APT} update && {APT} install {' '.join(packages)}")

    def serve_domain(self, zone: str, records: str = "") -> str:
        """Start the nodes' DNS server, which becomes ``dns``. Return the options with which `init` writes there."""
        self.dns, key = self._outsiders.enter_context(outside_knot(self.machines, 53, zone, records))
        (self.home / "tsig").write_text(key)
        return f"--domain {zone} --dns-server {OUTSIDER} --dns-key ~/tsig"

    def serve_inbox(self) -> tuple[list[bytes], str]:
        """Return the list that gets the cluster's messages, and the option with which `init` sends them there."""
        inbox = self._outsiders.enter_context(self.go_outside(HTTPServer, (OUTSIDER, 8025), Inbox))
        inbox.messages = []
        start_thread(inbox.serve_forever)
        self._outsiders.callback(inbox.shutdown)
        (self.home / "urls").write_text(f"json://{OUTSIDER}:8025/\n")
        return inbox.messages, "--messages-to ~/urls"

    def serve_certificates(self) -> str:
        """Start a CA that asks ``dns``, and return the URL for ACME. The laptop gets ca.pem for that URL, and root.pem for the sites."""
        make_ca_certificate(self.home, OUTSIDER)
        run = self._outsiders.enter_context(OutsideRun(self.machines))
        _, root = self.go_outside(lambda: start_pebble(run, self.home, OUTSIDER, (14000, 15000), self.dns.server, httpPort=80, tlsPort=443))
        (self.home / "root.pem").write_text(root)
        return f"https://{OUTSIDER}:14000/dir"

    def await_name(self, name: str, *nodes: str) -> None:
        """Wait until a name leads to these nodes, and to no others."""
        addresses = sorted(self.machines.addresses[node] for node in nodes)
        self.wait(f"{name} leads to {addresses}", lambda: self.dns.ask(name, "A") == addresses)

    def go_outside(self, function, *arguments):
        """Call a function in the network of the laptop."""
        with ThreadPoolExecutor(1, initializer=self.machines.join_network) as outside:
            return outside.submit(function, *arguments).result()

    def type_on_laptop(self, line: str, seconds: float = INIT_SECONDS) -> Completed:
        """Run a shell line there."""
        return Host().run([*self.laptop, "sh", "-c", line], seconds)

    def run_on_laptop(self, line: str) -> str:
        """Return the output of a line that has to succeed there. Its progress is shown meanwhile."""
        print(f"laptop: {line}", flush=True)
        done = subprocess.run([*self.laptop, "sh", "-c", line], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
        print(done.stdout, flush=True)
        assert done.returncode == 0, line
        return done.stdout

    def kill_at(self, line: str, step: str, seconds: float = 0) -> None:
        """Run a command there, and kill it so many seconds into a step. An earlier, killed one may have done that step."""
        with subprocess.Popen(
            [*self.laptop, "sh", "-c", f"exec {line}"], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        ) as run:
            for said in run.stderr:
                print(said, end="", flush=True)
                if " s  " in said and step in said:
                    with suppress(subprocess.TimeoutExpired):
                        run.wait(seconds)
                    run.kill()
                    return
        assert run.returncode == 0, f"{line} has failed before {step}"

    def alive(self) -> tuple[str, ...]:
        return tuple(name for name in self.machines.names if self.machines.running(name))


def name_logins(*nodes: str) -> str:
    """Return the servers as a person names them."""
    return " ".join(f"root@{address_of(node)}" for node in nodes)
