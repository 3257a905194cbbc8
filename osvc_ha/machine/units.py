"""Writes and controls units of systemd."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

FOLDER = Path("/etc/systemd/system")
# The agent's unit takes up to five minutes to stop.
SECONDS = 330.0


def write_unit(name: str, text: str | None, host: Host) -> bool:
    """Give a unit or a drop-in this text, or remove it for None. Return whether that was a change."""
    if host.read(FOLDER / name) == text:
        return False
    if text is None:
        host.remove(FOLDER / name)
    else:
        host.replace(FOLDER / name, text, 0o644)
    control_units(host, "daemon-reload")
    return True


def control_units(host: Host, *words: str) -> None:
    """Run systemctl. ApplyError when it fails."""
    done = host.run(["systemctl", *words], SECONDS)
    if done.code:
        raise ApplyError(f"systemctl {' '.join(words)}: {done.words}")
