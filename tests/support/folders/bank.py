"""Runs MariaDB in the current directory, checks the bank there, and makes transfers until it is killed.

Each transfer has a file, which is written before its row and never synced. /run/bank gets the time of the last transfer that was found, and
/run/committed that of each new one. With an argument it only writes the milliseconds of a commit to /run/commit-ms.
"""

import os
import random
import subprocess
import sys
import time
from itertools import count
from pathlib import Path

SERVER = ["--no-defaults", "--user=root", "--innodb-log-file-size=8M", "--innodb-buffer-pool-size=16M"]
# Newer versions reserve terabytes of addresses, which User-Mode Linux lacks.
SERVER.append("--loose-innodb-buffer-pool-size-max=16M")
ACCOUNTS = 1000
SCHEMA = f"""CREATE DATABASE IF NOT EXISTS bank; USE bank; CREATE TABLE IF NOT EXISTS move (id int PRIMARY KEY, at double);
CREATE TABLE IF NOT EXISTS account (id int PRIMARY KEY, money int) SELECT seq id, 100 money FROM seq_1_to_{ACCOUNTS};"""


def start_server(data, socket, *more):
    """Returns the server, and the command line of a client."""
    if not data.exists():
        install = ["mariadb-install-db", *SERVER, f"--datadir={data}", "--skip-test-db"]
        subprocess.run(install, check=True, stdout=subprocess.DEVNULL)
    options = [f"--datadir={data}", f"--socket={socket}", "--skip-networking", "--skip-grant-tables", *more]
    server, client = subprocess.Popen(["mariadbd", *SERVER, *options]), ["mariadb", "--no-defaults", "-NnS", socket]
    while subprocess.run([*client, "-e", "DO 1"], capture_output=True, check=False).returncode:
        assert server.poll() is None, "MariaDB does not start"
        time.sleep(0.05)
    subprocess.run([*client, "-e", SCHEMA], check=True)
    return server, [*client, "bank"]


def write_transfer(number, now):
    source, target = random.sample(range(1, ACCOUNTS + 1), 2)
    moves = f"UPDATE account SET money = money - 1 WHERE id = {source}; UPDATE account SET money = money + 1 WHERE id = {target}"
    return f"BEGIN; {moves}; INSERT INTO move VALUES ({number}, {now}); COMMIT; SELECT 1;\n"


def check_bank(client):
    """Returns the number and the time of the last transfer."""
    questions = (
        "SELECT sum(money) FROM account; SELECT count(*), ifnull(max(id), 0), ifnull(max(at), 0) FROM move; CHECK TABLE account, move"
    )
    total, rows, last, at, *checks = subprocess.check_output([*client, "-e", questions], text=True).split()
    assert (int(total), rows, checks.count("OK")) == (100 * ACCOUNTS, last, 2)
    assert [number for number in range(1, int(last) + 1) if Path(f"files/{number}").read_text() != str(number)] == []
    return int(last), at


def time_commits(client, commits=4000):
    update, began = "UPDATE account SET money = money + 1 - 2 * (id = 1) WHERE id < 3;\n", time.perf_counter()
    subprocess.run(client, input=update * commits, text=True, check=True)
    Path("/run/commit-ms").write_text(str(1000 * (time.perf_counter() - began) / commits))


def main():
    server, client = start_server(Path("db").absolute(), "/run/bank.sock")
    if sys.argv[1:]:
        with server:
            time_commits(client)
            server.terminate()
        return
    os.makedirs("files", exist_ok=True)
    last, at = check_bank(client)
    session = subprocess.Popen(client, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
    with open("/run/committed", "w", buffering=1) as told:
        Path("/run/bank.new").write_text(at)
        Path("/run/bank.new").rename("/run/bank")
        for number in count(last + 1):
            Path(f"files/{number}").write_text(str(number))
            session.stdin.write(write_transfer(number, now := time.monotonic()))
            assert session.stdout.readline() == "1\n"
            print(now, file=told)
            time.sleep(0.01)


if __name__ == "__main__":
    main()
