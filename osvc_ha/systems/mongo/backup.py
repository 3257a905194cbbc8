"""The backup of MongoDB: an archive of mongodump, from a secondary."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine import scratch
from osvc_ha.planner.errors import ApplyError
from osvc_ha.plugins.backups.files import by_look, in_files

from . import SYSTEM
from .client import backups
from .client.link import Peer, session
from .client.scratch import run_server
from .config import Config

OWN = ("admin", "config", "local")


def verify(config: Config, file: Path, folder: Path, host: Host) -> str:
    """Verify a backup by restoring it as `osvc-ha restore` does. Then each collection is compared with its indexes."""
    backups.refuse_unfit(file)
    with run_server(config, folder, folder, (), host) as peer:
        backups.load(config, peer, file, host)
        return read_all(peer)


def read_all(peer: Peer) -> str:
    """Compare each collection with its indexes, and return how much the server holds."""
    collections = documents = 0
    with session(peer, scratch.SECONDS) as talk:
        for database in (entry["name"] for entry in talk.ask("listDatabases", nameOnly=True)["databases"] if entry["name"] not in OWN):
            listed = talk.ask("listCollections", 1, database, nameOnly=True, filter={"type": "collection"}, cursor={"batchSize": 10**6})
            for name in (entry["name"] for entry in listed["cursor"]["firstBatch"]):
                reported = talk.ask("validate", name, database)
                if not reported["valid"]:
                    raise ApplyError(f"{database}.{name} is damaged: {'; '.join(reported['errors'])}")
                if name != "system.views":
                    collections += 1
                    documents += reported["nrecords"]
    return f"{documents} documents in {collections} collections"


BACKUP = in_files(SYSTEM, "archive", by_look(SYSTEM, backups.source), backups.save, verify)
