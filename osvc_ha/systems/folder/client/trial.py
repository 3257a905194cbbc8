"""Sends a scratch folder to a node as a sender does, and removes it again."""

from __future__ import annotations

import secrets
import shlex
from contextlib import closing, suppress

from osvc_ha.cluster.conventions import SNAPSHOT_DISK
from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.state import Copy, Term

from .answers import make_receiver
from .link import Link

REMOVE = f'umount --lazy "$0/{SNAPSHOT_DISK}"; rm -rf "$0" "$1"'


def try_sending(node: str, method: str, host: Host) -> str:
    """Return why a sender on this node would fail to reach that one; "" if it would not."""
    nonce = secrets.token_hex(4)
    config = parse({"path": f"osvc-ha/svc/trial-{nonce}", "method": method})
    term = Term(1, "", nonce)
    own = make_receiver(config, host)
    remove = ("sh", "-c", REMOVE, config.directory, config.runtime_dir)
    try:
        with own.disk.opened() as record, closing(Link(node, config, host)) as link:
            own.disk.open_data(record)
            host.replace(config.data / "file", nonce)
            own.send_once(link, term, Copy(term), 0.0)
    except HaError as error:
        return str(error).removeprefix(f"{node}: ").replace(f"/osvc-ha.trial-{nonce}", "")
    finally:
        for argv in (remove, (*ssh_to(node), shlex.join(remove))):
            with suppress(ApplyError):
                host.run(argv)
    return ""
