"""Two projects behind one Traefik, whose resolver has a TLS challenge."""

import json
from pathlib import Path

from osvc_ha.lab.http_programs import find_traefik
from tests.soak.visitors.visits import CA, EDGE, OFFICE, PAGES, SHOP, STRANGER, THROUGH, USUAL, WIKI, WORKER, Visits
from tests.support.clusters.held_lab import NODES
from tests.support.nodes.namespaces import address_of

SETTINGS = f"""providers.docker.exposedByDefault=false entryPoints.web.address=:80 entryPoints.websecure.address=:443
entryPoints.web.http.redirections.entryPoint.to=websecure entryPoints.websecure.http.tls.certResolver=le
certificatesResolvers.le.acme.tlsChallenge=true certificatesResolvers.le.acme.storage=/acme/acme.json
certificatesResolvers.le.acme.email=ops@example.com certificatesResolvers.le.acme.caServer={CA}"""
PROXY = {
    "image": "traefik:v3",
    "command": [f"--{setting}" for setting in SETTINGS.split()],
    "environment": {"LEGO_CA_CERTIFICATES": "/ca.pem"},
    "ports": ["80:80", "443:443"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro", "./ca.pem:/ca.pem:ro", "acme:/acme"],
    **USUAL,
}


def route(name, host, **more):
    router = {"rule": f"Host(`{host}`)", "entrypoints": "websecure", **more}
    labels = {f"traefik.http.routers.{name}.{key}": value for key, value in router.items()}
    return {"traefik.enable": "true", f"traefik.http.services.{name}.loadbalancer.server.port": "80", **labels}


ALLOWED = {**route("shop", SHOP, middlewares="office"), "traefik.http.middlewares.office.ipallowlist.sourcerange": OFFICE}
OFFICE_PAGES = {**PAGES, "environment": {"WHO": "office"}, "labels": ALLOWED}
FRONT = {"services": {"traefik": PROXY, "shop": OFFICE_PAGES}, "networks": EDGE, "volumes": {"acme": {}}}
PROJECTS = {"front": FRONT, "wiki": {"services": {"pages": {**PAGES, "labels": route("wiki", WIKI)}, "worker": WORKER}, "networks": EDGE}}
ANSWERS = {(OFFICE, f"{SHOP}/"): "office", (STRANGER, f"{SHOP}/"): "Forbidden", (STRANGER, f"{WIKI}/"): "article"}


class Traefik(Visits):
    answers, projects, files = ANSWERS, PROJECTS, {}
    program = Path(find_traefik())
    steps = "create_dns import_proxy import_wiki update_wiki order_without_first_node cut_each_node leave_cluster"

    def import_proxy(self):
        """It still serves the wiki's container under Compose."""
        self.stage.run("n1", "import compose --no-backup --yes", directory="/srv/front")
        self.await_answers(NODES, ["n1"])

    def order_without_first_node(self):
        """The CA asks n3, n2 orders, and n1 gets the certificate when it returns."""
        name = next(name for name, address in THROUGH.items() if address == address_of("n3"))
        added = {**PAGES, "environment": {"WHO": "new"}, "labels": route("new", name)}
        self.stage.cut_power("n1")
        self.await_answers(self.stage.living)
        self.put("n2", "/root/wiki/.env", "VERSION=2\n")
        self.put(
            "n2", "/root/wiki/compose.yaml", json.dumps({**PROJECTS["wiki"], "services": {**PROJECTS["wiki"]["services"], "new": added}})
        )
        self.stage.run("n2", "update wiki --from /root/wiki --no-backup --yes")
        self.await_new_name(name, self.stage.living)
        self.stage.return_node()
        self.set_up_node("n1")
        self.await_new_name(name, NODES)
        self.await_status()

    def await_new_name(self, name, nodes):
        self.stage.wait(lambda: {self.fetch(OFFICE, f"{name}/", address_of(node)) for node in nodes} - {"new"})

    def leave_cluster(self):
        """The directory on the first node has missed the last update."""
        self.stage.run("n1", "leave wiki --yes")
        assert self.lab.shell("n1", "cd /root/wiki; docker compose ps --quiet new")
        self.await_answers(NODES, ["n1"])
        self.stage.run("n1", "leave front --yes")
        self.await_answers(["n1"])
