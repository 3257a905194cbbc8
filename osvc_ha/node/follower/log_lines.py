"""The follower's log, as text, as JSON and for journald; and how its lines are read back."""

from __future__ import annotations

import json
import logging
import socket
import zlib
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TextIO

from osvc_ha.cluster.types import Cluster
from osvc_ha.machine.logs import read_local_time
from osvc_ha.machine.output import filter_log

TEXT = "%(asctime)s %(name)s %(levelname)s %(message)s"
JOURNAL = "/run/systemd/journal/socket"
PRIORITIES = {"debug": 7, "info": 6, "warning": 4}


def name_placement(cluster: Cluster) -> str:
    """Return a name for what runs where. Nodes that see the same placement compute the same one, so it needs no messages between them."""
    placed = sorted(
        (path, node) for path, service in cluster.objects.items() for node, instance in service.instances.items() if instance.up
    )
    return f"{zlib.crc32(repr((sorted(cluster.alive()), placed)).encode()):08x}"


class Fields(logging.Formatter):
    """A record with its service, node and placement."""

    def __init__(self, service: str) -> None:
        super().__init__()
        self._service = service
        self._cluster: Cluster | None = None

    def wrap_reader(self, read: Callable[[], Cluster]) -> Callable[[], Cluster]:
        """Return a function that reads the cluster, and keeps it for the next lines."""

        def noted() -> Cluster:
            self._cluster = read()
            return self._cluster

        return noted

    def collect_fields(self, record: logging.LogRecord) -> dict[str, Any]:
        """Return the fields that are known."""
        found = {"at": round(record.created, 3), "from": record.name, "level": record.levelname.lower(), "message": record.getMessage()}
        if self._cluster:
            found.update(node=self._cluster.local, placement=name_placement(self._cluster))
        if self._service:
            found["service"] = self._service
        return found

    def format(self, record: logging.LogRecord) -> str:
        """Return one line of JSON."""
        return json.dumps(self.collect_fields(record))


class _Journal(logging.Handler):
    def __init__(self, fields: Fields) -> None:
        super().__init__()
        self._fields = fields

    def emit(self, record: logging.LogRecord) -> None:
        """Send one record. A journal that is missing or busy holds up no failover: the line is in the log, too."""
        found = self._fields.collect_fields(record)
        known = {"MESSAGE": found.pop("message"), "PRIORITY": PRIORITIES.get(found["level"], 3), "SYSLOG_IDENTIFIER": "osvc-ha"}
        known.update({f"OSVC_HA_{key.upper()}": value for key, value in found.items()})
        text = "".join(f"{key}={' '.join(str(value).split())}\n" for key, value in known.items())
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as journal:
            journal.sendto(text.encode(errors="replace"), JOURNAL)


def make_handlers(form: str, fields: Fields, sink: TextIO | None = None) -> list[logging.Handler]:
    """Return the handlers of a log. form: text, json, or journald for text and fields in the journal. sink: not standard error."""
    handler = logging.StreamHandler(sink)
    handler.setFormatter(fields if form == "json" else logging.Formatter(TEXT))
    return [handler, _Journal(fields)] if form == "journald" else [handler]


def begin_log(form: str, verbose: bool, service: str) -> Fields:
    """Log to standard error."""
    filter_log()
    fields = Fields(service)
    logging.basicConfig(level=logging.INFO, handlers=make_handlers(form, fields))
    # --verbose is for our own messages, not for those of libraries.
    logging.getLogger("osvc_ha").setLevel(logging.DEBUG if verbose else logging.INFO)
    return fields


def parse_line(line: str) -> tuple[float, str, str]:
    """Return (seconds since the epoch, logger, message) of a line in either form. ValueError for another line."""
    if line.startswith("{"):
        try:
            found = json.loads(line)
            return float(found["at"]), str(found["from"]), str(found["message"])
        except (KeyError, TypeError, OverflowError, RecursionError) as error:
            raise ValueError("no line of a follower") from error
    name, _, message = line[24:].split(" ", 2)
    return read_local_time(line), name, message
