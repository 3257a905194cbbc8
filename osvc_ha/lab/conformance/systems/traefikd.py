"""How ``osvc-ha conformance`` tries traefikd: a Traefik on loopback, with a certificate that is made for it."""

from __future__ import annotations

from osvc_ha.lab.conformance.bodies import Processes
from osvc_ha.lab.conformance.held import unready
from osvc_ha.lab.conformance.subject import Keywords, Place, Subject
from osvc_ha.lab.http_programs import DOMAIN, find_traefik, make_certificate, why_no_traefik
from osvc_ha.systems.traefikd.state import WRITTEN


def _make_keywords(place: Place) -> Keywords:
    return {
        "domain": DOMAIN,
        "directory": str(place.home / "traefik"),
        "traefik": find_traefik() or "traefik",
        "bind": place.address,
        "port": str(place.ports[0]),
        "http_port": "0",
        "api": f"{place.address}:{place.ports[1]}",
        "engine": "none",
        "tls_cert": str(place.beside / "cert.pem"),
        "tls_key": str(place.beside / "key.pem"),
    }


def _prepare_certificate(place: Place, keywords: Keywords) -> None:
    if not (place.beside / "cert.pem").exists():
        make_certificate(place.beside)


TRAEFIKD = Subject(
    system="traefikd",
    about="a Traefik with a certificate from files",
    wants="traefik",
    keywords=_make_keywords,
    programs=("traefik",),
    wrong=("port", "https"),
    owned=tuple(f"traefik/{name}" for name in WRITTEN),
    body=Processes(),
    restless=("*.log",),
    lacking=lambda given: "" if "traefik" in given else why_no_traefik(),
    prepare=_prepare_certificate,
    unready=unready("traefik", ready_timeout="2"),
)
SUBJECTS = {"traefikd": TRAEFIKD}
