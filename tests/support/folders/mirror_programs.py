"""Programs for a node with a mirror: ``write FIRST PAUSE``, ``check``, and ``commit FOLDER JOURNAL COUNT [SYNCHRONOUS]``.

``write`` commits rising numbers to SQLite in both of its modes, and closes one file for each without a sync. Each confirmed number goes to
a file outside of the node, with the time at which its file was closed. With a directory ``mariadb``, MariaDB commits each number too.
"""

import json
import os
import sqlite3
import statistics
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

DATA = "/var/lib/osvc_ha/folders/prod.files/data"
JOURNALS = ("wal", "delete")
CONTENT = "x" * 5000


def open_database(folder, journal, synchronous="full"):
    os.makedirs(f"{folder}/{journal}", exist_ok=True)
    database = sqlite3.connect(f"{folder}/{journal}/numbers.db", isolation_level=None)
    database.executescript(f"PRAGMA journal_mode = {journal}; PRAGMA synchronous = {synchronous}; CREATE TABLE IF NOT EXISTS t (n INTEGER)")
    return database


@contextmanager
def open_mariadb():
    """Yield a function that returns the one line of a query's answer; None without MariaDB."""
    if not os.path.exists(f"{DATA}/mariadb"):
        yield None
        return
    from bank import start_server

    server, client = start_server(Path(DATA, "mariadb/data"), "/run/mariadb.sock", "--skip-innodb-use-native-aio")
    with subprocess.Popen([*client, "--unbuffered"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as talk:

        def ask(query):
            print(query, file=talk.stdin, flush=True)
            return talk.stdout.readline()

        yield ask
    server.kill()
    server.wait()


def write(first, pause):
    with open_mariadb() as ask:
        write_numbers(first, pause, ask)


def write_numbers(first, pause, ask):
    databases = [open_database(DATA, journal) for journal in JOURNALS]
    os.makedirs(f"{DATA}/files", exist_ok=True)
    for number in range(int(first), 10**9):
        assert ask is None or ask(f"INSERT INTO move VALUES ({number}, 0); SELECT 1;") == "1\n"
        # The rollback journal comes last, so that no other commit syncs its end.
        for database in databases:
            database.execute("INSERT INTO t VALUES (?)", (number,))
        with open(f"{DATA}/files/{number}", "w") as file:
            file.write(CONTENT)
        # Opened each time, because a close passes it on to the host.
        with open("/ctl/confirmed", "a") as confirmed:
            confirmed.write(f"{number} {time.time()}\n")
        time.sleep(float(pause))


def read_rows(journal):
    database = open_database(DATA, journal)
    assert database.execute("PRAGMA integrity_check").fetchone() == ("ok",)
    return {number for (number,) in database.execute("SELECT n FROM t")}


def check():
    files = [int(entry.name) for entry in os.scandir(f"{DATA}/files") if entry.stat().st_size == len(CONTENT)]
    rows = set.intersection(*map(read_rows, JOURNALS))
    with open_mariadb() as ask:
        if ask:
            assert ask("CHECK TABLE move;").split()[-1] == "OK"
            rows &= set(map(int, ask("SELECT group_concat(id) FROM move;").split(",")))
    print(json.dumps([sorted(rows), files]))


def commit(folder, journal, count, synchronous="full"):
    """Print the median seconds of a commit."""
    database = open_database(folder, journal, synchronous)
    times = []
    for number in range(int(count)):
        began = time.monotonic()
        database.execute("INSERT INTO t VALUES (?)", (number,))
        times.append(time.monotonic() - began)
    print(statistics.median(times))


if __name__ == "__main__":
    {"write": write, "check": check, "commit": commit}[sys.argv[1]](*sys.argv[2:])
