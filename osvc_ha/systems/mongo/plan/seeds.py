"""The members that clients find by mongodb+srv: those that have the data and are visible to clients. Pure.

The dns system publishes what is written here, on the node where both run. A member is listed once it is PRIMARY or SECONDARY, and until its
instance stops, its node is gone, or a person hides it. A member that is silent for a moment stays listed. So it leaves the list before it
leaves the set: FOLLOW removes a member only after ``grace``, and UNPROVISION waits until the record is gone (``withdraw``).
"""

from __future__ import annotations

from osvc_ha.cluster.seedlist import Seedlist, render_seedlist
from osvc_ha.planner.types import Follows, Plan, Step
from osvc_ha.systems.mongo.state import Actual, Desired, Member

from . import problems
from .topology import configuration, well, where


def seedlist(actual: Actual, desired: Desired, name: str = "") -> Seedlist:
    """Return the list of the set under ``name``, without arbiters, hidden and delayed members.

    It has no members while no configuration is in force: the writer of the records then keeps the last ones.
    """
    config = configuration(actual, desired)
    reported = actual.disk.reported.members if actual.disk.reported is not None else ()
    seeds = (
        _split(member.host)
        for member in (config.members if config is not None else ())
        if member.visible and _stays(member, actual, desired) and (well(member, actual, desired) or _split(member.host) in reported)
    )
    return Seedlist(
        name=name,
        replica_set=desired.config.replica_set,
        auth_source=desired.config.auth_source if desired.config.username else "",
        members=tuple(seeds),
        tls=desired.config.tls,
    )


def _stays(member: Member, actual: Actual, desired: Desired) -> bool:
    place = where(member, actual, desired)
    return place in desired.members or place not in desired.scope


def tell(actual: Actual, desired: Desired) -> Plan:
    """Write the file with the members, when it differs."""
    seeds = seedlist(actual, desired)
    unclear = problems.refusal(actual, desired) or problems.leaderless(actual, desired)
    if not seeds.members or seeds == actual.disk.reported or unclear:
        return ()
    why = f"publish the members for clients: {' '.join(host for host, _ in seeds.members)}"
    return (Step("tell", desired.config.path, why, payload=render_seedlist(seeds), needs=Follows.MEMBERSHIP),)


def withdraw(host: str, desired: Desired) -> Plan:
    """Before the member host:port is removed: wait until new clients no longer find it."""
    if not desired.config.srv:
        return ()
    why = f"wait until the SRV record of {desired.config.srv} no longer has {host}"
    return (Step("withdraw", desired.config.srv, why, (("host", host),)),)


def _split(host: str) -> tuple[str, int]:
    name, _, port = host.rpartition(":")
    return name, int(port)
