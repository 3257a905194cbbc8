"""The trial of a key that `init --domain` is given, on real Knot and BIND."""

import pytest

from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.systems.dns.client.access import OWNER, PROBE, name_provider, try_writing
from osvc_ha.systems.dns.state import Change, Do, Record, txt
from tests.support.dns.dns_servers import ZONE, dns_server
from tests.support.dns.dns_stage import provider, server, sort

__all__ = ["server", "sort"]


@pytest.mark.parametrize("was_killed", [False, True])
def test_a_good_key_leaves_the_zone_as_it_was(server, was_killed):
    """Also after a trial that has left its record."""
    before = provider(server).listing()
    if was_killed:
        provider(server, OWNER).write([Change(Do.CREATE, Record(f"{PROBE}.{ZONE}", "TXT", txt("may be deleted"), 60))])
    serial = server.serial()
    try_writing(name_provider(ZONE, server.server, server.key_file()), Host())
    after = provider(server).listing()
    assert server.serial() > serial and server.ask(f"{PROBE}.{ZONE}", "TXT") == []
    assert {(one.name, one.type) for one in after.others} == {(one.name, one.type) for one in before.others}


def test_a_key_that_may_only_read_is_refused():
    """It would fail at the first failover."""
    with dns_server("bind", policy="allow-update { none; };") as reading, pytest.raises(HaError, match="REFUSED"):
        try_writing(name_provider(ZONE, reading.server, reading.key_file()), Host())
