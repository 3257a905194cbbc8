"""Does mongod answer somebody without a login?"""

from __future__ import annotations

from osvc_ha.host import Host
from osvc_ha.systems.mongo.client.link import Peer, Trouble, session

SECONDS = 1.0


def answers(server: str, address: str, port: int, host: Host) -> bool:
    """Ask for the list of databases without a login."""
    try:
        with session(Peer(address, port), SECONDS, login=False) as talk:
            talk.ask("listDatabases", nameOnly=True)
    except Trouble, ImportError:
        # Without pymongo this machine cannot ask. The doctor reports the missing package by itself.
        return False
    return True
