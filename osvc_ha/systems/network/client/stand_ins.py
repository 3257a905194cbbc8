"""Lets the containers of plain Docker on this node reach the imported ones in their networks.

Only Docker's resolver answers a guest, and it knows only containers. So each imported container has a stand-in there: an idle container
with its names, whose kernel passes all that it gets to the node. The node tells by the sender who is meant.
"""

from __future__ import annotations

import hashlib
import logging
import tarfile
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple, cast

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.guests import STAND_IN, announce_guests, choose_guests, describe_guest, find_attached, is_announced, list_projects
from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.cluster.neighbours import FROM_GUEST, LABEL, locate_member, rank_tables
from osvc_ha.cluster.types import Cluster
from osvc_ha.machine.engine.values import DOCKER, ContainerDetails
from osvc_ha.machine.routes import SECONDS
from osvc_ha.planner.errors import ApplyError, HaError

LOG = logging.getLogger("osvc_ha.network")
AGAIN_SECONDS = 2.0
RESYNC_SECONDS = 30.0
# Between two changes of the label. Each makes agent 2.1's peers check all their services, and a guest may crash again and again.
PAUSE_SECONDS = {"2.1": 30.0, "3": 1.0}
# A guest that is made anew may look for its neighbours at its very start, as nginx does.
LINGER_SECONDS = 600.0
# The networks that a node's containers may have stand-ins in. It outlasts a boot, as they do.
NOTED = Path("/var/lib/osvc_ha/stand_ins")
# The image is empty, and the node lends its programs.
IMAGE = "osvc-ha.invalid/stand-in"
LENT = ("/usr", "/bin", "/lib", "/lib64")
OPTIONS = "--pull=never --restart=always --read-only --user=65534 --cap-drop=ALL --stop-signal=KILL --sysctl=net.ipv4.ip_forward=1"
TABLE = """table inet osvc_ha_guests
delete table inet osvc_ha_guests
"""
RULES = """table inet osvc_ha_guests {{
  chain enter {{ type nat hook prerouting priority -110; {rules} }}
  chain leave {{ type nat hook postrouting priority 90; {own} masquerade; }}
}}
"""


class StandIn(NamedTuple):
    """Describes a stand-in. address: that of the imported container."""

    network: str
    names: tuple[str, ...]
    address: str

    @property
    def name(self) -> str:
        """Its name in the engine. It changes with its names, which Docker cannot change."""
        return f"osvc-ha.stand-in.{self.names[0]}.{hashlib.sha256(repr((self.network, self.names)).encode()).hexdigest()[:8]}"


def list_stand_ins(network: str, attached: list[ContainerDetails], cluster: Cluster) -> Iterator[StandIn]:
    """Yield one for each imported container in a network, without the names that a container there has itself."""
    taken = {name for one in attached if STAND_IN not in one.labels for name in describe_guest(one, network).names}
    for path, table in rank_tables(cluster).items():
        for member in (member for member in table.members.values() if network in member.networks):
            names = tuple(name for name in dict.fromkeys(member.list_names(network)) if name not in taken)
            address = locate_member(member, path, table, cluster)
            if names and address:
                taken.update(names)
                yield StandIn(network, names, address)


def _list_inputs(cluster: Cluster) -> object:
    """Return what the stand-ins depend on. The start of an imported container is none of that."""
    projects = list_projects(cluster)
    entries = cast("tuple[Mapping[str, Any], ...]", cluster.containers)
    joined = [(entry["Id"], (entry.get("NetworkSettings") or {}).get("Networks") or {}) for entry in entries if "Id" in entry]
    attached = [one for one in joined if not projects.keys().isdisjoint(one[1])]
    wanted = [list(list_stand_ins(network, [], cluster)) for network in projects] if attached else []
    return projects, attached, wanted, [node.labels.get(LABEL) for node in cluster.nodes.values()]


