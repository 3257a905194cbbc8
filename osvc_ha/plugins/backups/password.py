"""The password of the stores' repositories. The cluster has one, in an object that no purge and no rotation touches."""

from __future__ import annotations

from osvc_ha.agents.service_login import KNOWN_SECONDS, PASSWORD, Sec, computed
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

KEPT_AT = "osvc-ha/sec/backups"


def provide_password(host: Host) -> str:
    """Return the password that the agents store. The first call has them store one. ConfigError on a node without an agent."""
    sec = Sec(KEPT_AT, host)
    if stored := sec.read(PASSWORD):
        return stored
    # Two nodes may begin at once, and the agents keep only one copy of an object. A random password of the other node would be lost.
    first = computed(PASSWORD, KEPT_AT, "", sec.cluster_secret())
    why = "the agent does not show it"
    try:
        sec.write(PASSWORD, first)
    except ApplyError as error:
        # The other node may have been faster.
        why = str(error)
    if not host.wait(lambda: bool(sec.read(PASSWORD)), KNOWN_SECONDS, every=0.2):
        raise ApplyError(f"{KEPT_AT}: the password of the backups is not stored ({why}); check the agent with `osvc-ha doctor`")
    return sec.read(PASSWORD)
