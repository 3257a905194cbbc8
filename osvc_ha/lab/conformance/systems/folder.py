"""How ``osvc-ha conformance`` tries a folder: on one node, so without senders."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Mark
from osvc_ha.lab.conformance.subject import Subject
from osvc_ha.systems.folder.config import ORDERS

NO_PROGRAM = "without another node the driver starts no program"
FOLDER = Subject(
    system="folder",
    about="a folder without standbys",
    wants="nothing",
    keywords=lambda place: {"directory": str(place.home / "folder"), "runtime_dir": str(place.home / "run")},
    programs=(),
    wrong=("interval", "often"),
    owned=(f"run/{ORDERS}",),
    stays=("folder/*",),
    body=Mark(f"run/{ORDERS}"),
    never=dict.fromkeys(("missing_program", "hung_status", "hung_stop", "hung_start"), NO_PROGRAM),
)
SUBJECTS = {"folder": FOLDER}
