"""Sends a scratch folder to a node as a sender does, and removes it again."""

from __future__ import annotations

import secrets
import shlex
import shutil
from contextlib import closing, suppress

from osvc_ha.host import Host
from osvc_ha.machine.ssh import ssh_to
from osvc_ha.planner.errors import ApplyError, HaError
from osvc_ha.systems.folder.config import parse
from osvc_ha.systems.folder.state import Copy, Term

from .link import Link
from .transfer import send_copy


def try_sending(node: str, host: Host) -> str:
    """Return why a sender on this node would fail to reach that one; "" if it would not."""
    nonce = secrets.token_hex(4)
    config, term = parse({"path": f"osvc-ha/svc/trial-{nonce}"}), Term(1, "", nonce)
    try:
        host.replace(config.data / "file", nonce)
        with closing(Link(node, config, host)) as link:
            send_copy(link, term, Copy(term))
    except HaError as error:
        return str(error).removeprefix(f"{node}: ")
    finally:
        shutil.rmtree(config.directory, ignore_errors=True)
        with suppress(ApplyError):
            host.run([*ssh_to(node), shlex.join(("rm", "-rf", config.directory))])
    return ""
