"""All I/O of DRBD, without decisions. A resource needs ``reading`` (observe) and ``steps`` (apply); ``kernel``, ``programs`` and ``marks``
serve both.

For DRBD's fence-peer handler: ``fence_peer`` asks, and ``witness`` answers on the other nodes. ``split_brain`` is for a person.
"""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError
from osvc_ha.planner.types import Step
from osvc_ha.systems.drbd.config import Config

from .reading import observe
from .steps import DO

__all__ = ["apply", "observe"]


def apply(config: Config, step: Step, host: Host) -> None:
    """Do one step. ApplyError with the failing program's message."""
    do = DO.get(step.do)
    if do is None:
        raise ApplyError(step.why)
    do(config, step, host)
