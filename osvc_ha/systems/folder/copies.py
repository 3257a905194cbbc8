"""What an import and `osvc-ha receive` ask of the copies of a folder."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Optional

from osvc_ha.host import Host
from osvc_ha.plugins.copies import Copies

from .client.disk import Disk
from .client.link import LONGEST, Link
from .client.receiver import answers
from .client.trial import try_sending
from .config import parse


def _read_age(path: str, node: str, host: Host) -> Optional[float]:
    config = parse({"path": path})
    if node:
        with closing(Link(node, config, host)) as link:
            record = link.ask("show", LONGEST)
    else:
        record = Disk(config, host).read()
    return record.age if record.copy else None


def _locate_report(path: str, standby: str) -> Path:
    return parse({"path": path}).report(standby)


COPIES = Copies(answers, try_sending, _read_age, _locate_report)
