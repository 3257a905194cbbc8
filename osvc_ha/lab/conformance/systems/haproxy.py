"""How ``osvc-ha conformance`` tries HAProxy."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject


def _make_keywords(place: Place) -> Keywords:
    return {
        "config_file": str(place.home / "haproxy.cfg"),
        "runtime_dir": str(place.home / "run"),
        "credentials_dir": str(place.home / "credentials"),
        "bind": place.address,
        "maxconn": "100",
        "reload_interval": "0",
    }


HAPROXY = Subject(
    system="haproxy",
    about="an HAProxy with one listener",
    wants="haproxy",
    keywords=_make_keywords,
    programs=("haproxy",),
    wrong=("check_interval", "often"),
    owned=(
        "haproxy.cfg",
        "run/haproxy.pid",
        "run/servers.state",
        "run/rejected.json",
        "run/reload.stamp",
        "haproxy.cfg.owner",
        "run/owner",
    ),
    body=Processes(),
    restless=("*.log",),
    # HAProxy leaves its sockets behind. Removing a lock file would break the lock.
    stays=("*.log", "*.sock", "lock"),
    unready=unready("haproxy", "haproxy", "-c"),
)
SUBJECTS = {"haproxy": HAPROXY}
