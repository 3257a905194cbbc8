"""Asks Traefik's API, with the login that the system traefikd has written into the folder that Traefik watches."""

from __future__ import annotations

import base64
import re
from pathlib import Path
from typing import Any

from osvc_ha.cluster.conventions import TRAEFIK_LOGIN_FILE, TRAEFIK_LOGIN_LINE
from osvc_ha.host import Host
from osvc_ha.machine.http_api import get_json

LOGIN = re.compile(rf"^{TRAEFIK_LOGIN_LINE}(\w+:\w+)$", re.MULTILINE | re.ASCII)


def read_login(dynamic_dir: Path, host: Host) -> str | None:
    """Return the API's ``user:password``; None for a Traefik that has got none from osvc_ha."""
    found = LOGIN.search(host.read(dynamic_dir / TRAEFIK_LOGIN_FILE, lossy=True) or "")
    return found[1] if found else None


def ask_api(address: str, route: str, dynamic_dir: Path, host: Host) -> Any:
    """Return the API's answer. None without one, or when its status is not 200."""
    login = read_login(dynamic_dir, host)
    if login is None:
        return get_json(address, route, host)
    return get_json(address, route, host, {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"})
