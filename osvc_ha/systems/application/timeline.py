"""For ``osvc-ha timeline``: when an application's containers have started on this node, and their health."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from osvc_ha.agents.engines import open_engine
from osvc_ha.agents.moments import moment
from osvc_ha.cluster.containers import lasting_containers
from osvc_ha.cluster.our_resources import read_config
from osvc_ha.cluster.types import Object
from osvc_ha.host import Host
from osvc_ha.machine.engine.values import DOCKER
from osvc_ha.machine.logs import last_lines, read_local_time
from osvc_ha.plugins.drills import STARTED, Entry

from . import SYSTEM
from .config import LOG, NONE
from .state import HEALTHY, STARTING


def list_entries(service: Object, host: Host) -> Iterator[Entry]:
    """Yield the events. A service without this resource has those of Docker's containers."""
    config = read_config(SYSTEM, service)
    for number, name in enumerate(lasting_containers(service).values()):
        found = open_engine(DOCKER if config.engine == NONE else config.engine, host).find_container(name)
        if found and (began := moment(found.started_at, exact=True)):
            yield began, "" if number else STARTED, f"the container {name} runs"
    for line in last_lines(config.file(LOG)):
        with suppress(ValueError):
            if (text := line[24:]) != STARTING:
                yield (
                    read_local_time(line),
                    HEALTHY if text == HEALTHY else "noticed",
                    "its containers are healthy" if text == HEALTHY else text,
                )
