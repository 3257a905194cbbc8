"""A project's commands.

Three nodes boot, with agent 3, and share the machine's cores. The first project has three busybox web servers, of which one has a
volume, and PostgreSQL and Redis. Its import is the cluster's first: it includes etcd, the copies of the images, and the first backup.
The update changes a variable of the server without a volume. The site is away from the first failed request to the last, at 20 a second.
Its own stop and start is the time of `docker compose down` and `up`, until it answers. The second project has 24 such servers.
Both imports keep two cores busy from their beginning to their end.
"""

from __future__ import annotations

import json
import time
from collections import defaultdict
from contextlib import closing
from dataclasses import replace
from statistics import median

from agent_stage import agents

# isort: split
from stage import Say

from osvc_ha.lab.report import Case
from osvc_ha.planner.errors import ApplyError
from tests.support.calls.pasted import blocks
from tests.support.clusters.boot_lab import BootLab
from tests.support.nodes import boot_image
from tests.support.sites.compose_stack import make_store_images
from tests.support.sites.small_site import build_image, measure_gap, read_page, requesting

LEAST_RUNS = 1
CASES = {
    "many": Case("import of 24 containers, beside `docker compose up`", "s", (), 5.0),
    "five": Case("import of five containers with PostgreSQL and Redis", "s", (), 90.0),
    "same": Case("update that changes nothing", "s", (), 2.0),
    "one": Case("update of one container, beyond that of Compose", "s", (), 10.0),
    "restore": Case("restore: the site is away, beyond its own stop and start", "s", (), 20.0),
    "leave": Case("leave: the site is away, beyond its own stop and start", "s", (), 20.0),
}
FIGURES = tuple(CASES.values())
WEB_PORT = 8301
MANY_PORTS = range(8401, 8425)
UPDATES = 3
SERVER = {"image": "site:1", "command": ["httpd", "-f", "-h", "/www"], "init": True, "restart": "always"}
Runs = dict[str, list[float]]


def describe_five(serial: int) -> str:
    """Return the Compose file. serial: the value of one container's variable."""
    stores = {"DATABASE_URL": "postgres://app:a-long-secret@db/app", "REDIS_URL": "redis://cache:6379"}
    login = {"POSTGRES_USER": "app", "POSTGRES_PASSWORD": "a-long-secret", "POSTGRES_DB": "app"}
    client = {**SERVER, "environment": stores, "depends_on": ["db", "cache"]}
    services = {
        "db": {"image": "postgres:15", "command": ["postgres"], "environment": login, "volumes": ["db:/var/lib/postgresql/data"]},
        "cache": {"image": "redis:7", "command": ["redis-server", "--protected-mode", "no"]},
        "web": {**client, "ports": [f"{WEB_PORT}:80"], "volumes": ["uploads:/www/uploads"]},
        "api": {**client, "ports": [f"{WEB_PORT + 1}:80"], "environment": {**stores, "SERIAL": str(serial)}},
        "worker": client,
    }
    return json.dumps({"services": services, "volumes": {"db": None, "uploads": None}})


def describe_many() -> str:
    """Return the Compose file."""
    return json.dumps({"services": {f"web{port}": {**SERVER, "ports": [f"{port}:80"]} for port in MANY_PORTS}})


def measure(runs: int, say: Say) -> list[Case]:
    """One cluster for each run."""
    if why := boot_image.why_not():
        say(f"{why}: not measured")
        return []
    found: Runs = defaultdict(list)
    for agent in (agent for agent in agents(say) if agent.version == "3"):
        for _ in range(runs):
            with closing(BootLab(agent, "13")) as lab:
                try:
                    Stage(lab, found).measure_all()
                except AssertionError as error:
                    raise ApplyError(str(error)) from error
            say(str(dict(found)))
    return [replace(case, runs=tuple(found[key]), baseline=tuple(found[f"bare {key}"])) for key, case in CASES.items() if found[key]]


class Stage:
    """Adds the figures of one cluster to found."""

    def __init__(self, lab: BootLab, found: Runs) -> None:
        self._lab = lab
        self._found = found

    def measure_all(self) -> None:
        """The first project leaves the cluster before the second one comes."""
        lab = self._lab
        lab.start()
        lab.paste(blocks(lab.agent.version), "4. For a Compose project")
        build_image(lab, "n1", "1")
        make_store_images(lab, "n1")
        lab.shell("n1", "mkdir /root/five /root/many")
        self._measure_five()
        self._measure_many()

    def _time(self, project: str, line: str) -> float:
        began = time.monotonic()
        done = self._lab.machines.run("n1", ["sh", "-ec", f"cd /root/{project}; {line}"], 900)
        assert done.code == 0, f"{line}: {done}"
        return time.monotonic() - began

    def _time_edit(self, serial: int, line: str) -> float:
        self._lab.file("n1", "/root/five/compose.yaml").write_text(describe_five(serial))
        return self._time("five", line)

    def _time_absence(self, line: str) -> float:
        lab = self._lab
        with requesting(lab, ["n1"], [WEB_PORT], rate=20) as answers:
            self._time("five", line)
            lab.wait("the site", lambda: read_page(lab, "n1", WEB_PORT) == "1")
        return measure_gap(answers)

    def _measure_five(self) -> None:
        found = self._found
        lab = self._lab
        self._time_edit(0, "docker compose up -d")
        compose = median(self._time_edit(serial, "docker compose up -d") for serial in range(1, UPDATES + 1))
        own = self._time_absence("docker compose down; docker compose up -d")
        found["five"].append(self._time("five", "osvc-ha import compose --yes"))
        lab.await_serving()
        for serial in range(UPDATES):
            found["same"].append(self._time("five", "osvc-ha update five --yes"))
            found["one"].append(self._time_edit(serial, "osvc-ha update five --yes") - compose)
        found["restore"].append(self._time_absence("osvc-ha restore five --yes") - own)
        lab.await_serving()
        found["leave"].append(self._time_absence("osvc-ha leave five --yes") - own)
        self._time("five", "docker compose down")

    def _measure_many(self) -> None:
        lab = self._lab
        lab.file("n1", "/root/many/compose.yaml").write_text(describe_many())
        self._found["bare many"].append(self._time("many", "docker compose up -d"))
        self._found["many"].append(self._time("many", "osvc-ha import compose --yes"))
        assert {read_page(lab, "n2", port) for port in MANY_PORTS} == {"1"}
