"""`make soak-visitors`: visitors reach two projects behind one Caddy by name, through Knot, with certificates from Pebble.

Every answer has to equal that under Compose: after each import, during an update, after each node's power cut, and after `leave`.
Exit code 1: something did not hold.
"""

from __future__ import annotations

import argparse
import base64
import json
import shutil
import sys
import threading
import time
from pathlib import Path

from tests.soak.operator.stage import BUILD, Stage, Wrong
from tests.soak.run import say
from tests.support.clusters.held_lab import NODES, OUTSIDE, TREE, HeldLab, LabError
from tests.support.dns.dns_servers import KEY, KNOT, KNOT_KEY, KNOT_ZONE, START_OF_ZONE, ZONE
from tests.support.nodes.namespaces import OUTSIDER, address_of
from tests.support.sites.spanned_nodes import SERVE

HOME = TREE / "build/visitors"
CADDY = Path(sys.prefix, "versions/caddy/bin/caddy")
SECRET = base64.b64encode(b"a key for this lab and no other.").decode()
OFFICE, STRANGER = "203.0.113.77", "203.0.113.78"
SHOP, WIKI = f"shop.{ZONE}", f"wiki.{ZONE}"
# Each of these names leads to one node for good, so the CA has to ask that one.
THROUGH = {f"through-{node}.{ZONE}": address_of(node) for node in NODES}
CADDYFILE = f"""{{
    acme_ca https://{OUTSIDER}:14000/dir
    acme_ca_root /etc/caddy/ca.pem
}}
{SHOP} {" ".join(THROUGH)} {{
    @office {{
        path /office
        remote_ip {OFFICE}
    }}
    @admin {{
        path /admin
        remote_ip private_ranges
    }}
    respond @office office
    respond @admin admin
    respond /who {{remote_host}}
    respond refused 403
}}
{WIKI} {{
    reverse_proxy pages:80
}}
"""
BUILD_CADDY = """cd $(mktemp -d); chmod 755 .; mkdir tmp; cat >caddy; chmod +x caddy
cp -L --parents /lib*/ld-linux* .; tar -c . | docker import - caddy:2"""
EDGE = {"edge": {"external": True}}
MOUNTS = ["./Caddyfile:/etc/caddy/Caddyfile:ro", "./ca.pem:/etc/caddy/ca.pem:ro", "data:/data"]
RUN = {"command": "/caddy run --config /etc/caddy/Caddyfile", "environment": {"XDG_DATA_HOME": "/data", "HOME": "/tmp"}}
USUAL = {"restart": "always", "networks": ["edge"]}
PROXY = {"image": "caddy:2", "ports": ["80:80", "443:443"], "volumes": MOUNTS, **RUN, **USUAL}
PAGES = {"image": "pages:1", "command": SERVE, "environment": {"WHO": "article", "VERSION": "${VERSION}"}, **USUAL}
WORKER = {**PAGES, "command": ["sh", "-c", "trap exit TERM; sleep 1d & wait"], "networks": ["default"]}
PROJECTS = {
    "front": {"services": {"caddy": PROXY}, "networks": EDGE, "volumes": {"data": {}}},
    "wiki": {"services": {"pages": PAGES, "worker": WORKER}, "networks": EDGE},
}
ANSWERS = {
    (OFFICE, f"{SHOP}/office"): "office",
    (STRANGER, f"{SHOP}/office"): "refused",
    (STRANGER, f"{SHOP}/admin"): "refused",
    (STRANGER, f"{SHOP}/who"): STRANGER,
    (STRANGER, f"{WIKI}/"): "article",
}


