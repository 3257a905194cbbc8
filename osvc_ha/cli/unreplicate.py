"""osvc-ha unreplicate: make a folder by snapshots a plain directory again."""

from __future__ import annotations

import click

from osvc_ha.admin.doctor.planned import template_of
from osvc_ha.admin.operations.folders import way_of, without_folder
from osvc_ha.admin.operations.undoing import interruptible
from osvc_ha.admin.operations.unreplicating import abandon_snapshots, make_plain, refuse_without_room
from osvc_ha.agents.orders import Orders
from osvc_ha.cluster.conventions import SNAPSHOTS
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.host import Host
from osvc_ha.machine.node_files import LONGEST
from osvc_ha.machine.peers import answerable
from osvc_ha.planner.errors import ConfigError, UnsafePlan
from osvc_ha.planner.registry import load_system
from osvc_ha.plugins.terminal import shape

# The groups of resources that make a service up.
RESOURCES = ("app#", "container#", "disk#", "fs#", "ip#", "volume#")


@click.command()
@shape.service
@shape.within(600, "The time limit for each step, except for copies.", click.IntRange(20, 86400))
@shape.confirmed
@shape.output
def command(service: str, seconds: int, yes: bool, form: str) -> None:
    """Turn the folder by snapshots of SERVICE into a plain directory at the same path. SERVICE then stays on the node where it runs.

    \b
    osvc-ha unreplicate prod/svc/shop
    osvc-ha unreplicate prod/svc/shop --yes

    It is stopped while the last changes are copied. After an error or an interruption it runs on its snapshots again.
    """
    orders = Orders(seconds, shape.progress(), Host())
    found = orders.read().object(service)
    if found.config and way_of(found.config) != SNAPSHOTS:
        raise ConfigError(f"{found.path}: has no folder by snapshots; name a service that has one")
    if len(found.placed()) != 1:
        raise UnsafePlan(f"{found.path} has to run on one node, which then has the newest files; see `osvc-ha status {found.path}`")
    if (node := found.placed()[0]) != orders.local:
        orders.say(f"{found.path} runs on {node}, which goes on")
        lines = orders.reach(node, LONGEST).ask(unreplicate_here, found.path, seconds, yes)
    else:
        lines = _unreplicate(found.path, yes, orders)
    shape.show(form, {"messages": lines, "done": yes}, lines if yes else [*lines, shape.UNCONFIRMED])


@answerable
def unreplicate_here(host: Host, path: str, seconds: int, yes: bool) -> list[str]:
    """Do the work for another node, and return its messages."""
    orders = Orders(seconds, lambda line: None, host)
    if orders.read().object(path).placed() != (orders.local,):
        raise UnsafePlan(f"{path} has moved away meanwhile; repeat this command")
    return _unreplicate(path, yes, orders)


def _unreplicate(path: str, yes: bool, orders: Orders) -> list[str]:
    service = orders.read().object(path)
    directory = read_config(load_system("folder"), service).directory
    after = without_folder(service.config, template_of("folder-snapshots", orders.host, orders.agent), orders.local)
    refuse_without_room(directory, orders)
    if not yes:
        return [f"{directory}/data would be a plain directory on {orders.local}, and {path} would no longer fail over"]
    with interruptible(orders.seconds, orders.say) as (patient, undoing):
        make_plain(path, directory, after, patient, undoing)
    if any(name.startswith(RESOURCES) for name in after):
        orders.start(path)
    done = f"{directory}/data is a plain directory on {orders.local}, and {path} no longer fails over"
    return [done, *abandon_snapshots(path, directory, list(service.scope), orders)]
