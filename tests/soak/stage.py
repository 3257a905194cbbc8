"""The imported project on a held lab, with its client and its witness."""

from __future__ import annotations

import itertools
import json
import time
from collections.abc import Callable
from pathlib import Path

from tests.soak.client import Client, ask_project
from tests.soak.health import list_troubles
from tests.soak.nodes import Nodes
from tests.soak.runs import Wake
from tests.soak.witness import Witness
from tests.support.clusters.held_lab import NODES, HeldLab
from tests.support.sites.tally_site import NAME

CONTAINERS = ("front", "app")
FREEZE_FLAG = "/var/lib/opensvc/node/frozen"
LOOK_INTERVAL = 0.5
# A status takes a second of CPU from the starts that it waits for.
STATUS_INTERVAL = 4.0
LOGS = """
timeout 30 osvc-ha status; timeout 10 om mon; timeout 10 docker ps --all; df -h /; ps -ef
find /run/osvc_ha /var/lib/osvc_ha /var/log/opensvc -name '*.log' -not -path '*/folders/*/*/*' | xargs tail -v -n 400
journalctl --no-pager --output short-precise --since -10min
"""


class NotHealed(Exception):
    """The cluster has not come back by itself."""


class Stage:
    """folder: for the logs. patience: the seconds that the cluster gets for each recovery. wakes: the end of each pause of a node."""

    def __init__(self, lab: HeldLab, nodes: Nodes, folder: Path, patience: float) -> None:
        lab.join_outside()
        self.lab = lab
        self.nodes = nodes
        self.witness = Witness(folder / "witness.log")
        self.client = Client(folder / "client.log")
        self.wakes: list[Wake] = []
        self._folder = folder
        self._patience = patience
        self._leaders: dict[str, str] = {}
        self._asked = itertools.cycle(NODES)

    def find_node(self, victim: str) -> str:
        """Return the node of a container, or the one where a store led when the cluster was last healthy."""
        if victim in CONTAINERS:
            return self.witness.find_last_node(victim)
        return victim if victim in NODES else self._leaders[f"{NAME}/svc/{victim}"]

    def await_served(self) -> None:
        self._wait(self._find_client_trouble)

    def await_healthy(self) -> float:
        """Wait for three healthy nodes, and return the moment at which they were seen."""
        return self._wait(lambda: self._find_client_trouble() or self._find_node_trouble() or self._find_status_trouble())

    def keep_logs(self, name: str) -> Path:
        folder = self._folder / name
        folder.mkdir()
        for node in NODES:
            done = self.lab.run(node, LOGS, 120)
            (folder / f"{node}.log").write_bytes(done.stdout + done.stderr)
        return folder

    def _wait(self, find_trouble: Callable[[], str | None]) -> float:
        give_up = time.monotonic() + self._patience
        with (self._folder / "waits.log").open("a", buffering=1) as log:
            while True:
                began = time.monotonic()
                trouble = find_trouble()
                if trouble is None:
                    return began
                print(time.strftime("%T"), trouble, file=log)
                if began > give_up:
                    raise NotHealed(f"not healthy after {self._patience:.0f} s: {trouble}")
                time.sleep(LOOK_INTERVAL)

    def _find_client_trouble(self) -> str | None:
        return None if self.client.is_served() else f"the client is not served: {self.client.last_answer}"

    def _find_node_trouble(self) -> str | None:
        """Look at what costs next to nothing."""
        if not self.nodes.are_on():
            return "a node is off"
        for name in CONTAINERS:
            if len(running := self.witness.list_running(name)) != 1:
                return f"the witness hears {name} on {' and '.join(running) or 'no node'}"
        for node in NODES:
            if self.nodes.locate_file(node, FREEZE_FLAG).exists():
                return f"{node} is frozen"
            try:
                ask_project(node, "/alive")
            except OSError as error:
                return f"no answer through {node}: {error}"
        return None

    def _find_status_trouble(self) -> str | None:
        node = next(self._asked)
        done = self.lab.run(node, "osvc-ha status --format json")
        status = json.loads(done.stdout) if done.stdout else {"error": f"exit code {done.returncode}: {done.stderr.decode()}"}
        if troubles := list_troubles(status):
            time.sleep(STATUS_INTERVAL)
            return f"the status on {node}: {'; '.join(troubles)}"
        self._leaders = {store["service"]: store["leader"] for store in status["stores"]}
        return None
