"""Visitors who go by name, through Knot, and trust Pebble's certificates. Each site's steps begin where the one before has ended."""

from __future__ import annotations

import base64
import json
import shutil
import threading
import time
from pathlib import Path

from tests.soak.operator.stage import BUILD, Stage, Wrong
from tests.soak.run import say
from tests.support.clusters.held_lab import NODES, OUTSIDE, TREE
from tests.support.dns.dns_servers import KEY, KNOT, KNOT_KEY, KNOT_ZONE, START_OF_ZONE, ZONE
from tests.support.nodes.namespaces import OUTSIDER, address_of
from tests.support.sites.spanned_nodes import SERVE

HOME = TREE / "build/visitors"
CA = f"https://{OUTSIDER}:14000/dir"
SECRET = base64.b64encode(b"a key for this lab and no other.").decode()
OFFICE, STRANGER = "203.0.113.77", "203.0.113.78"
SHOP, WIKI = f"shop.{ZONE}", f"wiki.{ZONE}"
# Each of these names leads to one node for good, so the CA has to ask that one.
THROUGH = {f"through-{node}.{ZONE}": address_of(node) for node in NODES}
BUILD_PROXY = """cd $(mktemp -d); chmod 755 .; mkdir -p tmp usr/bin; cat >usr/bin/{0}; chmod +x usr/bin/{0}
cp -L --parents /lib*/ld-linux* $(ldd usr/bin/{0} | grep -o '=> /[^ ]*' | cut -c4-) .
tar -c . | docker import -c 'ENTRYPOINT ["{0}"]' -c 'ENV PATH=/usr/bin' - {0}:v3"""
EDGE = {"edge": {"external": True}}
USUAL = {"restart": "always", "networks": ["edge"]}
PAGES = {"image": "pages:1", "command": SERVE, "environment": {"WHO": "article", "VERSION": "${VERSION}"}, **USUAL}
WORKER = {**PAGES, "command": ["sh", "-c", "trap exit TERM; sleep 1d & wait"], "networks": ["default"]}


