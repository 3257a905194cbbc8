"""A node's label named the freezes that its agent had made at a rejoin. The guard knows only holds, and would leave those for ever."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from osvc_ha.admin.install import find_node
from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.agents import holds
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.om import Om
from osvc_ha.cluster.freezes import NODE, REJOIN_LABEL
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host

NEEDS = Needs.AGENT
KEYWORD = f"labels.{REJOIN_LABEL}"


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change if this node has the label."""
    cluster = Feed(host).read()
    if REJOIN_LABEL in cluster.node(cluster.local).labels and (om := find_node(host).om):
        yield Change(KEYWORD, "the guard takes over the freezes that it names", partial(_adopt_freezes, cluster, om))


def _adopt_freezes(cluster: Cluster, om: Om) -> None:
    times = cluster.node(cluster.local).labels[REJOIN_LABEL].split("_")
    for key in (NODE, *cluster.objects_here()):
        if holds.is_frozen(key) and f"{holds.locate_flag(key).stat().st_mtime:.2f}" in times:
            holds.adopt_as_hold(key)
    om.unset_node(KEYWORD)