class Visitors:
    """Each step begins where the one before has ended."""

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

    def await_answers(self, nodes):
        """Each name leads to these nodes, and each of them answers as Compose did."""

        def find_difference():
            addresses = sorted(map(address_of, nodes))
            for name in (name for name in (SHOP, WIKI) if self.resolve(name) != addresses):
                return f"{name} leads to {self.resolve(name)}"
            for (source, url), expected in ANSWERS.items():
                for address in addresses:
                    if (found := self.fetch(source, url, address)) != expected:
                        return f"{url} at {address} answers {source}: {found!r}"
            return None

        self.stage.wait(find_difference)
        say(f"    all answers are right through {', '.join(nodes)}")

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
            self.put(node, "/etc/osvc_ha/credentials/tsig", f"hmac-sha256:{KEY}:{SECRET}\n")
            self.lab.shell(node, f"om node config update --set labels.osvc_ha_public_address={address_of(node)}")
        self.lab.shell("n1", BUILD_CADDY, given=CADDY.read_bytes())
        self.lab.shell("n1", f"{BUILD.format(version=1, name='pages:1')}; docker network create edge")
        self.put("n1", "/srv/front/Caddyfile", CADDYFILE)
        self.put("n1", "/srv/front/ca.pem", (HOME / "ca.pem").read_text())
        self.put("n1", "/srv/wiki/.env", "VERSION=1\n")
        for name, document in PROJECTS.items():
            self.put("n1", f"/srv/{name}/compose.yaml", json.dumps(document))
            self.lab.shell("n1", f"cd /srv/{name}; docker compose up -d")
        self.await_answers(["n1"])

    def import_proxy(self):
        """Without a DNS service, the import prints the records, and the status is not content."""
        said = self.stage.run("n1", f"import compose --name {SHOP} --name {WIKI} --no-backup --yes", directory="/srv/front")
        for words in (f"{SHOP} 60 A {address_of('n3')}", f"its name {SHOP} leads only to n1"):
            if words not in said:
                raise Wrong(f"the import does not say `{words}`:\n{said}")
        if f"{WIKI} leads only to n1" not in (said := self.stage.run("n2", "status", codes=(6,))):
            raise Wrong(f"the status does not name the record:\n{said}")
        self.await_answers(["n1"])

    def create_dns(self):
        values = {"domain": ZONE, "provider": "rfc2136", "server": f"{OUTSIDER}:53", "tsig_key_file": "/etc/osvc_ha/credentials/tsig"}
        options = " ".join(f"--env {key}={value}" for key, value in {**values, "allow_private": "true"}.items())
        self.stage.run("n1", f"create dns prod/svc/dns {options} --yes")
        self.await_answers(NODES)
        for name, address in THROUGH.items():
            self.stage.wait(lambda url=f"{name}/who", at=address: None if self.fetch(OFFICE, url, at) == OFFICE else f"no {url}")

    def import_wiki(self):
        self.stage.run("n1", "import compose --no-backup --yes", directory="/srv/wiki")
        self.await_answers(NODES)

    def update_wiki(self):
        """Beside the proxy and on another node. The worker never has a twin."""
        for node in ("n1", "n2"):
            for service in ("front/svc/caddy", "wiki/svc/pages"):
                self.lab.run("n1", f"om {service} switch --to {'n1' if 'caddy' in service else node} --wait", 200)
            self.await_answers(NODES)
            began = int(time.time())
            self.put("n1", "/srv/wiki/.env", f"VERSION={began}\n")
            failed, count = self.count_failures(lambda: self.stage.run("n1", "update wiki --yes"))
            events = f"docker events --since {began} --until 0s --filter event=start --format {{{{.Actor.Attributes.name}}}}"
            started = {name for one in NODES for name in self.lab.shell(one, events).split()}
            if failed or started != {"wiki.pages", "wiki.pages_", "wiki.worker"}:
                raise Wrong(f"{len(failed)} of {count} requests have failed, and {started} were started: {failed[:5]}")
            say(f"    none of {count} requests has failed")

    def count_failures(self, work):
        answers = []
        is_done = threading.Event()

        def visit():
            while not is_done.wait(0.02):
                answers.extend(self.fetch(STRANGER, f"{WIKI}/", address_of(node)) for node in NODES)

        visitor = threading.Thread(target=visit)
        visitor.start()
        try:
            work()
        finally:
            is_done.set()
            visitor.join()
        return [answer for answer in answers if answer != "article"], len(answers)

    def cut_each_node(self):
        for node in NODES:
            began = time.monotonic()
            self.stage.cut_power(node)
            while address_of(node) in self.resolve(SHOP) and time.monotonic() < began + 120:
                time.sleep(0.1)
            say(f"    {node} has left DNS {time.monotonic() - began:.1f} s after its power cut")
            self.await_answers(self.stage.living)
            self.stage.return_node()
            self.set_up_node(node)
            self.await_answers(NODES)
            self.stage.wait(lambda: done.stdout.decode() if (done := self.lab.run("n1", "osvc-ha status")).returncode else None)

    def leave_cluster(self):
        """The wiki is back under Compose while its proxy is still imported."""
        self.stage.run("n1", "leave wiki --yes")
        self.await_answers(NODES)
        self.stage.run("n1", "leave front --yes")
        self.await_answers(["n1"])
        self.stage.wait(lambda: self.lab.shell("n1", "docker ps -aqf label=osvc_ha.stand_in") or None)


STEPS = [
    "start_servers",
    "start_compose",
    "import_proxy",
    "create_dns",
    "import_wiki",
    "update_wiki",
    "cut_each_node",
    "leave_cluster",
    "stop_servers",
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("lab", type=Path, help="the directory of `make lab`; without a lab there, one is started")
    parser.add_argument("only", nargs="*", choices=STEPS, metavar="STEP", help=f"take only these: {', '.join(STEPS)}")
    options = parser.parse_args()
    lab = HeldLab(options.lab)
    is_own = not lab.is_held()
    if is_own:
        lab.start("--agent", "3")
    visitors = Visitors(lab)
    try:
        for step in options.only or STEPS:
            say(step)
            getattr(visitors, step)()
    except (Wrong, LabError) as error:
        say(f"FAILED: {error}; the lab stays as it is")
        return 1
    if is_own:
        lab.order("quit")
    return 0


if __name__ == "__main__":
    sys.exit(main())
