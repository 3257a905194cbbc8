"""The steps of a service's starts on this node, with their times, for `osvc-ha timeline`. A boot forgets them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from osvc_ha.host import Host
from osvc_ha.machine.output import clean

DIRECTORY = Path("/run/osvc_ha/starts")
LARGEST = 65536


def find_folder(service: str) -> Path:
    """Return where this node has what it knows of a service's starts."""
    return DIRECTORY / quote(service, safe="")


def note_step(service: str, text: str, host: Host) -> None:
    """Add a step of an agent's action. A full disk is no error, and a full file begins anew."""
    file = find_folder(service) / "steps"
    with suppress(OSError):
        file.parent.mkdir(0o700, parents=True, exist_ok=True)
        with file.open("w" if file.exists() and file.stat().st_size > LARGEST else "a", encoding="utf-8") as sink:
            sink.write(f"{host.now():.3f} {' '.join(clean(text).split())}\n")


def is_for_agent(host: Host) -> bool:
    """Has an agent run this command, also as a trigger?"""
    return "OPENSVC_SVCPATH" in host.environ


def read_steps(service: str, host: Host) -> Iterator[tuple[float, str]]:
    """Yield each step with its seconds since the epoch."""
    for line in (host.read(find_folder(service) / "steps", lossy=True) or "").splitlines():
        at, _, text = line.partition(" ")
        with suppress(ValueError):
            yield float(at), text
