"""How ``osvc-ha conformance`` tries a network: one without a subnet, because tunnels and rules would change the machine's own network."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Mark
from osvc_ha.lab.conformance.subject import Subject
from osvc_ha.systems.network.config import STARTED

NO_PROGRAM = "without a subnet the driver starts no program"
NETWORK = Subject(
    system="network",
    about="the files of a network without a subnet",
    wants="nothing",
    keywords=lambda place: {"directory": str(place.home / "files")},
    programs=(),
    wrong=("directory", "relative"),
    owned=(f"files/{STARTED}",),
    body=Mark(f"files/{STARTED}"),
    never=dict.fromkeys(("missing_program", "hung_status", "hung_stop", "hung_start"), NO_PROGRAM),
)
SUBJECTS = {"network": NETWORK}
