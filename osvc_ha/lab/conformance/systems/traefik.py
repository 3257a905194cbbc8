"""How ``osvc-ha conformance`` tries traefik: the file is written and removed, without a Traefik that reads it."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Mark
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject

NO_PROGRAM = "the driver starts no program; it writes a file for a Traefik that something else runs"


def _make_keywords(place: Place) -> Keywords:
    return {"domain": "ha.example.com", "dynamic_dir": str(place.home / "dynamic"), "api": "none", "version": "3.7"}


TRAEFIK = Subject(
    system="traefik",
    about="writing the file for Traefik",
    wants="nothing",
    keywords=_make_keywords,
    programs=(),
    wrong=("port", "https"),
    owned=("dynamic/osvc_ha.yml",),
    body=Mark("dynamic/osvc_ha.yml", survives=True),
    # Removing a lock file would break the lock.
    stays=("*.lock",),
    never={
        **dict.fromkeys(("missing_program", "hung_status", "hung_stop", "hung_start"), NO_PROGRAM),
        "spoiled_files_while_running": "an overwritten file belongs to somebody else, so the resource is down",
    },
)
SUBJECTS = {"traefik": TRAEFIK}
