"""Makes this node the Primary of a mirror. A node without the data works on that of a holder, while it gets its own copy."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace

from osvc_ha.host import Host
from osvc_ha.machine import node_files
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.machine.parallel import of_each
from osvc_ha.planner.errors import ApplyError, HaError, UnsafePlan
from osvc_ha.systems.folder.client.activation import activate
from osvc_ha.systems.folder.client.link import Link
from osvc_ha.systems.folder.client.methods import load_method
from osvc_ha.systems.folder.client.poll import Poll, open_poll
from osvc_ha.systems.folder.config import ORDERS
from osvc_ha.systems.folder.plan.mirror import MB, choose_source, explain_unfit, find_former, find_newest, find_partner, is_majority
from osvc_ha.systems.folder.state import FORMATTED, MADE, Desired, Device, Pairing, Record, Term

from . import process
from .disk import MirrorDisk
from .journals import flag_databases
from .partners import find_nearest, make_pair
from .programs import copy_tree

CONNECT_SECONDS = 30.0
OTHER_WAYS = "or replicate the folder by snapshots, which loses its last seconds in a power cut"


def start_mirror(desired: Desired, host: Host, is_ahead: bool = False) -> None:
    """Leave the folder mounted with its sender. After an error this node is no Primary.

    is_ahead: the service still runs on another method, so its files are only copied.
    """
    if desired.local not in desired.addresses:
        raise UnsafePlan(f"a mirror needs the address of {desired.local}; run `osvc-ha doctor --fix` there")
    with open_poll(desired, host) as poll:
        try:
            _Start(poll, desired, host).run(is_ahead)
        except BaseException:
            with suppress(HaError):
                process.deactivate(desired.config, Host())
            raise


class _Start:
    def __init__(self, poll: Poll, desired: Desired, host: Host) -> None:
        self._poll = poll
        self._desired = desired
        self._config = desired.config
        self._local = desired.local
        self._host = host
        self._disk = MirrorDisk(desired.config, host)
        self._resource = self._disk.resource

    def run(self, is_ahead: bool) -> None:
        file_system = self._disk.file_system
        records = self._poll.await_quiet()
        if lack := records[self._local].half.lack:
            raise UnsafePlan(f"{self._local} cannot have a mirror: {lack}; {OTHER_WAYS}")
        term, records = self._poll.begin_term(records)
        source = choose_source(records, self._poll.errors, self._desired)
        if source is None:
            self._begin_new(term, records)
        else:
            self._go_on(term, source, records)
        process.send(self._desired, self._host)
        if source is None:
            file_system.create()
        file_system.mount()
        if source is None:
            file_system.make_live()
        if self._disk.read().pairing.stage != MADE:
            self._take_files(find_former(records), is_ahead)
        if is_ahead:
            return
        with self._disk.opened():
            self._disk.retire_former()
            self._disk.link_data(file_system.live)
        if self._desired.service:
            refuse_leaving_mounts(self._desired.service, str(self._config.data))

    def _take_files(self, former: str, is_ahead: bool) -> None:
        """Copy what the folder has had so far. Until a majority has recorded the end of that, the original counts."""
        data = self._config.data
        with self._borrowing_former("" if is_ahead else former):
            if former or self._disk.has_plain_data():
                copy_tree(data.resolve(), self._disk.file_system.live, is_ahead, self._host)
        # After a copy ahead, the sender has seen each change.
        if self._disk.read().pairing.stage != FORMATTED:
            flag_databases(self._disk.file_system.live)
        stage = FORMATTED if is_ahead else MADE
        self._host.replace(self._config.runtime(process.STAGE), stage)
        if not self._host.wait(lambda: self._disk.read().pairing.stage == stage, CONNECT_SECONDS, 0.1):
            raise ApplyError(f"the sender of mirrors does not record {self._config.path}; see {process.SENDER.log}")
        self._tell_others(self._disk.read().pairing)

    @contextmanager
    def _borrowing_former(self, method: str) -> Iterator[None]:
        """Have the newest copy of the earlier method here."""
        if not method:
            yield
            return
        desired = replace(self._desired, config=replace(self._config, method=method))
        activate(desired, self._host)
        try:
            yield
        finally:
            load_method(desired.config).deactivate(desired.config, Host())

    def _record_pairing(self, pairing: Pairing) -> None:
        """Have a majority record it. This node is first, so it never knows less than another one."""
        with self._disk.opened() as record:
            self._refuse_rival(record, pairing.term)
            self._disk.take_pairing(record, pairing, self._local)
        self._tell_others(pairing)

    def _tell_others(self, pairing: Pairing) -> None:
        errors = self._poll.errors

        def tell_node(node: str) -> bool:
            try:
                answer = self._poll.links[node].ask("note", node=node, pairing=pairing)
            except ApplyError as error:
                errors[node] = str(error)
                return False
            self._refuse_rival(answer, pairing.term)
            return True

        count = 1 + sum(of_each(tell_node, self._poll.links.keys() - errors.keys()).values())
        if not is_majority(count, self._desired.peers) and not self._config.allow_start_alone:
            raise UnsafePlan(f"too few nodes have recorded this start ({'; '.join(errors.values())}); repeat it when they answer")

    def _refuse_rival(self, record: Record, term: Term) -> None:
        if record.promised != term:
            raise UnsafePlan(f"{record.promised.writer} is starting {self._config.path} at the same time; leave it there")

    def _begin_new(self, term: Term, records: Mapping[str, Record]) -> None:
        desired = self._desired
        needed = sum(node_files.measure_trees(self._host, [f"{self._config.data}/"]).values())
        size = (self._config.headroom + (needed + needed // 4) // MB) * MB
        halves = {node: records[node].half for node in desired.peers if node in records}
        partner = find_nearest(halves, needed, desired.addresses)
        if partner is None and halves:
            reasons = "; ".join(f"{node}: {explain_unfit(half, needed) or 'its address is not known'}" for node, half in halves.items())
            raise UnsafePlan(f"no node can have the second copy ({reasons}); {OTHER_WAYS}")
        pairing = make_pair(Pairing(term, origin=term.nonce), self._local, partner or self._local)
        self._record_pairing(pairing)
        self._enter_pair(size)
        if partner:
            self._connect(self._poll.links[partner], pairing, size, lambda device: device.connection == "Connected")
            self._resource.declare_same()
        self._promote(term, is_new=partner is None)

    def _go_on(self, term: Term, source: str, records: Mapping[str, Record]) -> None:
        last = find_newest(records)
        half = records[source].half
        pairing = last._replace(term=term, serial=0, holders=(source,))
        if source not in last.holders:
            pairing = pairing._replace(pair=(), passed={**last.passed, **dict.fromkeys(last.holders, term.number)})
        device = self._resource.read_state()
        partner = find_partner(pairing, self._local)
        is_paired = partner in records and device.peer_role == "Secondary" and records[self._local].half.bond == last.bond
        if source != self._local:
            if not (is_paired and partner == source) or half.has_failed:
                pairing = make_pair(pairing, self._local, source)
            self._borrow_data(source, pairing, records[source])
        elif is_paired and device.is_in_sync and partner in last.holders:
            self._record_pairing(pairing._replace(holders=last.holders))
        else:
            self._stand_alone(pairing, is_paired, half.has_failed)
        self._promote(term)

    def _stand_alone(self, pairing: Pairing, stays_connected: bool, has_failed: bool) -> None:
        if has_failed:
            # The other file has other blocks of the writes that have failed.
            pairing = pairing._replace(pair=())
        self._record_pairing(pairing)
        with self._disk.opened():
            if has_failed:
                self._disk.revive_file()
            if not stays_connected:
                self._resource.disconnect()
            self._host.replace(self._resource.permit, "")

    def _borrow_data(self, source: str, pairing: Pairing, theirs: Record) -> None:
        link = self._poll.links[source]
        self._record_pairing(pairing)
        if theirs.half.has_failed:
            link.ask("revive", term=pairing.term)
        self._enter_pair(theirs.half.size)
        self._connect(link, pairing, theirs.half.size, lambda device: device.is_peer_current)

    def _enter_pair(self, size: int) -> None:
        with self._disk.opened() as record:
            self._disk.enter_pair(record, self._local, size)

    def _connect(self, link: Link, pairing: Pairing, size: int, is_ready: Callable[[Device], bool]) -> None:
        addresses = self._desired.addresses
        node = link.node
        if node not in addresses:
            raise UnsafePlan(f"the address of {node} is not known; run `osvc-ha doctor --fix` there")
        port = self._resource.read_port()
        answer = link.ask("follow", node=node, pairing=pairing, size=size, own=addresses[node], peer=addresses[self._local], port=port)
        self._refuse_rival(answer, pairing.term)
        with self._disk.opened() as record:
            self._disk.connect_peer(record, self._local, addresses[self._local], addresses[node], answer.half.port)
        if not self._host.wait(lambda: is_ready(self._resource.read_state()), CONNECT_SECONDS, 0.05):
            where = f"{node} at {addresses[node]}:{answer.half.port}"
            raise ApplyError(
                f"DRBD has not reached {where} within {CONNECT_SECONDS:g} s; open that port between the nodes, and see `dmesg`"
            )

    def _promote(self, term: Term, is_new: bool = False) -> None:
        with self._disk.opened() as record:
            self._refuse_rival(record, term)
            if is_new:
                self._host.replace(self._resource.permit, "")
            # From now on this node takes no orders from another one.
            self._host.replace(self._config.runtime(ORDERS), self._desired.orders, 0o600)
            self._resource.promote(is_new)
