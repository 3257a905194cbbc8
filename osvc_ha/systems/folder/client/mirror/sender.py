"""Keeps each active mirror of this node on two nodes, as one process. DRBD sends the data, and this decides where to."""

from __future__ import annotations

import json
import logging
import threading
import time
from collections.abc import Callable
from functools import partial

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.folder.client.line import Lines
from osvc_ha.systems.folder.client.serving import serve_folders
from osvc_ha.systems.folder.client.shared_sender import LOCK_SECONDS, SENDING
from osvc_ha.systems.folder.config import FINISH, config_from
from osvc_ha.systems.folder.plan.mirror import explain_unfit, find_partner, is_majority, list_holders
from osvc_ha.systems.folder.state import MADE, Device, Half, Pairing

from .disk import MirrorDisk
from .flushing import flush_changes
from .growing import Growth
from .journals import follow_databases
from .messenger import URGENT_SECONDS, Messenger, Order
from .partners import find_nearest, make_pair
from .process import SENDER, STAGE

LOG = logging.getLogger("osvc_ha.folder")
TICK_SECONDS = 0.25
LONGEST_PAUSE = 30.0


class Mirror:
    """Keeps one folder. Its own thread waits neither for another node nor for the folder, because it has to end such waits."""

    def __init__(self, orders: str, lines: Lines, host: Host) -> None:
        fields = json.loads(orders)
        self._config = config_from(fields["config"])
        self._local: str = fields["local"]
        self._addresses: dict[str, str] = fields["addresses"]
        self._host = host
        self._disk = MirrorDisk(self._config, host)
        self._resource = self._disk.resource
        self._pairing = self._disk.read().pairing
        self._port = self._resource.read_port()
        self._messengers = {node: Messenger(node, self._config, self._name_ends(node), lines, host) for node in fields["peers"]}
        self._over = threading.Event()
        self._woken = threading.Event()
        self._growth = Growth(self._disk, self._read_partner, self._woken.set, host)
        self._last_contact = time.monotonic()
        self._next_try = 0.0

    def _name_ends(self, node: str) -> dict[str, str]:
        own = {"own": self._addresses[node]} if node in self._addresses else {}
        return {"peer": self._addresses[self._local], **own}

    def run(self) -> None:
        """Work until ``end`` is called. The lock on SENDING tells other processes that."""
        with self._host.lock(self._config.runtime(SENDING), LOCK_SECONDS):
            for messenger in self._messengers.values():
                threading.Thread(target=messenger.run, args=(self._over, self._woken), daemon=True).start()
            root = self._disk.file_system.root
            for work in (partial(flush_changes, root), partial(follow_databases, root), self._growth.fit_size):
                threading.Thread(target=self._repeat_while_mounted, args=(work,), daemon=True).start()
            said = ""
            while not self._over.is_set():
                said = self._try(self._keep_pair, said)
                self._woken.wait(TICK_SECONDS)
                self._woken.clear()

    def end(self) -> None:
        """Make the threads end."""
        self._over.set()
        self._woken.set()
        for messenger in self._messengers.values():
            messenger.wake()

    def _try(self, work: Callable[[], None], said: str) -> str:
        """Return the error, which is logged unless it is the one that was ``said`` last."""
        try:
            work()
        except (HaError, OSError) as error:
            if str(error) != said and not self._config.runtime(FINISH).exists():
                LOG.warning("%s: %s", self._config.path, error)
            return str(error)
        return ""

    def _repeat_while_mounted(self, work: Callable[[threading.Event], None]) -> None:
        """The pause grows with each failure, because each try to grow may drop the connection."""
        said = ""
        pause = TICK_SECONDS
        while not self._over.wait(pause):
            if self._disk.file_system.is_mounted and not self._config.runtime(FINISH).exists():
                said = self._try(partial(work, self._over), said)
            pause = min(2 * pause, LONGEST_PAUSE) if said else TICK_SECONDS

    def _find_partner(self) -> Messenger | None:
        return self._messengers.get(find_partner(self._pairing, self._local) or "")

    def _read_partner(self) -> Half:
        partner = self._find_partner()
        answer = partner.answer if partner else None
        return answer.half if answer else Half()

    def _keep_pair(self) -> None:
        device = self._resource.read_state()
        if device.role != "Primary":
            return
        try:
            self._record_holders(device)
        finally:
            order = Order(self._pairing, self._growth.size, self._port, device.is_in_sync)
            for messenger in self._messengers.values():
                messenger.give_order(order)
        if device.is_suspended and self._is_replaced():
            LOG.warning("%s: another node has become active, so the writes that wait here fail", self._config.path)
            with self._disk.opened():
                self._disk.fail_writes()
            return
        self._go_on_alone(device)
        if device.is_connected and "Diskless" not in (device.disk, device.peer_disk):
            self._last_contact = time.monotonic()
        is_waiting_for_record = device.is_suspended and device.is_current
        if time.monotonic() >= self._next_try and not is_waiting_for_record:
            self._mend_pair(device)

    def _write_pairing(self, pairing: Pairing) -> None:
        """The caller holds the lock."""
        pairing = pairing._replace(serial=self._pairing.serial + 1)
        self._disk.write(self._disk.read()._replace(pairing=pairing))
        LOG.info("%s is on %s, and its pair is %s", self._config.path, " and ".join(pairing.holders), " and ".join(pairing.pair) or "none")
        self._pairing = pairing
        self._woken.set()

    def _list_holders(self, device: Device) -> tuple[str, ...]:
        """A partner counts only when it has put its new copy on its disk."""
        name = find_partner(self._pairing, self._local)
        partner = self._find_partner()
        obeyed = partner.obeyed if partner else None
        is_settled = obeyed is not None and obeyed.is_calm and obeyed.pairing == self._pairing
        return list_holders(device, self._local, name if name in self._pairing.holders or is_settled else None)

    def _record_holders(self, device: Device) -> None:
        pairing = self._pairing
        stage = MADE if pairing.stage == MADE else self._host.read(self._config.runtime(STAGE)) or pairing.stage
        if self._list_holders(device) in ((), pairing.holders) and stage == pairing.stage:
            return
        with self._disk.opened():
            # Before the state is read again. A loss of the partner after that makes the writes wait.
            self._host.remove(self._resource.permit)
            self._resource.settle_copy()
            holders = self._list_holders(self._resource.read_state())
            if holders:
                self._write_pairing(pairing._replace(holders=holders, stage=stage))

    def _is_recorded(self) -> bool:
        count = 1 + sum(messenger.noted == self._pairing for messenger in self._messengers.values())
        return is_majority(count, tuple(self._messengers))

    def _is_replaced(self) -> bool:
        return any(messenger.is_ahead for messenger in self._messengers.values())

    def _go_on_alone(self, device: Device) -> None:
        permit = self._resource.permit
        if self._pairing.holders != (self._local,):
            return
        if not permit.exists() and self._is_recorded():
            self._host.replace(permit, "")
        if device.is_suspended and permit.exists():
            with self._disk.opened():
                if self._resource.read_state().is_current:
                    self._resource.resume_writes()

    def _mend_pair(self, device: Device) -> None:
        """Connect to the partner, or choose another one."""
        partner = self._find_partner()
        is_alone = self._resource.permit.exists()
        has_partner_failed = device.is_connected and device.peer_disk == "Diskless"
        if device.is_connected and device.is_current and not has_partner_failed:
            if self._is_partner_full():
                LOG.warning("%s: the disk of its partner is full", self._config.path)
                self._drop_partner()
            return
        if device.disk == "Diskless":
            self._replace_own_file(device)
        elif is_alone and (partner is None or has_partner_failed or self._is_lost(partner)):
            self._choose_partner()
        self._connect_partner()

    def _is_partner_full(self) -> bool:
        partner = self._find_partner()
        return bool(partner and partner.answer and not partner.answer.half.spare and self._disk.measure_spare())

    def _drop_partner(self) -> None:
        with self._disk.opened():
            if self._resource.read_state().is_current:
                self._resource.disconnect()
                self._write_pairing(self._pairing._replace(holders=(self._local,), pair=()))

    def _is_lost(self, partner: Messenger) -> bool:
        """A node that has just returned gets the whole time to connect."""
        since = max(self._last_contact, partner.answering_since) if partner.answer else self._last_contact
        return time.monotonic() - since > self._config.partner_timeout

    def _choose_partner(self) -> None:
        """The former partner is the last choice."""
        self._next_try = time.monotonic() + URGENT_SECONDS
        former = find_partner(self._pairing, self._local)
        taken = self._disk.read().half.taken
        halves = {}
        for node, messenger in self._messengers.items():
            messenger.taken = taken
            if answer := messenger.answer:
                halves[node] = answer.half
        others = {node: half for node, half in halves.items() if node != former}
        chosen = find_nearest(others, taken, self._addresses) or find_nearest(halves, taken, self._addresses)
        if chosen is None and former not in halves:
            return
        with self._disk.opened() as record:
            self._resource.disconnect()
            pairing = make_pair(self._pairing, self._local, chosen) if chosen else self._pairing._replace(pair=())
            self._disk.write(record._replace(half=record.half._replace(bond=pairing.bond)))
            self._write_pairing(pairing)
        self._last_contact = time.monotonic()

    def _replace_own_file(self, device: Device) -> None:
        """After a failed write, this node works on the partner's disk until its own has room."""
        self._next_try = time.monotonic() + URGENT_SECONDS
        if not device.is_peer_current or self._local in self._pairing.holders or not self._is_recorded():
            return
        with self._disk.opened() as record:
            if not explain_unfit(record.half, self._read_partner().taken):
                self._resource.forget_generation()
                self._resource.attach()

    def _connect_partner(self) -> None:
        partner = self._find_partner()
        obeyed = partner.obeyed if partner else None
        half = self._read_partner()
        if partner is None or obeyed is None or obeyed.pairing != self._pairing or half.size < self._growth.size:
            return
        self._next_try = time.monotonic() + URGENT_SECONDS
        with self._disk.opened() as record:
            if half.port and not self._resource.read_state().is_connected:
                self._disk.connect_peer(record, self._local, self._addresses[self._local], self._addresses[partner.node], half.port)


if __name__ == "__main__":
    serve_folders(SENDER, Mirror)
