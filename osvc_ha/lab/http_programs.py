"""Finds Traefik on this machine, and makes a certificate to try it with."""

from __future__ import annotations

from pathlib import Path

from osvc_ha.host import Host
from osvc_ha.machine.issuing import self_signed

from .programs import find_program, why_missing

DOMAIN = "ha.example.com"


def find_traefik() -> str:
    """Return the program's path; "" if there is none."""
    return find_program("traefik")


def why_no_traefik() -> str:
    """Return why no Traefik can run here; "" if one can."""
    return why_missing("traefik")


def make_certificate(folder: Path, domain: str = DOMAIN) -> tuple[Path, Path]:
    """Write cert.pem and key.pem for every name of the domain and of its nodes n1 to n3. The certificate is its own CA."""
    folder.mkdir(parents=True, exist_ok=True)
    certificate = folder / "cert.pem"
    key = folder / "key.pem"
    texts = self_signed("lab", (f"*.{node}{domain}" for node in ("", "n1.", "n2.", "n3.")))
    for file, text, mode in zip((certificate, key), texts, (0o644, 0o600)):
        Host().replace(file, text, mode)
    return certificate, key
