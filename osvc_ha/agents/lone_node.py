"""Stops the failover services of a node that agent 2.1 has left running without a majority.

That agent does not crash its node when the peer that it loses last was shutting down (daemon/shared.py, forget_peer_data).
Those peers may boot without reaching this node. They start its services after ``freezes.STOP_SECONDS`` at the earliest.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from typing import Optional

from osvc_ha.agents.om import Om
from osvc_ha.agents.thaw import POLL, Look, Thaw
from osvc_ha.cluster.freezes import NODE, STOP_SECONDS, is_outvoted, label_of, list_movable
from osvc_ha.host import Host
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import HaError

# The agent runs the hook before it forgets the peer. Where it crashes the node itself, it needs 2 s for that.
AGENT_SECONDS = 5.0
# Of STOP_SECONDS, for this program's own start on a busy node.
MARGIN = 15.0
# Like the agent's crash, it waits for no service and no disk.
REBOOT = ("reboot", "-f", "-n")


class LoneNode:
    """Acts once, after the loss of a peer. A lone node that a person unfreezes later keeps its services."""

    def __init__(self, thaw: Thaw, om: Callable[[], Om], host: Host, say: Callable[[str], None]) -> None:
        self._thaw = thaw
        self._om = om
        self._host = host
        self._say = say
        self._stopped = False

    def give_up_services(self) -> bool:
        """Freeze the node and stop them, if the missing nodes could start them. Return whether that was so."""
        host = self._host
        deadline = host.monotonic() + STOP_SECONDS - MARGIN
        host.sleep(AGENT_SECONDS)
        while not (look := self._try_reading()) and host.monotonic() < deadline:
            host.sleep(POLL)
        look = look or self._thaw.look()
        by_a_person = NODE in look.here.flags and NODE not in look.own
        if by_a_person or look.here.state == "shutting" or not is_outvoted(look.cluster, look.reports) or not list_movable(look.cluster):
            return False
        self._say("this node has no majority, so it stops its failover services; they start again when a majority is back")
        # In a thread, so that no call can hold up the reboot.
        worker = threading.Thread(target=self._freeze_and_stop, args=(look,), daemon=True)
        worker.start()
        worker.join(max(0.0, deadline - host.monotonic()))
        if not self._stopped and not self._has_majority():
            self._say("rebooting this node, because it has no majority and a failover service has not stopped")
            host.run(REBOOT)
        worker.join()
        return True

    def _try_reading(self) -> Optional[Look]:
        with contextlib.suppress(HaError):
            return self._thaw.look()
        return None

    def _has_majority(self) -> bool:
        look = self._try_reading()
        return look is not None and look.cluster.has_majority()

    def _freeze_and_stop(self, before: Look) -> None:
        try:
            om = self._om()
            om.freeze_node()
            cluster = self._thaw.look().cluster
            here = {path: cluster.object(path).instances.get(cluster.local) for path in list_movable(cluster)}
            running = [path for path, instance in here.items() if instance and (instance.avail != "down" or instance.starting)]
            # A stop would freeze its instance anyway. These freezes have to be on record before a reboot.
            if running:
                om.freeze_instances(running)
            frozen = self._thaw.look()
            self._thaw.write_label(frozen, label_of(frozen.here, frozenset(frozen.here.flags) - (before.here.flags.keys() - before.own)))
            of_each(om.stop_instance, running)
            self._stopped = True
        except HaError as error:
            self._say(str(error))
