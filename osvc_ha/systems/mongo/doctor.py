"""What ``osvc-ha doctor`` checks for MongoDB: a follower can end its member's wait for a node without power."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from osvc_ha.host import Host
from osvc_ha.machine.hang_up import can_hang_up
from osvc_ha.plugins.findings import Finding, ok, warn


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Check that this node can end connections.

    Tried on a connection of the doctor's own, because `ss` ends well also where the kernel refuses.
    """
    if can_hang_up(host):
        return ok("connections to a lost node can be ended")
    return warn(
        "`ss --kill` ends no connection here, so writes wait for MongoDB's own time-outs after the loss of a node",
        "apt-get install iproute2  # it also needs root, and a kernel with CONFIG_INET_DIAG_DESTROY",
    )
