"""The small system in docs/contributing.md is a whole one: it is taken from the page, loaded, and does what the page says."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest

import osvc_ha.systems
from osvc_ha.admin.install import places
from osvc_ha.agents.resource import Resource
from osvc_ha.cluster.types import Cluster, Instance, Node, Object
from osvc_ha.lab.testing import FakeHost
from osvc_ha.planner import registry
from osvc_ha.planner.types import Status, System, Verb

TREE = Path(__file__).parents[3]
PAGE = (TREE / "docs" / "contributing.md").read_text(encoding="utf-8")
PARTS = dict(re.findall(r"^`(\w+\.py)`[^\n]*\n(?:[^\n`]+\n)*\n```python\n(.*?)^```", PAGE, re.M | re.S))
FILE, PATH = "/run/osvc_ha/marker", "prod/svc/web"
ASK_ABOUT_KV = """
import sys, osvc_ha.systems
osvc_ha.systems.__path__.append(sys.argv[1])
from osvc_ha.admin.audit.profiles import GROUPS
from osvc_ha.cli.serving import _url
from osvc_ha.cluster import bindings, labels, stores
from osvc_ha.cluster.types import Cluster, Node, Object
from osvc_ha.project.translate import containers, own_image, project
from osvc_ha.admin.operations.creation import KINDS

env = {"osvc.l4.enable": "true", "osvc.l4.check": "memcached", "osvc.l4.port": "7"}
nodes = {"n1": Node("n1", True, labels={"osvc_ha_address": "10.0.0.1"})}
cluster = Cluster("", "", "n1", nodes, {"a/svc/kv": Object("a/svc/kv", ("n1",), {}, config={"env": env})})
listeners, empty = labels.discover(cluster).listeners, project.Project({"name": "a"}, "/")
store = bindings.access_of(bindings.Binding("a/svc/web", "kv", "a/svc/kv"), cluster, stores.store_listeners(listeners)).store
choices = project.Choices()
found = own_image.recognise_server(containers.describe_containers(empty, {"db": {"image": "kv"}})["db"], empty, choices)
print(KINDS["kv"].template, store.uri(store.at, "", "", store.database), found.name, GROUPS["kv"][0], _url(store.path, listeners, cluster))
"""


@pytest.fixture
def marker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[System[Any, Any, Any]]:
    """The system of the page, found in a folder of its own."""
    folder = tmp_path / "marker"
    folder.mkdir()
    for name, text in PARTS.items():
        (folder / name).write_text(text, encoding="utf-8")
    monkeypatch.setattr(osvc_ha.systems, "__path__", [*osvc_ha.systems.__path__, str(tmp_path)])
    monkeypatch.setattr(registry, "SYSTEMS", registry.find_systems())
    yield registry.load_system("marker")
    for name in [name for name in sys.modules if name.startswith("osvc_ha.systems.marker")]:
        del sys.modules[name]


def test_the_page_has_all_five_parts_in_few_lines() -> None:
    """As every system has them; and it can be read in one sitting."""
    assert set(PARTS) == {"__init__.py", "config.py", "state.py", "plan.py", "client.py"}
    assert sum(len(text.splitlines()) for text in PARTS.values()) <= 120


def test_it_runs_as_a_resource(marker: System[Any, Any, Any]) -> None:
    """Down, started, up, stopped, down; the file is there in between, and each step says why."""
    here = Object(PATH, ("n1",), {"n1": Instance("n1", "up")})
    cluster, host = Cluster("", "", "n1", {"n1": Node("n1", True)}, {PATH: here}), FakeHost()
    resource = Resource(marker, {}, PATH, lambda: cluster, host, "app#1")
    assert resource.health().status is Status.DOWN
    assert [step.why for step in resource.steps(Verb.START)] == ["the service runs here, and the file does not say so"]
    resource.do(Verb.START, lambda step: None)
    assert (resource.health().status, host.files[FILE]) == (Status.UP, f"{PATH} runs on n1\n")
    resource.do(Verb.PROVISION, lambda step: None)
    resource.do(Verb.STOP, lambda step: None)
    assert (resource.health().status, FILE in host.files) == (Status.DOWN, False)


def test_agent_2_gets_a_driver_for_it(marker: System[Any, Any, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    """`osvc-ha install` links the common driver by the system's name, and the agent finds its class and keywords there."""
    monkeypatch.setattr(places, "SYSTEMS", registry.SYSTEMS)
    source = TREE / "osvc_ha" / places.list_site_drivers(TREE / "osvc_ha")["resource/app/hamarker.py"]
    told: dict[str, Any] = {}
    keys = SimpleNamespace(register_driver=lambda group, basename, name, keywords: told.update({f"{group}.{basename}": keywords}))
    stand_ins: dict[str, dict[str, Any]] = {
        "core": {},
        "core.status": {},
        "core.objects": {},
        "core.exceptions": {"Error": RuntimeError, "OsvcException": RuntimeError},
        "core.objects.svcdict": {"KEYS": keys},
        "core.resource": {"Resource": object},
    }
    for name, content in stand_ins.items():
        made = ModuleType(name)
        vars(made).update(content)
        monkeypatch.setitem(sys.modules, name, made)
    monkeypatch.delitem(sys.modules, "osvc_ha.agents.v2", raising=False)
    module = {"__name__": "site_opensvc.drivers.resource.app.hamarker"}
    try:
        exec(compile(source.read_text(encoding="utf-8"), str(source), "exec"), module)
    finally:
        sys.modules.pop("osvc_ha.agents.v2", None)
    driver: Any = module["AppHamarker"]
    assert (driver.system_name, driver.group) == ("marker", "app")
    assert [one["keyword"] for one in told["app.hamarker"]] == ["path", "file"]


def test_a_store_needs_only_its_record(tmp_path: Path) -> None:
    """With one file in a new folder, `create`, bindings, the importer, the audit and the status know it."""
    record = (TREE / "osvc_ha/systems/redis/store.py").read_text(encoding="utf-8")
    (tmp_path / "kv").mkdir()
    (tmp_path / "kv/store.py").write_text(re.sub("(?i)redis|valkey", "kv", record).replace('checks=("kv",)', 'checks=("memcached",)'))
    done = subprocess.run([sys.executable, "-c", ASK_ABOUT_KV, str(tmp_path)], capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.split() == ["kv", "kv://10.0.0.1:7/0", "kv", "3", "kv://n1:7"], done.stderr