class Visits:
    """A site is a subclass. answers: (a visitor's address, a URL) -> the text. projects: name -> its Compose file. files: of `front`."""

    answers: dict
    projects: dict
    files: dict
    program: Path

    def __init__(self, lab):
        self.lab = lab
        self.stage = Stage(lab, "front", say)

    def put(self, node, file, text):
        self.lab.shell(node, f"umask 077; mkdir -p {Path(file).parent}; cat >{file}", given=text.encode())

    def resolve(self, name):
        return sorted(self.lab.shell(OUTSIDE, f"kdig @{OUTSIDER} +short {name} A").split())

    def spell_fetch(self, source, url, address):
        name = url.partition("/")[0]
        return f"curl -sS --noproxy '*' -m 5 --cacert {HOME}/root.pem --interface {source} --resolve {name}:443:{address} https://{url}"

    def fetch(self, source, url, address):
        done = self.lab.run(OUTSIDE, self.spell_fetch(source, url, address))
        return (done.stdout + done.stderr).decode().strip()

    def await_answers(self, nodes, wiki_nodes=None):
        """Each name leads to these nodes, and each of them answers as Compose did."""

        def find_difference():
            for (source, url), expected in self.answers.items():
                name = url.partition("/")[0]
                addresses = sorted(map(address_of, wiki_nodes if wiki_nodes and name == WIKI else nodes))
                if self.resolve(name) != addresses:
                    return f"{name} leads to {self.resolve(name)}"
                for address in addresses:
                    if (found := self.fetch(source, url, address)) != expected:
                        return f"{url} at {address} answers {source}: {found!r}"
            return None

        self.stage.wait(find_difference)
        say(f"    all answers are right through {', '.join(nodes)}")

    def await_status(self):
        self.stage.wait(lambda: done.stdout.decode() if (done := self.lab.run("n1", "osvc-ha status")).returncode else None)

    def set_up_node(self, node):
        self.lab.shell(node, f"ip route replace 203.0.113.0/24 dev eth0; rm /etc/resolv.conf; echo nameserver {OUTSIDER} >/etc/resolv.conf")
        # As with current Docker.
        self.lab.shell(node, "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables")

    def start_servers(self):
        self.stop_servers()
        shutil.rmtree(HOME, ignore_errors=True)
        (HOME / "db").mkdir(parents=True)
        records = {**THROUGH, SHOP: address_of("n1"), WIKI: address_of("n1")}
        zone = START_OF_ZONE.format(zone=ZONE, address=OUTSIDER) + "".join(f"{name}. A {address}\n" for name, address in records.items())
        (HOME / "zone").write_text(zone)
        keys = KNOT_KEY.format(name=KEY, algorithm="hmac-sha256", secret=SECRET)
        zones = KNOT_ZONE.format(zone=ZONE, file=HOME / "zone")
        settings = {"keys": keys, "names": KEY, "policy": "", "actions": "update, transfer", "zones": zones}
        (HOME / "knot.conf").write_text(KNOT.format(address=OUTSIDER, port=53, directory=HOME, **settings))
        ends = {"listenAddress": f"{OUTSIDER}:14000", "managementListenAddress": f"{OUTSIDER}:15000", "httpPort": 80, "tlsPort": 443}
        (HOME / "pebble.json").write_text(json.dumps({"pebble": {**ends, "certificate": "ca.pem", "privateKey": "ca.key"}}))
        pebble = f"env PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 pebble -config pebble.json -dnsserver {OUTSIDER}:53"
        self.lab.shell(
            OUTSIDE,
            f"""set -e; cd {HOME}; for one in {OFFICE} {STRANGER}; do ip address replace $one/24 dev bridge0; done
            openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -addext subjectAltName=IP:{OUTSIDER} -keyout ca.key -out ca.pem
            setsid knotd -c knot.conf >knot.log 2>&1 </dev/null & echo $! >pids
            setsid {pebble} >pebble.log 2>&1 </dev/null & echo $! >>pids
            curl -fsS --noproxy '*' --retry 9 --retry-connrefused --cacert ca.pem -o root.pem https://{OUTSIDER}:15000/roots/0""",
        )

    def stop_servers(self):
        self.lab.run(OUTSIDE, f"kill $(cat {HOME}/pids); rm {HOME}/pids")

    def start_compose(self):
        for node in NODES:
            self.set_up_node(node)
            self.lab.shell(node, f"om node config update --set labels.osvc_ha_public_address={address_of(node)}")
        self.lab.shell("n1", BUILD_PROXY.format(self.program.name), given=self.program.read_bytes())
        self.lab.shell("n1", f"{BUILD.format(version=1, name='pages:1')}; docker network create edge")
        for name, text in {**self.files, "ca.pem": (HOME / "ca.pem").read_text()}.items():
            self.put("n1", f"/srv/front/{name}", text)
        self.put("n1", "/srv/wiki/.env", "VERSION=1\n")
        for name, document in self.projects.items():
            self.put("n1", f"/srv/{name}/compose.yaml", json.dumps(document))
            self.lab.shell("n1", f"cd /srv/{name}; docker compose up -d")
        self.await_answers(["n1"])

    def create_dns(self):
        """Only one node is given the key, and not the first."""
        key = "/etc/osvc_ha/credentials/tsig"
        self.put("n2", key, f"hmac-sha256:{KEY}:{SECRET}\n")
        values = {"domain": ZONE, "provider": "rfc2136", "server": f"{OUTSIDER}:53", "tsig_key_file": key, "allow_private": "true"}
        self.stage.run("n2", f"create dns prod/svc/dns {' '.join(f'--env {name}={value}' for name, value in values.items())} --yes")

    def import_wiki(self):
        self.stage.run("n1", "import compose --no-backup --yes", directory="/srv/wiki")
        self.await_answers(NODES)

    def update_wiki(self):
        """The worker never has a twin."""
        began = int(time.time())
        self.put("n1", "/srv/wiki/.env", f"VERSION={began}\n")
        self.refuse_failures(lambda: self.stage.run("n1", "update wiki --yes"), self.visit_each_node)
        events = f"docker events --since {began} --until 0s --filter event=start --format {{{{.Actor.Attributes.name}}}}"
        started = {name for node in NODES for name in self.lab.shell(node, events).split()}
        if started != {"wiki.pages", "wiki.pages_", "wiki.worker"}:
            raise Wrong(f"the update has started {started}")

    def visit_each_node(self):
        return [self.fetch(STRANGER, f"{WIKI}/", address_of(node)) for node in NODES]

    def refuse_failures(self, work, visit):
        answers = []
        is_done = threading.Event()

        def keep_visiting():
            while not is_done.wait(0.02):
                answers.extend(visit())

        visitor = threading.Thread(target=keep_visiting)
        visitor.start()
        try:
            work()
        finally:
            is_done.set()
            visitor.join()
        if failed := [answer for answer in answers if answer != "article"]:
            raise Wrong(f"{len(failed)} of {len(answers)} requests have failed: {failed[:5]}")
        say(f"    none of {len(answers)} requests has failed")

    def find_spare_node(self):
        """Return one without a container that visitors reach."""
        return next(one for one in reversed(NODES) if not self.lab.shell(one, "docker ps -qf name=caddy -f name=wiki.pages"))

    def return_node(self):
        node = self.stage.down
        self.stage.return_node()
        self.set_up_node(node)
        self.await_answers(NODES)
        self.await_status()

    def reboot_node(self):
        """Its visitors keep the addresses that they have cached, and try them in turn."""
        node = self.find_spare_node()
        cached = ",".join(sorted(self.resolve(WIKI), key=lambda address: address != address_of(node)))

        def reboot():
            self.lab.shell(node, "om node drain --wait", 300)
            if address_of(node) in self.resolve(WIKI):
                raise Wrong(f"{WIKI} still leads to the drained {node}")
            self.lab.order("shut_down", node)
            self.lab.order("boot", node)
            self.set_up_node(node)
            self.stage.wait(lambda: self.lab.run(node, "om node unfreeze").returncode or None)
            self.await_answers(NODES)

        self.refuse_failures(reboot, lambda: [self.fetch(STRANGER, f"{WIKI}/", cached)])
        self.await_status()

    def cut_each_node(self):
        for node in NODES:
            began = time.monotonic()
            self.stage.cut_power(node)
            while address_of(node) in self.resolve(SHOP) and time.monotonic() < began + 120:
                time.sleep(0.1)
            say(f"    {node} has left DNS {time.monotonic() - began:.1f} s after its power cut")
            self.await_answers(self.stage.living)
            self.return_node()

    def remove_site(self):
        for name in self.projects:
            self.lab.shell("n1", f"cd /srv/{name}; docker compose down --volumes; rm -r /srv/{name}")
        self.lab.shell("n1", "docker network rm edge; om prod/svc/dns purge --wait", 300)
        self.stop_servers()
