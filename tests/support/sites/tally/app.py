"""Keeps numbers in PostgreSQL, in Redis and in a file. It answers a write only when all three have committed it.

/write/NUMBER, /read/STORE, /alive, and /crash/SECONDS: for so long it ends soon after each start, on any node.
"""

import contextlib
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

from serving import serve

FILE = Path("/files/numbers")
STORE_SECONDS = 1.5
LIFE_WITH_DEFECT = 2


class Session:
    """One connection to a store, which is made anew after an error. A login for each write would take most of the lab's CPU."""

    def __init__(self, name, connect):
        self._name = name
        self._connect = connect
        self._lock = threading.Lock()
        self._ends = contextlib.ExitStack()
        self._link = None

    def ask(self, request, last_words):
        """Return the answer, up to the words that end it."""
        if not self._lock.acquire(timeout=STORE_SECONDS):
            raise OSError(f"{self._name}: busy")
        try:
            self._link = self._link or self._connect(self._ends)
            self._link.sendall(request.encode())
            answer = b""
            while not answer.endswith(last_words):
                part = self._link.recv(1 << 20)
                answer += part
                if not part or answer.startswith(b"-"):
                    raise OSError(answer.decode() or "closed")
            return answer.removesuffix(last_words)
        except OSError as error:
            self._link = None
            self._ends.close()
            raise OSError(f"{self._name}: {error}") from error
        finally:
            self._lock.release()


def start_psql(ends):
    ours, theirs = socket.socketpair()
    ours.settimeout(STORE_SECONDS)
    with theirs:
        psql = subprocess.Popen(["psql", "-XAqt", "-v", "ON_ERROR_STOP=1"], stdin=theirs, stdout=theirs, stderr=theirs)
    ends.callback(psql.wait)
    ends.callback(psql.kill)
    return ends.enter_context(ours)


def connect_redis(ends):
    return ends.enter_context(socket.create_connection((os.environ["REDIS_HOST"], 6379), STORE_SECONDS))


POSTGRES = Session("postgres", start_psql)
REDIS = Session("redis", connect_redis)


def ask_postgres(statement):
    return POSTGRES.ask(f"{statement};\n\\echo done\n", b"done\n")


def ask_redis(command):
    return REDIS.ask(f"{command}\r\nPING\r\n", b"+PONG\r\n")


def write_number(number):
    ask_postgres(f"INSERT INTO numbers VALUES ({number})")
    if "REDIS_HOST" in os.environ:
        ask_redis(f'APPEND numbers "{number} "')
    with FILE.open("a") as file:
        print(number, file=file, flush=True)
        os.fsync(file.fileno())
    return b"written"


def read_numbers(store):
    if store == "postgres":
        return ask_postgres("SELECT number FROM numbers")
    if store == "redis":
        return ask_redis("GET numbers").partition(b"\n")[2] if "REDIS_HOST" in os.environ else b""
    return FILE.read_bytes()


def begin_defect(seconds):
    ask_postgres(f"INSERT INTO defects VALUES ({time.time() + int(seconds)})")
    threading.Timer(0.2, os._exit, (1,)).start()
    return b"crashing"


def crash_on_defect():
    while True:
        time.sleep(LIFE_WITH_DEFECT)
        with contextlib.suppress(OSError):
            if ask_postgres(f"SELECT until FROM defects WHERE until > {time.time()}"):
                os._exit(1)
            return


def answer_request(path):
    verb, _, word = path[1:].partition("/")
    verbs = {"write": write_number, "read": read_numbers, "crash": begin_defect, "alive": lambda _: b"alive"}
    return verbs[verb or "alive"](word)


threading.Thread(target=crash_on_defect, daemon=True).start()
serve("app", answer_request)
