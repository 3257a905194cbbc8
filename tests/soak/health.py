"""What the status says against a healthy cluster of three nodes. Pure."""

from __future__ import annotations

import re
from typing import Any

# These files wait for a person, and the folder goes on meanwhile.
SET_ASIDE = re.compile(r"\w+ has set aside files .*?, and delete that")


def list_troubles(status: dict[str, Any]) -> list[str]:
    """status: the document of `osvc-ha status --format json`."""
    if status.get("error"):
        return [str(status["error"])]
    troubles = [f"{name} is down" for name, node in status["nodes"].items() if not node["alive"]]
    troubles += [f"{name} is frozen" for name, node in status["nodes"].items() if node["frozen"]]
    excused = set()
    for reason in status["reasons"]:
        if re.search(r"\w", SET_ASIDE.sub("", reason["why"])):
            troubles.append(" ".join(filter(None, (reason["path"], reason["node"], reason["why"]))))
        else:
            excused.add((reason["path"], "degraded"))
    troubles += [f"{path} is {state}" for path, state in status["states"].items() if state != "serving" and (path, state) not in excused]
    return troubles
