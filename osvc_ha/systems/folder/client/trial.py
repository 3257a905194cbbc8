"""Sends a scratch folder to a node as a sender does, and removes it again."""

from __future__ import annotations

import secrets
from contextlib import closing, suppress

from osvc_ha.cluster.conventions import MIRROR, SNAPSHOT_DISK
from osvc_ha.host import Host
from osvc_ha.machine.node_files import remove_trees
from osvc_ha.machine.peers import Peer, answerable
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.state import Copy, Term

from .answers import make_receiver
from .link import Link
from .receiver import SendingReceiver

REMOVE_SECONDS = 20.0


def try_sending(node: str, method: str, host: Host) -> str:
    """Return why a sender on this node would fail to reach that one; "" if it would not."""
    if method == MIRROR:
        return _try_asking(node, host)
    nonce = secrets.token_hex(4)
    config = parse({"path": _name_service(nonce), "method": method})
    term = Term(1, "", nonce)
    own = make_receiver(config, host)
    assert isinstance(own, SendingReceiver)
    try:
        with own.disk.opened() as record, closing(Link(node, config, host)) as link:
            own.disk.open_data(record)
            host.replace(config.data / "file", nonce)
            own.send_once(link, term, Copy(term), 0.0)
    except HaError as error:
        return str(error).removeprefix(f"{node}: ").replace(f"/osvc-ha.trial-{nonce}", "")
    finally:
        for peer in (Peer("this node", True, host), Peer(node, False, host, REMOVE_SECONDS)):
            with suppress(HaError):
                peer.ask(remove_scratch_folder, nonce)
    return ""


def _try_asking(node: str, host: Host) -> str:
    """A mirror's first start is its trial, because that comes before any container is stopped. This tries only the way there."""
    nonce = secrets.token_hex(4)
    try:
        with closing(Link(node, parse({"path": _name_service(nonce), "method": MIRROR}), host)) as link:
            link.ask("show")
    except HaError as error:
        return str(error).removeprefix(f"{node}: ")
    finally:
        with suppress(HaError):
            Peer(node, False, host, REMOVE_SECONDS).ask(remove_scratch_folder, nonce)
    return ""


@answerable
def remove_scratch_folder(host: Host, nonce: str) -> None:
    """Remove what a trial has made on this node."""
    config = parse({"path": _name_service(nonce)})
    with suppress(ApplyError):
        host.run(["umount", "--lazy", f"{config.directory}/{SNAPSHOT_DISK}"])
    remove_trees(host, [config.directory, config.runtime_dir])


def _name_service(nonce: str) -> str:
    return f"osvc-ha/svc/trial-{nonce}"
