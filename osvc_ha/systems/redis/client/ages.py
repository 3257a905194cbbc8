"""When each member's data was last written, for copies whose offsets cannot be compared.

Redis does not tell, so each node reads it from its own files. It tells the others by a subscription on its own server, which changes no
data. The channel has the server's history and offset too, so that it counts only while the data is the same.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from osvc_ha.host import Host
from osvc_ha.machine import untrusted
from osvc_ha.planner.records import DamagedRecord, Format, OtherFormat
from osvc_ha.planner.types import Step
from osvc_ha.plugins.sentinel.connections import Answer, Peer, Silence, links
from osvc_ha.systems.redis.config import Config
from osvc_ha.systems.redis.state import Actual, Desired, Server
from osvc_ha.systems.redis.state.replies import Names, parse_info, parse_server

from .dumps import list_data_files
from .peers import server_peer, tell

ASK_SECONDS = 0.5
# The sizes of the data files before the last start, and when they had been written.
NOTE = "written.json"
NOTE_BYTES = 65536


class Note(NamedTuple):
    """What NOTE has. written: seconds since the epoch."""

    sizes: Mapping[str, int]
    written: float


NOTE_FORMAT = Format(Note, 1, in_status=True)


def note_age(folder: Path, host: Host) -> None:
    """Remember when the data was written. A start cuts off an incomplete last write, after which old data would look new."""
    files = list_data_files(folder, host)
    sizes = {name: found.st_size for name, found in files.items()}
    host.replace(folder / NOTE, NOTE_FORMAT.dump(Note(sizes, _find_age(folder, files))), 0o600, 0o700)


def _find_age(folder: Path, files: Mapping[str, os.stat_result]) -> float:
    """Return when these files were last written, in seconds since the epoch; 0 without any."""
    newest = max((found.st_mtime for found in files.values()), default=0.0)
    # A container can write the note.
    with suppress(DamagedRecord, OtherFormat, LookupError, TypeError):
        note = NOTE_FORMAT.load(untrusted.read_start(folder, NOTE, NOTE_BYTES).decode(errors="replace"), NOTE)
        if all(found.st_size <= note.sizes[name] for name, found in files.items()):
            return min(newest, note.written)
    return newest


def tell_age(config: Config, step: Step, host: Host) -> None:
    """Say on this node's server when its data was last written, for as long as this thread lives."""
    peer = server_peer(config, step.arg("at"), host)
    here = parse_server(step.on, parse_info(str(tell(peer, ("INFO",))[0])), {}, False, Names({}, config.port, config.sentinel_port))
    folder = Path(config.directory, "server")
    files = list_data_files(folder, host)
    if not here.keys:
        # A server that begins on a new disk writes an empty base.
        files = {name: found for name, found in files.items() if not name.endswith(".rdb")}
    lane = replace(peer, lane="age")
    links().drop(lane)
    tell(lane, ("SUBSCRIBE", f"{_name_channel(config, here)}{_find_age(folder, files)}"))


def add_ages(actual: Actual, wanted: Desired, host: Host) -> Actual:
    """Return the group with what its servers have been told."""
    config = wanted.config
    peers: dict[Peer, Server] = {
        server_peer(config, wanted.server_at(node), host): server for node, server in actual.servers.items() if server.answers
    }
    questions = {peer: [("PUBSUB", "CHANNELS", f"{_name_channel(config, server)}*")] for peer, server in peers.items()}
    answers = links().ask(questions, ASK_SECONDS)
    told = {server.node: replace(server, written=_read_age(answers[peer])) for peer, server in peers.items()}
    return replace(actual, servers={**actual.servers, **told})


def _name_channel(config: Config, server: Server) -> str:
    return f"osvc_ha:written:{config.group}:{server.history}:{server.offset}:"


def _read_age(answer: Answer) -> float | None:
    if isinstance(answer, Silence) or not isinstance(answer[0], list):
        return None
    with suppress(ValueError):
        return max(float(str(channel).rpartition(":")[2]) for channel in answer[0])
    return None


DO: Mapping[str, Callable[[Config, Step, Host], None]] = {"tell-age": tell_age}
