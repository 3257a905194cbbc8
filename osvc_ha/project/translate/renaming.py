"""Changes the files of a restore point for this cluster, and for another name. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from .project import NO, SPAN

OVERRIDE = "compose.restored.yaml"
HEAD = "# Written by `osvc-ha restore --as`, so that this copy takes no port and no route from the original.\n"


def name_project(variables: str, name: str) -> str:
    """Return the text of .env with the project's name, which wins over the name in a Compose file."""
    others = re.sub(r"(?m)^[ \t]*(?:export +)?COMPOSE_PROJECT_NAME[ \t]*[=:].*\n?", "", variables)
    return f"{others.rstrip()}\nCOMPOSE_PROJECT_NAME={name}\n".lstrip("\n")


def write_override(names: Iterable[str]) -> str:
    """Return a Compose file that closes these containers to the outside."""
    closed = '\n    ports: !reset []\n    container_name: !reset null\n    labels: {traefik.enable: "false"}\n'
    return f"{HEAD}services:\n" + "".join(f'  "{name}":{closed}' for name in names)


def adapt_options(options: Mapping[str, Any], home: str, namespace: str, override: str) -> dict[str, Any]:
    """Return the options of import.yaml for a restore. override: that file, for a copy beside its original."""
    found = {**{key: value for key, value in options.items() if key != "agent"}, "home": home, "namespace": namespace}
    # A backup with local networks has its data as Compose would, so it needs no other step.
    found["networks"] = SPAN
    if override:
        proxy = found.pop("proxy", "")
        found.pop("subnet", None)
        found["name"] = [NO]
        found["files"] = [*found["files"], override]
        found["without"] = list(found.get("without", ()))
        if proxy:
            found["without"].append(proxy)
    return found
