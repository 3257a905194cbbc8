"""Finds Traefik on this machine, and makes a certificate to try it with."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Tuple

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError

from .programs import find_program, why_missing

DOMAIN = "ha.example.com"


def find_traefik() -> str:
    """The program's path; "" if there is none."""
    return find_program("traefik")


def why_no_traefik() -> str:
    """Why no Traefik can run here; "" if one can."""
    return why_missing("traefik") or ("" if shutil.which("openssl") else "openssl is not installed")


def make_certificate(folder: Path, domain: str = DOMAIN) -> Tuple[Path, Path]:
    """cert.pem and key.pem for every name of the domain and of its nodes n1 to n3. The certificate is its own CA."""
    folder.mkdir(parents=True, exist_ok=True)
    certificate, key = folder / "cert.pem", folder / "key.pem"
    names = ",".join(f"DNS:*.{node}{domain}" for node in ("", "n1.", "n2.", "n3."))
    argv = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=lab", "-days", "2"]
    done = Host().run([*argv, "-addext", f"subjectAltName={names}", "-keyout", str(key), "-out", str(certificate)], 30.0)
    if done.code:
        raise ApplyError(f"openssl: {done.words}")
    return certificate, key
