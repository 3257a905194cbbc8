"""For commands that reach other nodes and call `om`: both, as scripts on the local cluster."""

from __future__ import annotations

import shlex

from osvc_ha.cluster.types import short_name

from .redis_lab import Lab


def via(lab: Lab) -> str:
    """Return the option that leads to each node's osvc-ha. That finds its followers' logs, and an `om` for its instance."""
    for node in lab.nodes:
        home = lab.directory(node)
        for name, followers in (("ingress", lab.watchers), (short_name(lab.path), lab.member_watchers)):
            if node in followers and not (home / "logs" / name).exists():
                (home / "logs" / name).mkdir(parents=True)
                (home / "logs" / name / "watch.log").symlink_to(str(followers[node].log))
        here = shlex.quote(str(home))
        line = f'{shlex.join(lab.program(node))} "$@" {shlex.join(lab.source(node))}'
        scripts = {
            "osvc-ha": f"export PATH={here}:\"$PATH\" OSVC_HA_FOLLOWER_LOGS={here}'/logs/*/watch.log'\nexec {line}",
            "om": f'test "$2" = thaw || exec osvc-ha apply {lab.system} "$2"',
        }
        for name, text in scripts.items():
            lab.host.replace(home / name, f"#!/bin/sh\n{text}\n", 0o755)
    return f"--via={shlex.quote(str(lab.run.directory))}/{{node}}/osvc-ha"
