"""Random Compose projects and their edits. Each container serves a page with all that it was started with."""

from __future__ import annotations

import random
from dataclasses import dataclass, field, replace

import yaml

# Names sort before and after each other, and some are none that the agents allow.
PROJECTS = ("Kiosk_7", "a-shop", "zoo", "pantry_2", "9lives")
CONTAINERS = ("api", "web", "Worker_1", "admin.ui", "zebra", "2nd", "svc", "cron-ish")
STORES = {"redis": ("cache", "zcache", "kv_1"), "postgres": ("db", "zdb", "Main_DB")}
NETWORKS = ("front", "back")
EDITS = ("variable", "secret", "file", "folder", "image", "add", "drop", "volume")
SERVE = 'echo "$$(cat /version) $$COLOR $$SECRET $$(cat /app.conf 2>/dev/null)" >/www/index.html; exec httpd -f -h /www'
MOST_CONTAINERS = 4


@dataclass(frozen=True)
class Container:
    port: int
    networks: tuple[str, ...]
    color: int = 0
    has_volume: bool = False
    has_files: bool = False
    needs: tuple[str, ...] = ()
    is_broken: bool = False


@dataclass(frozen=True)
class Site:
    """stores: name -> kind. serial: counts the edits, so that no value and no port comes twice."""

    name: str
    first_port: int
    containers: dict[str, Container] = field(default_factory=dict)
    stores: dict[str, str] = field(default_factory=dict)
    image: int = 1
    secret: int = 0
    file: int = 0
    folder: int = 0

    @property
    def image_name(self):
        return f"generated/{self.name.lower()}:latest"

    def spell_page(self, name):
        """Return what a container answers under Compose."""
        container = self.containers[name]
        conf = f"conf{self.file}" if container.has_files else ""
        return f"{self.image} color{container.color} Secret-{self.secret}-Zq {conf}".strip()

    def write_files(self):
        services = {name: self._describe_store(name, kind) for name, kind in self.stores.items()}
        services |= {name: self._describe_container(name, container) for name, container in self.containers.items()}
        volumes = [f"{name}-data" for name in (*self.stores, *(name for name, one in self.containers.items() if one.has_volume))]
        document = {"name": self.name.lower(), "services": services, "networks": dict.fromkeys(NETWORKS), "volumes": dict.fromkeys(volumes)}
        return {
            "compose.yaml": yaml.safe_dump(document, sort_keys=False),
            ".env": f"SECRET=Secret-{self.secret}-Zq\nPASSWORD=Of-the-store-Zq\n",
            "app.conf": f"conf{self.file}\n",
            "static/page": f"folder{self.folder}\n",
        }

    def _describe_store(self, name, kind):
        common = {"restart": "always", "networks": list(NETWORKS)}
        if kind == "redis":
            return {**common, "image": "redis:8", "volumes": [f"{name}-data:/data"]}
        login = {"POSTGRES_USER": "app", "POSTGRES_DB": "app", "POSTGRES_PASSWORD": "${PASSWORD}"}
        return {**common, "image": "postgres:17", "environment": login, "volumes": [f"{name}-data:/var/lib/postgresql/data"]}

    def _describe_container(self, name, container):
        volumes = [f"{name}-data:/data"] if container.has_volume else []
        volumes += ["./app.conf:/app.conf:ro", "./static:/www/static:ro"] if container.has_files else []
        return {
            "image": self.image_name,
            "command": ["sh", "-c", "exit 3" if container.is_broken else SERVE],
            "init": True,
            "restart": "always",
            "ports": [f"{container.port}:80"],
            "environment": {"COLOR": f"color{container.color}", "SECRET": "${SECRET}"},
            "networks": list(container.networks),
            "volumes": volumes,
            "depends_on": [other for other in container.needs if other in self.containers or other in self.stores],
        }


def draw_site(chance: random.Random, first_port: int) -> Site:
    kinds = chance.sample(sorted(STORES), chance.randint(1, 2))
    site = Site(chance.choice(PROJECTS), first_port, stores={chance.choice(STORES[kind]): kind for kind in kinds})
    for _ in range(chance.randint(2, 3)):
        site = _add_container(site, chance, ())
    return site


def _add_container(site, chance, retired):
    """retired: the names whose data the cluster may still have."""
    name = chance.choice([name for name in CONTAINERS if name not in (*site.containers, *retired)])
    others = (*site.containers, *site.stores)
    container = Container(
        site.first_port + CONTAINERS.index(name),
        tuple(chance.sample(NETWORKS, chance.randint(1, 2))),
        has_volume=chance.random() < 0.4,
        has_files=chance.random() < 0.5,
        needs=tuple(chance.sample(others, chance.randint(0, min(2, len(others))))),
    )
    return replace(site, containers={**site.containers, name: container})


def change_container(site, name, **values):
    return replace(site, containers={**site.containers, name: replace(site.containers[name], **values)})


def edit_site(site: Site, edit: str, serial: int, chance: random.Random, retired=()) -> Site:
    """Return the project after one of EDITS. One that does not fit changes a variable."""
    name = chance.choice(sorted(site.containers))
    has_files = any(container.has_files for container in site.containers.values())
    if edit in ("secret", "image") or (edit in ("file", "folder") and has_files):
        return replace(site, **{edit: serial})
    if edit == "add" and len(site.containers) < MOST_CONTAINERS and {*CONTAINERS} - {*site.containers, *retired}:
        return _add_container(site, chance, retired)
    if edit == "drop" and len(site.containers) > 1:
        left = {other: replace(one, needs=tuple(need for need in one.needs if need != name)) for other, one in site.containers.items()}
        return replace(site, containers={other: one for other, one in left.items() if other != name})
    if edit == "volume" and not site.containers[name].has_volume and name not in retired:
        return change_container(site, name, has_volume=True)
    return change_container(site, name, color=serial)
