"""Times as agent 3 writes them."""

from __future__ import annotations

import re
from datetime import datetime

MOMENT = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)$")


def moment(text: str, exact: bool = False) -> float | None:
    """Return an RFC 3339 time in seconds since the epoch, whole ones unless ``exact``; None if it is invalid, or Go's zero time."""
    match = MOMENT.match(text.strip())
    if match is None or match[1].startswith("0001"):
        return None
    return datetime.fromisoformat(match[1] + match[3].replace("Z", "+00:00")).timestamp() + (float(match[2] or 0) if exact else 0.0)
