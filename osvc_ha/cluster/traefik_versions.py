"""Which versions of Traefik a container engine refuses. Pure."""

from __future__ import annotations

import re

# Older versions always ask for this version of Docker's API, whatever DOCKER_API_VERSION says. Docker 29 has dropped it.
OLD_API = "1.24"
# A major version -> its first release that agrees on the API with the engine.
FIRST_AGREEING = {2: (2, 11, 31), 3: (3, 6, 1)}


def speaks_old_api(version: str) -> bool:
    """Does this Traefik need ``OLD_API``? False for a version that is no three numbers, such as dev."""
    found = re.match(r"v?(\d+)\.(\d+)\.(\d+)", version)
    if not found:
        return False
    numbers = tuple(map(int, found.groups()))
    return numbers < FIRST_AGREEING.get(numbers[0], ())


def name_remedy(version: str) -> str:
    """Return the advice for a Traefik that needs ``OLD_API``."""
    first = FIRST_AGREEING[int(version.lstrip("v").partition(".")[0])]
    return f"use Traefik {'.'.join(map(str, first))} or later"


def describe_refusal(version: str) -> str:
    """Return what is wrong where the engine refuses such a Traefik."""
    return f"Docker refuses the API {OLD_API} of Traefik {version}, which therefore finds no container of that node"
