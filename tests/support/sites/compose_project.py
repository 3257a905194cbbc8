"""A Compose project in the current directory, and its import without an agent."""

import json
from pathlib import Path

import pytest
import yaml

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.folders import TEMPLATES
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.host import Host
from osvc_ha.project.apply.reading import read_project
from osvc_ha.project.translate.project import Choices
from osvc_ha.project.translate.services import imported
from tests.support.sites.compose_stack import PASSWORD

NODES = ("n1", "n2", "n3")
WEB = "services:\n  web:\n    image: shop:1\n    environment: {COLOR: blue}\n"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "shop").mkdir()
    monkeypatch.chdir(tmp_path / "shop")
    Path(".env").write_text(f"DB_PASSWORD={PASSWORD}\n")


def save(text):
    services = isinstance(text, dict) and {name: {"image": "shop:1", **fields} for name, fields in text.items()}
    Path("compose.yml").write_bytes((yaml.safe_dump({"services": services}) if services else text).encode())


@pytest.fixture(name="run")
def importer(osvc_ha):
    return lambda text, *more: save(text) or osvc_ha("import", "compose", "--agent=3", "--home=n1", *more)


def written():
    return {str(file): file.read_text() for file in Path("opensvc").rglob("*") if file.is_file()}


def cluster_with_delay():
    """Its owner has accepted that folders lose their last seconds."""
    return cluster_with(labels={"osvc_ha_folders": "delayed"})


def cluster_with(result=None, labels=None):
    objects = {}
    if result:
        instances = {node: Instance(node, "up") for node in NODES}
        objects[result.network.path] = Object(result.network.path, NODES, instances, "flex", "ha", result.network.config)
    for service in result.services if result else ():
        scope = tuple(service.config["env"]["nodes"].replace("{clusternodes}", " ".join(NODES)).split())
        instances = {node: Instance(node, "up" if node == "n1" else "down") for node in scope}
        objects[service.group.path] = Object(service.group.path, scope, instances, "failover", "ha", service.config)
    return Cluster("id", "lab", "n1", {name: Node(name, True, labels=labels or {}) for name in NODES}, objects, "3")


def convert(text, cluster=None, **choices):
    save(text)
    return convert_file("compose.yml", cluster, **choices)


def convert_file(file, cluster, agent="3", **choices):
    templates = {name: template_of(name, Host(), agent) for name in ("app", "network", "http-traefik", *TEMPLATES)}
    chosen = Choices(namespace="shop", agent=agent, home="n1", **choices)
    return imported(read_project([Path(file)], (), Host()), chosen, cluster or cluster_with(), templates)


def convert_resolved(services, /, cluster=None, **choices):
    """Takes services as Compose prints them, which saves its start."""
    services = {name: {"image": "shop:1", "networks": {"default": None}, **fields} for name, fields in services.items()}
    Path("compose.json").write_text(json.dumps({"name": "shop", "services": services}))
    return convert_file("compose.json", cluster, **choices)


def bind(source, target="/data", **more):
    return {"type": "bind", "source": str(Path(source).absolute()), "target": target, **more}


def make_files(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
