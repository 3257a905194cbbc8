"""Makes this node the active one of copies or snapshots: it asks the others, begins a term, and fetches the newest copy."""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.machine.mount_sources import refuse_leaving_mounts
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.systems.folder.config import ORDERS
from osvc_ha.systems.folder.plan import newest, refuse_unheard
from osvc_ha.systems.folder.state import Copy, Desired, Record

from .link import LONGEST
from .methods import load_method
from .poll import open_poll
from .slices import keep_slices


def activate(desired: Desired, host: Host) -> None:
    """Raise UnsafePlan, or leave the folder active with its senders."""
    config = desired.config
    method = load_method(desired.config)
    with open_poll(desired, host) as poll:
        poll.own.disk.verify()
        records = poll.await_quiet()
        source = newest(records, desired.local)
        term, records = poll.begin_term(records)
        refuse_unheard(records, poll.errors, desired, source)
        if (source := newest(records, desired.local)) != desired.local:
            poll.links[source].ask("give", LONGEST, term=term)
    with poll.own.disk.opened() as own:
        if own.promised != term:
            raise UnsafePlan(f"{own.promised.writer} is starting {config.path} at the same time; leave it there")
        poll.own.disk.open_data(own)
        if desired.service:
            refuse_leaving_mounts(desired.service, str(config.data))
            keep_slices(desired.service, host)
        poll.own.disk.admit_users(True)
        poll.own.disk.write(Record(own.copy.continued(term) if own.copy else Copy(term), term))
        host.replace(config.runtime(ORDERS), desired.orders, 0o600)
    method.send(desired, host)
