"""What this node's redis-server and Sentinel have logged, and the remedy where theirs cannot be followed as it stands."""

from __future__ import annotations

import re
from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.logs import Logs, last_since
from osvc_ha.machine.output import clean
from osvc_ha.machine.untrusted import read_start

# pid:role, date, time, and a sign for the level.
LINE = re.compile(r"\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ ([-.*#]) (.*)")
WORKED = re.compile(
    r"sync: Finished with success|Successful partial resync|MASTER MODE enabled|Server initialized|with replica \S+ succeeded$"
)
# Logged at the level of errors, and none. The last is of a server that waits for its role.
CHATTER = re.compile(r"WARNING|Warning|CONFIG REWRITE executed|Setting secondary replication ID|SYNC: Connection refused")
# The counters of a client, which differ each time.
CLIENT = re.compile(r"id=\d+ addr=(\S+):\d+ .*?(?= (scheduled to be )?closed)")
# Only for these does Redis itself advise the repair. It also fails "reading the append only file" that is whole, or that it may not read.
DAMAGED = ("Bad file format reading the append only file", "redis-check-aof")
OTHER_VERSION = re.compile(
    r"Can't handle RDB format version|Unknown command .* reading the append only file|no matching module|module data I can't load"
)
# Valkey 9 has a signature of its own, which Redis takes for damage.
UNREADABLE = re.compile(r"Wrong signature trying to load DB|Bad file format reading the append only file \S+\.rdb")


class ServerLogs(Logs):
    """Reads the logs in the folder of a redis-server or a Sentinel."""

    def __init__(self, folder: Path, port: int, host: Host) -> None:
        super().__init__(host, *(folder / name for name in ("launch.log", "redis.log", "sentinel.log")), port=port)
        self._folder = folder

    def last_words(self) -> str:
        """Return why the server has ended. For a damaged append-only file, with the command that repairs it."""
        words = super().last_words()
        for error in map(error_in, self.lines()):
            unreadable = UNREADABLE.search(error)
            if OTHER_VERSION.search(error) or (unreadable and self._has_valkey_data()):
                # The rest of such a line is Redis' own advice to repair.
                cause = clean(unreadable[0] if unreadable else error)
                return (
                    f"{cause}; the data in {self._folder} is from a newer or different server, or needs a module; "
                    "do not repair it, but install the version and the modules that wrote it"
                )
        damage = [line for line in words.split(" / ") if any(sign in line for sign in DAMAGED)]
        files = [*self._folder.glob("*/*.aof.manifest"), *self._folder.glob("*.aof")] if damage else []
        if not files:
            return words
        return (
            f"{error_in(damage[-1]).partition(': make a backup')[0] or damage[-1]}; `echo y | redis-check-aof --fix {files[0]}` removes "
            "the damage and all writes after it, so copy the folder first if no other node has the data; then start the instance again"
        )

    def _has_valkey_data(self) -> bool:
        return any(read_start(self._folder, str(file.relative_to(self._folder)), 6) == b"VALKEY" for file in self._folder.rglob("*.rdb"))


def replication_errors(folder: Path) -> tuple[str, ...]:
    """Return the last errors of redis-server since it started, became the master, or last finished a copy."""
    return last_since(folder / "redis.log", error_in, WORKED.search)


def error_in(line: str) -> str:
    """Return the error in a line of the log, or ""."""
    found = LINE.match(line)
    return CLIENT.sub(r"\1", found[2]) if found and found[1] == "#" and not CHATTER.search(line) else ""
