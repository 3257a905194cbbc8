"""What the node process does for Traefik: it keeps the shared certificates. agents/jobs/hosting.py describes this file."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import NamedTuple

from osvc_ha.agents.jobs.hosting import Hosting
from osvc_ha.agents.sources.cluster import Source
from osvc_ha.cluster.our_resources import list_traefiks, read_config
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import HaError

from . import SYSTEM
from .client.shared import Stock, read_stock
from .client.sharing import LOG, ORDER_SECONDS, Sharing
from .client.wanted import has_certificate, list_wanted
from .config import Config
from .state import Resolver

EVERY_SECONDS = 60.0
# Traefik learns of a change a moment after we do.
NOTICE_SECONDS = 3.0
EXCHANGE_SECONDS = 6 * 3600.0


def open_sharing(path: str, cluster: Cluster, host: Host) -> Sharing:
    """Return this node's Traefik of a service."""
    return Sharing(read_config(SYSTEM, cluster.object(path)), cluster, host, lambda node: Remote(node, path, host))


@answerable
def exchange_for_peer(host: Host, path: str, name: str, server: str, stock: Stock) -> Stock:
    """Do that for another node."""
    return open_sharing(path, Source(None, "", host).read(), host).exchange_stock(name, server, stock)


@answerable
def route_for_peer(host: Host, path: str, name: str, paths: list[str], url: str) -> None:
    """Do that for another node."""
    open_sharing(path, Source(None, "", host).read(), host).route_challenges(name, paths, url)


@answerable
def obtain_for_peer(host: Host, path: str, name: str, names: list[str]) -> float:
    """Do that for another node."""
    return open_sharing(path, Source(None, "", host).read(), host).obtain_certificate(name, names)


class Remote(NamedTuple):
    """The Traefik of another node, as a Holder."""

    node: str
    path: str
    host: Host

    def exchange_stock(self, name: str, server: str, stock: Stock) -> Stock:
        """Ask it."""
        return Peer(self.node, False, self.host).ask(exchange_for_peer, self.path, name, server, stock)

    def route_challenges(self, name: str, paths: list[str], url: str) -> None:
        """Ask it."""
        Peer(self.node, False, self.host).ask(route_for_peer, self.path, name, paths, url)

    def obtain_certificate(self, name: str, names: list[str]) -> float:
        """Ask it."""
        return Peer(self.node, False, self.host, 2 * ORDER_SECONDS).ask(obtain_for_peer, self.path, name, names)


class Keeper:
    """Keeps the certificates of one Traefik. It asks other nodes only when something is missing, and a few times a day."""

    def __init__(self, config: Config, host: Host) -> None:
        self._config = config
        self._host = host
        # What has to wait -> until when (Host.monotonic): a resolver's exchange, or the order of some names.
        self._pauses: dict[object, float] = {}

    def attend(self, sharing: Sharing, local: str) -> None:
        """Get what is missing or due."""
        for resolver in sharing.resolvers.values():
            if not self._has_to_wait(resolver.name) and sharing.exchange_with_all(resolver):
                self._pauses[resolver.name] = self._host.monotonic() + EXCHANGE_SECONDS
            for names in self._list_needs(resolver, sharing.orderer == local):
                if not self._has_to_wait(names):
                    self._obtain(resolver, names, sharing)

    def _has_to_wait(self, subject: object) -> bool:
        return self._host.monotonic() < self._pauses.get(subject, 0.0)

    def _list_needs(self, resolver: Resolver, is_orderer: bool) -> Iterator[tuple[str, ...]]:
        """As Traefik does, a certificate is renewed whether or not a router still asks for it."""
        if is_orderer:
            yield from (one.names for one in read_stock(resolver, self._host).certificates if one.is_due(self._host.now()))
        for names in sorted(set(list_wanted(resolver.name, self._config, self._host)), key=len, reverse=True):
            issued = {name for one in read_stock(resolver, self._host).certificates for name in one.names}
            if not all(has_certificate(name, issued, self._config) for name in names):
                yield names

    def _obtain(self, resolver: Resolver, names: tuple[str, ...], sharing: Sharing) -> None:
        try:
            pause = sharing.find_holder(sharing.orderer).obtain_certificate(resolver.name, list(names))
        except HaError as error:
            LOG.warning("%s: no certificate for %s: %s", self._config.path, ", ".join(names), error)
            pause = EVERY_SECONDS
        self._pauses[names] = self._host.monotonic() + pause


def _list_inputs(cluster: Cluster) -> object:
    """A new route comes with a service, a config or a container."""
    if not list_traefiks(cluster):
        return None
    return [(service.config, service.placed()) for service in cluster.objects.values()], [entry.get("Id") for entry in cluster.containers]


def keep_certificates(hosting: Hosting) -> None:
    """Work until the node process ends."""
    keepers: dict[str, Keeper] = {}
    woken = threading.Event()
    hosting.ended.then(woken.set)
    with hosting.feed.waking(woken.set, _list_inputs):
        while not hosting.ended.wait(NOTICE_SECONDS):
            woken.clear()
            cluster = hosting.feed.last_settled
            running = [service for service in list_traefiks(cluster) if cluster.local in service.placed()] if cluster else []
            keepers = {path: keeper for path, keeper in keepers.items() if any(service.path == path for service in running)}
            for service in running:
                assert cluster
                try:
                    keeper = keepers.setdefault(service.path, Keeper(read_config(SYSTEM, service), hosting.host))
                    keeper.attend(open_sharing(service.path, cluster, hosting.host), cluster.local)
                except HaError as error:
                    LOG.warning("%s: %s", service.path, error)
            woken.wait(EVERY_SECONDS)


TASKS = {"certificates": keep_certificates}
