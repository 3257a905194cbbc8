"""The keyword `settings` on real servers."""

import re

import pytest

from osvc_ha.machine.http_api import Api
from osvc_ha.machine.psql import Login
from osvc_ha.planner.errors import ApplyError

pytestmark = pytest.mark.timeout(600)
# The server respells most of these.
SETTINGS = """
bootstrap:
  dcs:
    postgresql:
      pg_hba: [host all report all reject, host all all 127.0.0.0/8 scram-sha-256]
      parameters: {archive_command: KEY=Key4711 true, archive_mode: true, datestyle: "iso, dmy", wal_buffers: -1, shop.mode: fast}
postgresql:
  parameters: {work_mem: 1.5MB, wal_compression: true, log_file_mode: "0640", random_page_cost: 1.1, checkpoint_timeout: 10min, %s}
"""


@pytest.mark.long
def test_settings_are_in_force_or_reported(lab):
    """Rules hold, and no key is shown. One command raises a limit and lowers another. What ALTER SYSTEM overrules is named."""

    lab.give("patroni", loop_wait=1, settings=lab.write("own.yaml", SETTINGS % "", 0o600))
    leader, replica = lab.begin("n1", "n2")
    assert "Key4711" in lab.sql(leader, "CREATE USER report PASSWORD 'own'; SHOW archive_command")
    assert "Key4711" not in str(Api(f"http://{lab.addresses[leader]}:{lab.ports['rest']}", seconds=60).call("GET", "/config"))
    with pytest.raises(ApplyError, match="pg_hba.conf rejects"):
        Login("psql", "report", "own").ask(lab.addresses[leader], lab.ports["postgres"], "SELECT 1", lab.host, 30)

    lab.write("own.yaml", SETTINGS % "max_connections: 50, max_locks_per_transaction: 128", 0o600)
    lab.sql(replica, "ALTER SYSTEM SET work_mem = '3MB'; SELECT pg_reload_conf()")
    said = {node: lab.must(node, "apply patroni follow") for node in (replica, leader)}
    assert "max_connections is 100 instead of 50" in said[leader] and "work_mem (3MB, here 1536kB)" in said[leader]
    lab.sql(replica, ";".join(re.search("work_mem is 3MB instead of 1.5MB.*`(.+)` and `(.+)`", said[replica]).groups()))
    assert "they are in force" in lab.advised(replica, said[leader])
    assert {lab.sql(node, "SHOW max_connections; SHOW max_locks_per_transaction") for node in lab.nodes} == {"50\n128"}
    assert lab.await_master() == leader
    for node in lab.nodes:
        lab.await_done(node, "apply patroni follow", "!")
