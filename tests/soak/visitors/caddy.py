"""Two projects behind one Caddy, with an allow list and a page for private addresses."""

import sys
from pathlib import Path

from tests.soak.operator.stage import Wrong
from tests.soak.visitors import timing
from tests.soak.visitors.visits import CA, EDGE, OFFICE, PAGES, SHOP, STRANGER, THROUGH, USUAL, WIKI, WORKER, Visits
from tests.support.clusters.held_lab import NODES
from tests.support.nodes.namespaces import address_of

CADDYFILE = f"""{{
    acme_ca {CA}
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
MOUNTS = ["./Caddyfile:/etc/caddy/Caddyfile:ro", "./ca.pem:/etc/caddy/ca.pem:ro", "data:/data"]
RUN = {"command": "run --config /etc/caddy/Caddyfile", "environment": {"XDG_DATA_HOME": "/data", "HOME": "/tmp"}}
PROXY = {"image": "caddy:v3", "ports": ["80:80", "443:443"], "volumes": MOUNTS, **RUN, **USUAL}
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


class Caddy(Visits):
    answers, projects, files = ANSWERS, PROJECTS, {"Caddyfile": CADDYFILE}
    program = Path(sys.prefix, "versions/caddy/bin/caddy")
    steps = """import_proxy create_dns await_certificates import_wiki update_beside_and_apart reboot_node time_visitors cut_each_node
        leave_cluster"""

    def import_proxy(self):
        """Without a DNS service, the import prints the records, and the status is not content."""
        said = self.stage.run("n1", f"import compose --name {SHOP} --name {WIKI} --no-backup --yes", directory="/srv/front")
        for words in (f"{SHOP} 60 A {address_of('n3')}", f"its name {SHOP} leads only to n1"):
            if words not in said:
                raise Wrong(f"the import does not say `{words}`:\n{said}")
        if f"{WIKI} leads only to n1" not in (said := self.stage.run("n2", "status", codes=(6,))):
            raise Wrong(f"the status does not name the record:\n{said}")
        self.await_answers(["n1"])

    def await_certificates(self):
        self.await_answers(NODES)
        for name, address in THROUGH.items():
            self.stage.wait(lambda url=f"{name}/who", at=address: None if self.fetch(OFFICE, url, at) == OFFICE else f"no {url}")

    def update_beside_and_apart(self):
        for node in ("n1", "n2"):
            self.lab.run("n1", "om front/svc/caddy switch --to n1 --wait", 200)
            self.lab.run("n1", f"om wiki/svc/pages switch --to {node} --wait", 200)
            self.await_answers(NODES)
            self.update_wiki()

    def time_visitors(self):
        for _ in range(3):
            timing.time_move(self, "front/svc/caddy")
            self.await_status()
            timing.time_loss(self)

    def leave_cluster(self):
        """The wiki is back under Compose while its proxy is still imported."""
        self.stage.run("n1", "leave wiki --yes")
        self.await_answers(NODES)
        self.stage.run("n1", "leave front --yes")
        self.await_answers(["n1"])
        self.stage.wait(lambda: self.lab.shell("n1", "docker ps -aqf label=osvc_ha.stand_in") or None)
