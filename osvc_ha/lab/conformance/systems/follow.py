"""How ``osvc-ha conformance`` tries the follower: it follows an HAProxy."""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject


def _make_keywords(place: Place) -> Keywords:
    haproxy = {
        "config_file": place.home / "haproxy.cfg",
        "runtime_dir": place.home / "run",
        "credentials_dir": place.home / "credentials",
        "bind": place.address,
    }
    return {
        "systems": "haproxy",
        "keywords": " ".join(f"haproxy.{name}={value}" for name, value in haproxy.items()),
        "runtime_dir": str(place.home / "follower"),
        "start_timeout": "20",
        "program": _choose_program(place),
    }


def _choose_program(place: Place) -> str:
    """Return the follower's program.

    Not the default program: the cases kill the follower, and the node process runs the followers of real services too.
    """
    return str(place.home / "osvc-ha" if place.snapshot else Path(sys.executable).with_name("osvc-ha"))


def _write_program(place: Place, keywords: Keywords) -> None:
    """Write an osvc-ha that reads the snapshot instead of an agent."""
    if place.snapshot is None:
        return
    program = place.home / "osvc-ha"
    words = f"sys.argv += ['--snapshot', {str(place.snapshot)!r}]"
    program.write_text(f"#!{sys.executable}\nimport sys\nfrom osvc_ha.cli import main\n{words}\nmain()\n", encoding="utf-8")
    program.chmod(0o755)


def _age_last_check(place: Place) -> None:
    """Date the follower's last check back by an hour. The follower is stopped, so it does not write there itself."""
    file = place.home / "follower" / "watch.json"
    seen = json.loads(file.read_text(encoding="utf-8"))
    file.write_text(json.dumps({**seen, "looked_at": time.time() - 3600}), encoding="utf-8")


FOLLOW = Subject(
    system="follow",
    about="`osvc-ha watch`, following an HAProxy",
    wants="haproxy",
    keywords=_make_keywords,
    programs=("program",),
    wrong=("resync", "never"),
    owned=("follower/watch.json",),
    body=Processes(),
    restless=("*.log", "watch.json", "haproxy.cfg", "rejected.json"),
    stays=("*.log", "osvc-ha", "haproxy.cfg", "rejected.json", "lock"),
    prepare=_write_program,
    age=_age_last_check,
    unready=unready("program", start_timeout="2"),
)
SUBJECTS = {"follow": FOLLOW}
