"""How ``osvc-ha conformance`` tries an application: a process without bindings, because logins need an agent and a store."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Mark
from osvc_ha.lab.conformance.subject import Subject
from osvc_ha.systems.application.config import ENV, STARTED

NO_PROGRAM = "without containers the driver starts no program"
APPLICATION = Subject(
    system="application",
    about="the files of an application without bindings and containers",
    wants="nothing",
    keywords=lambda place: {"directory": str(place.home / "files")},
    programs=(),
    wrong=("engine", "lxc"),
    owned=(f"files/{ENV}",),
    body=Mark(f"files/{STARTED}"),
    never=dict.fromkeys(("missing_program", "hung_status", "hung_stop", "hung_start"), NO_PROGRAM),
)
SUBJECTS = {"application": APPLICATION}
