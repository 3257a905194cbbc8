"""osvc-ha recover: go on with the survivors of a lost majority. Each system says how, in its ``recover.py``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

import click

from osvc_ha.agents.om_on_nodes import attempt_om_on
from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.agent_words import list_words
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Completed, Host
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ApplyError, ConfigError, HaError, NotConverged, ObserveError, UnsafePlan
from osvc_ha.planner.registry import find_systems
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.backups.recovery import PART, Holding, Order, Recovery, by_om, order_om, recovery_of
from osvc_ha.plugins.target import Target, Whereabouts
from osvc_ha.plugins.terminal import shape
from osvc_ha.plugins.terminal.targets import PATIENCE, of_service, open_target

ORDER_SECONDS = 900.0


@click.command("recover")
@PATIENCE
@shape.confirmed
@of_service(PART)
def command(target: Target, seconds: int, yes: bool, form: str) -> None:
    """Go on with the survivors of SERVICE, after a majority of the nodes was lost for good. For Redis, MongoDB, etcd and Patroni.

    \b
    osvc-ha recover prod/svc/redis
    osvc-ha recover prod/svc/redis --yes

    It shows what each survivor has, what is lost, and the commands that it runs. It refuses while a majority answers. Make sure that the
    lost nodes are off, and stay off: they are taken out of the cluster. docs/runbooks.md has the whole procedure.
    """
    recovery = _find_recovery(target)
    cluster = target.read()
    lost = [node for node in cluster.nodes if not cluster.node(node).alive]
    _refuse(target, recovery, cluster, lost)
    held = _holdings(target, recovery, cluster)
    survivors = sorted(held, key=lambda node: held[node].rank, reverse=True)
    if not held[survivors[0]].rank:
        raise UnsafePlan(f"no survivor has data of {target.path}; restore a backup (docs/backups.md)")
    orders = [*recovery.orders(target.config, cluster, survivors), *by_om("thaw_instance", target.path, cluster, survivors)]
    leave = list(_leave(cluster)) if lost else []
    lines = list(_describe(recovery, held, survivors[0], lost, [*leave, *orders]))
    if form == "text":
        shape.show(form, {}, lines)
    if yes:
        _recover(target, leave, orders, lost, seconds)
    shown = {"survivors": {node: holding.words for node, holding in held.items()}, "first": survivors[0], "lost": lost, "done": yes}
    last = f"done: {target.path} takes writes on {' '.join(survivors)}" if yes else shape.UNCONFIRMED
    return shape.show(form, {**shown, "commands": [{"node": order.node, "command": order.command} for order in (*leave, *orders)]}, [last])


def _leave(cluster: Cluster) -> Iterator[Order]:
    """The survivors become the whole cluster. The agents would then start every data service, so each is frozen until its own recovery."""
    for path, service in sorted(cluster.objects.items()):
        if set(list_resources(service.config).values()) & set(find_systems(PART)):
            yield from by_om("freeze_instance", path, cluster, [node for node in cluster.alive() if node in service.scope])
    yield order_om(cluster.local, list_words(cluster.agent, "cluster_set", f"cluster.nodes={' '.join(cluster.alive())}"))


def _refuse(target: Target, recovery: Recovery, cluster: Cluster, lost: Sequence[str]) -> None:
    why = recovery.refusal(target.config, cluster, target.host)
    if lost and cluster.has_majority():
        why = f"{' '.join(cluster.alive())} are a majority of the cluster, which needs no recovery"
    elif not why and not lost and len(cluster.nodes) > 2:
        why = "every node of the cluster is up"
    if why:
        raise UnsafePlan(f"{target.path}: {why}; nothing was changed")


def _holdings(target: Target, recovery: Recovery, cluster: Cluster) -> dict[str, Holding]:
    found = {cluster.local: recovery.holding(target.config, cluster, target.host)}
    for node in set(cluster.object(target.path).scope) & set(cluster.alive()) - {cluster.local}:
        try:
            found[node] = target.reach(node).ask(read_holding, target.locate(node))
        except HaError as error:
            raise ObserveError(f"a survivor does not say what it has: {error}") from error
    return found


@answerable
def read_holding(host: Host, where: Whereabouts) -> Holding:
    """Return what this node has of a service's data."""
    target = open_target(where)
    return _find_recovery(target).holding(target.config, target.read(), host)


def _find_recovery(target: Target) -> Recovery:
    if target.system is None:
        raise ConfigError(f"{target.path}: has no resource of {', '.join(find_systems(PART))}; name another service")
    return recovery_of(target.system.name)


def _describe(recovery: Recovery, held: dict[str, Holding], first: str, lost: Sequence[str], orders: Sequence[Order]) -> Iterator[str]:
    yield from (f"{node} has: {holding.words}" for node, holding in sorted(held.items()))
    yield f"the data of {first} counts; lost is {recovery.loss}"
    if lost:
        yield f"{' and '.join(lost)} leave the cluster; make sure that they are off, and stay off; each data service needs its own recovery"
    yield from (f"  on {order.node}: {order.command}" for order in orders)


def _recover(target: Target, leave: list[Order], orders: list[Order], lost: Sequence[str], seconds: int) -> None:
    def has_left() -> bool:
        cluster = target.read()
        return not set(lost) & {*cluster.nodes, *cluster.object(target.path).scope}

    def leads() -> bool:
        assert target.system and target.system.reporting.group
        with suppress(HaError):
            cluster = target.read()
            actual = target.system.observe(target.config, cluster, target.host)
            group = target.system.reporting.group(actual, target.system.desired(target.config, cluster, Verb.FOLLOW))
            return bool(group.leader and group.takes_writes)
        return False

    for order in leave:
        _run(target, order)
    if not target.host.wait(has_left, min(seconds, 60), 1.0):
        raise NotConverged(f"{target.path} still has {' '.join(lost)} in its scope; take them out of its `nodes`, and repeat this command")
    for order in orders:
        _run(target, order)
    if not target.host.wait(leads, seconds, 1.0):
        raise NotConverged(f"{target.path} takes no writes after {seconds} s; see `osvc-ha status {target.path}`")


def _run(target: Target, order: Order) -> None:
    click.echo(f"{order.node}: {order.command}", err=True)
    peer = Peer(order.node, order.node == target.read().local, target.host, ORDER_SECONDS)

    def attempt() -> Completed:
        if order.om is not None:
            return attempt_om_on(peer, order.om)
        return target.host.run(peer.spell_command(["sh", "-c", order.command]), ORDER_SECONDS)

    give_up = target.host.monotonic() + order.patience
    while (done := attempt()).code and target.host.monotonic() < give_up:
        target.host.sleep(2.0)
    if done.code and not order.may_fail:
        raise ApplyError(f"{order.node}: {order.command}: {done.words}; fix that, and repeat this command")
