"""The backup tasks of d596bbc's services call ``osvc-ha SYSTEM backup``, which is now ``osvc-ha backup SERVICE --here``."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial

from osvc_ha.admin.install.migrations import Change, Needs
from osvc_ha.agents.feed import Feed
from osvc_ha.agents.om_commands import set_keywords
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host

NEEDS = Needs.AGENT
# `patroni backup` still exists.
FORMER_COMMAND = re.compile(r"\bosvc-ha (?:redis|mongo|etcd) backup\b")
SERVICE_OPTION = re.compile(r" --service[ =](\S+)")
OWN_SERVICE = "{namespace}/{kind}/{name}"


def list_changes(host: Host) -> Iterator[Change]:
    """Yield a change for each service of this node that has such a line. The agents copy it to the other nodes, and restart nothing."""
    cluster = Feed(host).read()
    for path, service in sorted(cluster.objects.items()):
        lines = rewrite_backup_lines(service.config)
        if lines and cluster.local in service.scope:
            values = [f"{keyword}={line}" for keyword, line in lines.items()]
            why = f"{', '.join(lines)} has a backup command that no longer exists"
            yield Change(path, why, partial(set_keywords, path, values, cluster.agent, host))


def rewrite_backup_lines(config: Sections) -> dict[str, str]:
    """Map each ``section.keyword`` with the former command to its new value."""
    return {
        f"{section}.{keyword}": _rewrite_line(line)
        for section, keywords in config.items()
        for keyword, line in keywords.items()
        if FORMER_COMMAND.search(line)
    }


def _rewrite_line(line: str) -> str:
    named = SERVICE_OPTION.search(line)
    service = named[1] if named else OWN_SERVICE
    without_option = SERVICE_OPTION.sub("", line, count=1)
    return FORMER_COMMAND.sub(lambda _: f"osvc-ha backup {service} --here", without_option)
