"""The mysql check against a real MariaDB, and the memcached check against a real memcached."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from osvc_ha.lab.processes import wait_until

PATIENCE = 60.0


class MariaDB:
    """One server on n2. root may log in by its socket."""

    def __init__(self, servers, addresses, port: int) -> None:
        self.port, self.home = port, servers.directory / "mariadb"
        self.log = self.home / "error.log"
        places = [f"--datadir={self.home}/data", "--user=root"]
        (self.home / "data").mkdir(parents=True)
        made = ["mariadb-install-db", "--no-defaults", *places, "--auth-root-authentication-method=normal", "--skip-test-db"]
        subprocess.run(made, check=True, capture_output=True, timeout=PATIENCE)
        argv = ["mariadbd", "--no-defaults", *places, f"--bind-address={addresses['n2']}", f"--port={port}", "--skip-name-resolve"]
        self.process = servers.start("mariadbd", [*argv, f"--socket={self.home}/sock", f"--log-error={self.log}"])
        self.process.await_ready(lambda: self.sql("SELECT 1") == "1", PATIENCE)

    def sql(self, words: str) -> str:
        """The answer without titles, "" when there is none."""
        argv = ["mariadb", "--no-defaults", f"--socket={self.home}/sock", "--user=root", "--skip-column-names", "--batch", "-e", words]
        return subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE, check=False).stdout.strip()

    def counted(self, name: str) -> int:
        """One of the server's own counters."""
        return int(self.sql(f"SHOW GLOBAL STATUS LIKE '{name}'").split()[1])


@pytest.fixture(scope="module")
def mariadb(servers, addresses, ports) -> MariaDB:
    """A running server."""
    absent = [program for program in ("mariadbd", "mariadb", "mariadb-install-db") if shutil.which(program) is None]
    if absent:
        pytest.skip(f"not installed: {' '.join(absent)} (apt-get install mariadb-server-core mariadb-client-core)")
    return MariaDB(servers, addresses, next(ports))


def test_mysql_is_up_while_it_answers_logins(front, mariadb, ports) -> None:
    """With and without an account for the check. A server that hangs is out, and so is one that has ended."""
    front.service("db", next(ports), "mysql", target_port=mariadb.port)
    front.start()
    front.await_up("n2")

    def await_checks() -> None:
        asked = mariadb.counted("Connections")
        # Half of them are questions of this test.
        wait_until("it is checked again and again", lambda: mariadb.counted("Connections") > asked + 20, PATIENCE)

    await_checks()
    assert mariadb.counted("Aborted_connects_preauth") == 0, "a server refuses a whole node after 100 such connections"
    mariadb.sql("CREATE USER osvc_ha")
    await_checks()
    refused, lines = mariadb.counted("Aborted_connects"), mariadb.log.read_text()
    await_checks()
    assert (mariadb.counted("Aborted_connects"), mariadb.counted("Aborted_clients")) == (refused, 0)
    assert mariadb.log.read_text() == lines, "the checks leave no trace in its log"
    mariadb.process.pause()
    wait_until("the hung one is out", lambda: front.up() == (), PATIENCE)
    mariadb.process.resume()
    front.await_up("n2")
    mariadb.process.ask_to_end()
    wait_until("it is out", lambda: front.up() == (), PATIENCE)


def test_memcached_is_up_while_it_answers(front, run, ports) -> None:
    """Also one that asks for a login first."""
    if shutil.which("memcached") is None:
        pytest.skip("memcached is not installed (apt-get install memcached)")
    port = next(ports)
    users = Path(run.directory / "users")
    users.write_text("me:secret\n")
    plain, asking = (
        run.start(f"memcached {node}", ["memcached", "-u", "root", "-l", front.addresses[node], "-p", str(port), "-U", "0", *more])
        for node, more in (("n1", ()), ("n2", ("-Y", str(users))))
    )
    front.service("cache", next(ports), "memcached", target_port=port)
    front.start()
    front.await_up("n1", "n2")
    plain.pause()
    front.await_up("n2")
    plain.resume()
    front.await_up("n1", "n2")
    asking.ask_to_end()
    front.await_up("n1")
