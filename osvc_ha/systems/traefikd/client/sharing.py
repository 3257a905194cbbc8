"""Gets each certificate once for the cluster. cluster/challenges.py says for which resolvers.

The first node that runs Traefik orders, for itself and for each node that asks it. While an order is open, every Traefik passes its
challenges to that node. Before and after it, the nodes exchange what they have. So any node may be away, and a returning one catches up.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Protocol

from osvc_ha.cluster.addresses import address_of
from osvc_ha.cluster.site_names import is_import_under_way
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine import distance
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.planner.values import joined
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.state import CHALLENGES, ENVIRONMENT, SETTINGS, Resolver, render_challenge_router

from . import acme, variables_in
from .paths import locate_file
from .refusals import note_refusal, read_refusals
from .shared import Stock, add_stock, describe_issued, has_current, read_stock, serve_stocks

LOG = logging.getLogger("osvc_ha.certificates")
ORDER_LOCK = "acme-order.lock"
ORDER_SECONDS = 300.0
ROUTE_SECONDS = 10.0
ASK_SECONDS = 2.0
IMPORT_SECONDS = 10.0
# A connection and a request to the other node, and the same from there back to this one.
ASK_TRIPS = 4


class Holder(Protocol):
    """The Traefik of some node. Each call raises an HaError if that node does not answer. name: of a resolver."""

    def exchange_stock(self, name: str, server: str, stock: Stock) -> Stock:
        """Add to what a resolver has from this CA, and return all of that."""

    def route_challenges(self, name: str, paths: list[str], url: str) -> None:
        """Pass requests for these paths to a URL; without paths, no longer."""

    def obtain_certificate(self, name: str, names: list[str]) -> float:
        """Have a certificate for these names that is not due. Return 0, or the seconds until the next order."""


class Sharing:
    """The Traefik of this node. reach: another node -> its Traefik."""

    def __init__(self, config: Config, cluster: Cluster, host: Host, reach: Callable[[str], Holder]) -> None:
        self._config = config
        self._cluster = cluster
        self._host = host
        self._reach = reach
        service = cluster.objects.get(config.path)
        self._nodes = [node for node in service.placed() if node in cluster.alive()] if service else []
        running = acme.find_resolvers(host.read(config.file(SETTINGS), lossy=True) or "", config, cluster)
        self.resolvers = {resolver.name: resolver for resolver in running if resolver.ordering}

    @property
    def orderer(self) -> str:
        """The node that orders."""
        return next(iter(self._nodes), self._cluster.local)

    def find_holder(self, node: str) -> Holder:
        """Return a node's Traefik."""
        return self if node == self._cluster.local else self._reach(node)

    def exchange_stock(self, name: str, server: str, stock: Stock) -> Stock:
        """Do that for a Holder. During a change of the CA, the nodes differ."""
        resolver = self.resolvers.get(name)
        if resolver is None or resolver.server != server:
            return Stock()
        merged = add_stock(resolver, stock, self._config, self._host)
        serve_stocks(list(self.resolvers.values()), self._config, self._host)
        return merged

    def exchange_with_all(self, resolver: Resolver) -> bool:
        """Take what the other nodes have, and give them ours. Return whether each one has answered."""
        own = read_stock(resolver, self._host)

        def exchange(node: str) -> bool:
            try:
                theirs = self.find_holder(node).exchange_stock(resolver.name, resolver.server, own)
            except HaError as error:
                LOG.warning("%s: its certificates were not exchanged: %s", self._config.path, error)
                return False
            self.exchange_stock(resolver.name, resolver.server, theirs)
            return True

        return all(of_each(exchange, {*self._nodes, self._cluster.local}).values())

    def route_challenges(self, name: str, paths: list[str], url: str) -> None:
        """Do that for a Holder."""
        file = self._config.file(CHALLENGES)
        ordering = self.resolvers[name].ordering if name in self.resolvers else None
        if ordering and paths:
            self._host.replace(file, render_challenge_router(ordering.entry_point, paths, url), 0o600, through=self._config.file(""))
        else:
            self._host.remove(file)

    def obtain_certificate(self, name: str, names: list[str]) -> float:
        """Do that for a Holder."""
        if name not in self.resolvers:
            raise ApplyError(f"the running Traefik has other settings for its resolver {name}; restart {self._config.path} there")
        if not self._cluster.has_majority():
            raise UnsafePlan("it hears no majority of the nodes, and another one may order; start the missing nodes")
        # The CA would not reach us, and each refusal puts the next order off for longer.
        if is_import_under_way(self._config.path.partition("/")[0], self._cluster):
            return IMPORT_SECONDS
        resolver = self.resolvers[name]
        with self._host.lock(self._config.file(ORDER_LOCK), ORDER_SECONDS):
            self.exchange_with_all(resolver)
            if has_current(resolver, names, self._host):
                return 0.0
            now = self._host.now()
            refusal = read_refusals(self._config, self._host).get(" ".join(names))
            if refusal and refusal.until > now:
                return refusal.until - now
            try:
                self._order(resolver, names)
            except ApplyError as error:
                LOG.warning("%s: no certificate for %s: %s", self._config.path, ", ".join(names), error)
                return note_refusal(names, str(error), self._config, self._host)
            LOG.info("%s: %s has issued a certificate for %s", self._config.path, resolver.server, ", ".join(names))
            self.exchange_with_all(resolver)
            return note_refusal(names, None, self._config, self._host)

    def _order(self, resolver: Resolver, names: Sequence[str]) -> None:
        from .ordering import Authority

        assert resolver.ordering
        authority = Authority(resolver.server, resolver.ordering, self._find_root(resolver))
        account = authority.log_in(read_stock(resolver, self._host).account)
        add_stock(resolver, Stock(account), self._config, self._host)
        issued = describe_issued(names, *authority.order(names, lambda answers, port: self._routing(resolver, answers, port)))
        if issued is None:
            raise ApplyError(f"{resolver.server} has sent something that is no certificate")
        add_stock(resolver, Stock(account, (issued,)), self._config, self._host)

    def _find_root(self, resolver: Resolver) -> str | None:
        """Return the file with the root of a private CA, which Traefik takes from a setting or from a variable."""
        variables = variables_in(self._host.read(self._config.file(ENVIRONMENT), lossy=True) or "")
        named = (resolver.ordering.root if resolver.ordering else "") or variables.get("LEGO_CA_CERTIFICATES", "").partition(":")[0]
        return locate_file(named, self._config, self._cluster) if named else None

    @contextmanager
    def _routing(self, resolver: Resolver, answers: Mapping[str, str], port: int) -> Iterator[None]:
        assert resolver.ordering
        local = self._cluster.local
        nodes = {*self._nodes, local}
        addresses = {node: address_of(self._cluster.node(node), self._cluster.resolved) for node in nodes}
        ends = {node: joined(address, resolver.ordering.port) for node, address in addresses.items()}
        seconds = distance.allow(ASK_SECONDS, ASK_TRIPS, *addresses.values())

        def route(node: str) -> None:
            url = f"http://127.0.0.1:{port}" if node == local else f"http://{ends[local]}"
            # The name may not lead to a node that fails here, and the CA's verdict tells if it does.
            with suppress(HaError):
                self.find_holder(node).route_challenges(resolver.name, list(answers), url)
                self._host.wait(lambda: self._is_routed(ends[node], answers, seconds), ROUTE_SECONDS, 0.1)

        def withdraw(node: str) -> None:
            with suppress(HaError):
                self.find_holder(node).route_challenges(resolver.name, [], "")

        try:
            of_each(route, nodes)
            yield
        finally:
            of_each(withdraw, nodes)

    def _is_routed(self, end: str, answers: Mapping[str, Any], seconds: float) -> bool:
        with suppress(HaError):
            return all(self._host.request(end, "GET", path, seconds)[0] == 200 for path in answers)
        return False
