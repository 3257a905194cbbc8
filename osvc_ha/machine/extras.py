"""Optional packages: which extra of this distribution has them, and the command that installs it the way this program was installed."""

from __future__ import annotations

import contextlib
import importlib.util
import json
import shlex
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit
lazy import importlib.metadata

from osvc_ha.planner.registry import SYSTEMS, load_system

DISTRIBUTION = "osvc-ha"
ALWAYS = ("yaml",)


def missing(error: ImportError) -> str:
    """Return one sentence for a package that is not there: its name, the extra that has it, and the command."""
    package = (error.name or str(error)).partition(".")[0]
    # An extra has the name of the system that needs it. A package that no system names is always needed.
    extra = next((name for name in SYSTEMS if package in load_system(name).requires.packages and package not in ALWAYS), "")
    why = f"it comes with the extra {extra}" if extra else "the installation is incomplete"
    return f"the Python package {package} is not installed; {why}: {command(extra)}"


def command(*extras: str) -> str:
    """Return the command that adds these extras to the Python that runs this program."""
    python = shlex.quote(sys.executable or "python3")
    pip = f"{python} -m pip install" if importlib.util.find_spec("pip") else f"uv pip install --python {python}"
    return f"{pip} {_requirement(','.join(sorted(filter(None, set(extras)))))}"


def _requirement(extras: str) -> str:
    """As pip was told before: a folder, a URL, or the name alone. pip notes which in direct_url.json (PEP 610)."""
    wanted = f"[{extras}]" if extras else ""
    reported = _origin()
    url = str(reported.get("url", ""))
    if not url:
        return shlex.quote(DISTRIBUTION + wanted)
    if "dir_info" in reported:
        editable = bool(reported["dir_info"].get("editable")) if isinstance(reported["dir_info"], dict) else False
        return ("-e " if editable else "") + shlex.quote(unquote(urlsplit(url).path) + wanted)
    source = reported.get("vcs_info")
    if isinstance(source, dict):
        url = f"{source.get('vcs', 'git')}+{url}@{source.get('requested_revision') or source.get('commit_id', '')}".rstrip("@")
    return shlex.quote(f"{DISTRIBUTION}{wanted} @ {url}")


def _origin() -> dict[str, object]:
    """Return what pip noted; of a checkout that was never installed, the same as if it had been, in place."""
    for found in importlib.metadata.distributions(name=DISTRIBUTION):
        with contextlib.suppress(ValueError):
            noted = json.loads(found.read_text("direct_url.json") or "{}")
            if isinstance(noted, dict) and noted:
                return noted
    checkout = Path(__file__).resolve().parents[2]
    return {"url": checkout.as_uri(), "dir_info": {"editable": True}} if (checkout / "setup.cfg").is_file() else {}


def preload(package: str) -> None:
    """Import a package before a deadline begins. On a busy machine that takes seconds, and a healthy server would count as silent."""
    # A missing package is reported where it is needed.
    with contextlib.suppress(ImportError):
        __import__(package)
