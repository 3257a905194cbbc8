"""Looks at the volume (observe) and does single steps (apply). No decisions."""

from __future__ import annotations

from dataclasses import replace

from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.volumes.config import Config, Kind
from osvc_ha.systems.volumes.state import Actual

from . import mounting, servers, unmounting
from .looking import look

__all__ = ["apply", "observe"]

# Of the program ceph, and of ours when that takes too long.
NO_MONITOR = ("timed out", "no answer within")
DO = {**mounting.DO, **unmounting.DO}


def observe(config: Config, cluster: Cluster, host: Host) -> Actual:
    """Return the mount and, while there is one, what its servers say. ObserveError when the state of the mount is unknown."""
    actual = look(config, host)
    if actual.mount is not None and not actual.answer.hung:
        actual = replace(actual, holders=unmounting.in_the_way(config, actual.place.path, host))
    if actual.answer.alone:
        return replace(actual, unheard="its monitors do not answer")
    if actual.mount is None or not config.health:
        return actual
    if config.kind is Kind.GLUSTERFS and config.volume:
        volume, unheard = servers.ask_gluster(config, host)
        return replace(actual, volume=volume, unheard=unheard)
    if config.kind.is_ceph:
        cephfs, unheard = servers.ask_ceph(config, host)
        alone = any(words in unheard for words in NO_MONITOR)
        return replace(actual, cephfs=cephfs, unheard=unheard, answer=replace(actual.answer, alone=alone))
    return actual


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with the failing program's words."""
    do = DO.get(step.do)
    if do is None:
        raise ApplyError(step.why)
    do(config, step, host)