class Keeper:
    """Keeps this node's label and its stand-ins right."""

    def __init__(self, hosting: Hosting) -> None:
        self._hosting = hosting
        self._host = hosting.host
        self._engine = open_engine(DOCKER, hosting.host)
        # Network -> when it last had a guest (Host.monotonic).
        self._seen = dict.fromkeys((self._host.read(NOTED, lossy=True) or "").split(), self._host.monotonic())
        self._adjusted: set[tuple[str, int | None]] = set()
        self._failure = ""
        self._pause_ends = 0.0

    def run(self) -> None:
        """Work until the node process ends."""
        woken = threading.Event()
        self._hosting.ended.then(woken.set)
        with self._hosting.feed.waking(woken.set, _list_inputs):
            while not self._hosting.ended.is_set():
                woken.clear()
                woken.wait(self._try_to_keep())

    def _try_to_keep(self) -> float:
        """Return the seconds until the next check. Each new failure is logged once."""
        cluster = self._hosting.feed.last_settled
        if cluster is None:
            return AGAIN_SECONDS
        try:
            is_done = self._keep(cluster)
        except HaError as error:
            if self._failure != str(error):
                LOG.warning("the containers of plain Docker may not reach the imported ones: %s", error)
            self._failure = str(error)
            return AGAIN_SECONDS
        self._failure = ""
        return RESYNC_SECONDS if is_done else AGAIN_SECONDS

    def _keep(self, cluster: Cluster) -> bool:
        """Return whether the label is right."""
        projects = list_projects(cluster)
        if not (projects or self._seen or cluster.node(cluster.local).labels.get(LABEL)):
            return True
        attached = find_attached(projects.keys() | self._seen.keys(), self._host)
        guests = choose_guests({network: several for network, several in attached.items() if network in projects}, projects)
        now = self._host.monotonic()
        self._seen.update((guest.network, now) for guest in guests)
        self._note_networks()
        if self._seen:
            recent = [network for network, at in self._seen.items() if network in attached and now - at < LINGER_SECONDS]
            self._replace_stand_ins(attached, [one for network in recent for one in list_stand_ins(network, attached[network], cluster)])
            self._seen = {network: self._seen[network] for network in recent}
            self._note_networks()
        if is_announced(guests, cluster):
            return True
        if self._host.monotonic() >= self._pause_ends:
            announce_guests(guests, cluster, self._host)
            self._pause_ends = self._host.monotonic() + PAUSE_SECONDS.get(cluster.agent, AGAIN_SECONDS)
        return False

    def _note_networks(self) -> None:
        text = " ".join(sorted(self._seen))
        if text != (self._host.read(NOTED, lossy=True) or ""):
            self._host.replace(NOTED, text)

    def _replace_stand_ins(self, attached: Mapping[str, list[ContainerDetails]], wanted: list[StandIn]) -> None:
        running = {one.name: one for several in attached.values() for one in several if STAND_IN in one.labels}
        rules = []
        for stand_in in wanted:
            container = running.pop(stand_in.name, None) or self._start(stand_in)
            if (container.id, container.pid) not in self._adjusted:
                own = RULES.format(rules=f"iifname eth0 dnat ip to {FROM_GUEST};", own="ct status dnat")
                self._load_rules(["nsenter", "--net", f"--target={container.pid}"], own)
                self._adjusted.add((container.id, container.pid))
            sender = container.addresses[stand_in.network].ip
            rules.append(f"ip daddr {FROM_GUEST} ip saddr {sender} fib saddr . iif oif exists dnat ip to {stand_in.address};")
        self._load_rules([], RULES.format(rules=" ".join(rules), own=f"ct status dnat ct original ip daddr {FROM_GUEST}") if rules else "")
        for name in running:
            self._engine.discard_container(name)

    def _start(self, stand_in: StandIn) -> ContainerDetails:
        if self._engine.find_image(IMAGE) is None:
            with tempfile.NamedTemporaryFile() as file:
                tarfile.open(file.name, "w").close()
                self._engine.import_image(Path(file.name), IMAGE)
        words = [*OPTIONS.split(), f"--network={stand_in.network}", f"--label={STAND_IN}=true", "--label=traefik.enable=false"]
        words += (f"--network-alias={name}" for name in stand_in.names)
        words += (f"--mount=type=bind,source={folder},target={folder},readonly" for folder in LENT if Path(folder).exists())
        self._engine.discard_container(stand_in.name)
        self._engine.run_detached(stand_in.name, [*words, IMAGE, "/bin/sleep", "infinity"])
        LOG.info("%s stands for %s in the network %s", stand_in.name, stand_in.address, stand_in.network)
        container = self._engine.read_container(stand_in.name)
        if stand_in.network not in container.addresses:
            raise ApplyError(f"{stand_in.name} has ended; see `docker logs {stand_in.name}`")
        return container

    def _load_rules(self, before: list[str], text: str) -> None:
        done = self._host.run([*before, "nft", "-f", "-"], SECONDS, TABLE + text)
        if done.code:
            raise ApplyError(f"nft: {done.words}")
