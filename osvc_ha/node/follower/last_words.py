"""Tells OpenSVC at once that a follower has died: no process can do that for itself, and this one may be the only follower of its node.

A shell waits for the end of a pipe that only the follower holds. It has 0.2 MB and needs no CPU. A follower that ends well sends it a line
first. Otherwise the shell becomes this module's ``main``.
"""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator

from osvc_ha.agents.feed import Feed
from osvc_ha.agents.push import push
from osvc_ha.agents.siblings import list_resources
from osvc_ha.host import Host
from osvc_ha.planner.errors import HaError
from osvc_ha.planner.reconcile import Health
from osvc_ha.planner.types import Status

WAIT = 'read -r line || exec "$@"'


@contextlib.contextmanager
def heard(service: str) -> Iterator[None]:
    """If this process dies while the context is open, the agent is told that the follower of this service is down."""
    argv = ["/bin/sh", "-c", WAIT, "sh", sys.executable, "-m", __name__, service]
    shell = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True)
    try:
        yield
    finally:
        # Somebody may have ended the shell.
        with contextlib.suppress(BrokenPipeError):
            shell.communicate(b"well\n")


def main() -> None:
    """The service is the first argument. The follower's log has the reason when the agent cannot be told."""
    service = sys.argv[1]
    host = Host()
    try:
        config = Feed(host).read().object(service).config
        dead = Health(Status.DOWN, ("the follower has died",))
        push(host, service, {rid: dead for rid, system in list_resources(config).items() if system == "follow"})
    except HaError as error:
        sys.exit(f"{service}: the follower has died, and the agent cannot be told: {error}")


if __name__ == "__main__":
    main()
