"""featureCompatibilityVersion, which ends an upgrade to the next major version."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.machine.daemon import after
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.systems.mongo.state import Desired

from .link import Peer, Trouble, session
from .peers import member_peer

ASK_SECONDS = 10.0
ELECTION_SECONDS = 60.0
SECONDS = 3600.0
# PrimarySteppedDown, NotWritablePrimary, InterruptedDueToReplStateChange.
NOT_PRIMARY = (189, 10107, 11602)


def versions(wanted: Desired, host: Host) -> tuple[Peer, str, str]:
    """Return the primary, the version of the data, and that of the programs. UnsafePlan while the members differ."""
    config = wanted.config
    found = {}
    with session(member_peer(config, wanted.member_at(wanted.local), host), ASK_SECONDS) as talk:
        members = talk.ask("replSetGetStatus")["members"]
        old = talk.ask("getParameter", featureCompatibilityVersion=1)["featureCompatibilityVersion"]["version"]
    for member in members:
        if member["stateStr"] not in ("PRIMARY", "SECONDARY", "ARBITER"):
            raise UnsafePlan(f"{member['name']} is {member['stateStr']}; every member has to serve")
        with session(member_peer(config, member["name"], host), ASK_SECONDS) as talk:
            found[member["name"]] = ".".join(talk.ask("buildInfo")["version"].split(".")[:2])
    if len(set(found.values())) > 1:
        versions = ", ".join(map(" runs ".join, found.items()))
        raise UnsafePlan(f"{versions}; install one version, and run `osvc-ha restart {config.path} --yes`")
    head = max(members, key=lambda member: member["stateStr"] == "PRIMARY")["name"]
    return member_peer(config, head, host), old, found[head]


def finish(wanted: Desired, host: Host) -> None:
    """It may be repeated. It has to be when the first node takes the role back meanwhile, as it does soon after its restart."""
    given_up = after(ELECTION_SECONDS, host)
    while True:
        primary, _, version = versions(wanted, host)
        try:
            with session(primary, SECONDS) as talk:
                talk.ask("setFeatureCompatibilityVersion", version, "admin", **({"confirm": True} if float(version) >= 7 else {}))
            return
        except Trouble as trouble:
            if trouble.code not in NOT_PRIMARY or given_up():
                raise
        host.sleep(1.0)
