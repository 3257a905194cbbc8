"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a table of numbers, and Patroni's log."""

from __future__ import annotations

from osvc_ha.machine.logs import read_local_time
from osvc_ha.plugins.drills import Drill
from osvc_ha.plugins.table import ERRORS, open_table
from osvc_ha.systems.patroni.config import LOG


def _parse(line: str) -> tuple[float, str]:
    return read_local_time(line), f"Patroni: {line.partition(': ')[2]}"


STAGES = {"Postgresql is not running": "noticed", "promoted self to leader|starting primary after failure": "promoted", "Demoting self": ""}
DRILL = Drill(open_table, ERRORS, lambda config: config.file(LOG), STAGES, _parse)
