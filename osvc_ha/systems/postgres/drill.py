"""For ``osvc-ha drill`` and ``osvc-ha timeline``: a table of numbers, and PostgreSQL's log."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path

from osvc_ha.plugins.drills import Drill
from osvc_ha.plugins.table import ERRORS, open_table


def _parse(line: str) -> tuple[float, str]:
    day, time, zone, text = line.split(" ", 3)
    at = datetime.fromisoformat(f"{day}T{time}{'+00:00' if zone in ('UTC', 'GMT') else ''}")
    return at.timestamp(), f"PostgreSQL: {text.partition(':  ')[2]}"


STAGES = {"LOG:  database system is ready": "promoted", "LOG:  database system (is shut down|was interrupted)": ""}
DRILL = Drill(open_table, ERRORS, lambda config: Path(config.log), STAGES, _parse)
