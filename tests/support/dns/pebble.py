"""Let's Encrypt's ACME server for tests."""

import json
import os
import ssl
import subprocess
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from osvc_ha.lab.processes import Run, listening

PATIENCE = 40.0
QUICK = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}


def make_ca_certificate(home: Path, *addresses: str) -> None:
    """Write ca.pem and ca.key, with which Pebble answers at these addresses."""
    names = ",".join(f"IP:{address}" for address in addresses)
    words = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -addext subjectAltName={names} -keyout ca.key -out ca.pem"
    subprocess.run(words.split(), cwd=home, check=True, capture_output=True)


def start_pebble(run: Run, home: Path, address: str, ports: tuple[int, int], resolver: str, **settings: int):
    """Return its process, and the root certificate of what it issues. ports: for ACME, and for its management."""
    ends = {"listenAddress": f"{address}:{ports[0]}", "managementListenAddress": f"{address}:{ports[1]}"}
    files = {"certificate": f"{home}/ca.pem", "privateKey": f"{home}/ca.key"}
    (home / "pebble.json").write_text(json.dumps({"pebble": {**ends, **files, **settings}}))
    argv = ["pebble", "-config", f"{home}/pebble.json", "-dnsserver", resolver]
    pebble = run.start(f"pebble-{home.name}-{address}", argv, env={**os.environ, **QUICK})
    pebble.await_ready(lambda: all(listening(address, port) for port in ports), PATIENCE)
    opener = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=home / "ca.pem")))
    return pebble, opener.open(f"https://{address}:{ports[1]}/roots/0").read().decode()
