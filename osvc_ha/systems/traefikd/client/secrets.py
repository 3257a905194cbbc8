"""Reads and checks the certificate and the DNS provider's credentials. No message holds a word of them."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from pathlib import Path
from typing import Dict, Optional

from osvc_ha.host import Host
from osvc_ha.machine.certificates import refuse_unfit
from osvc_ha.machine.secret_files import read_secret
from osvc_ha.planner.errors import HaError, Unfit
from osvc_ha.systems.traefikd.config import Config
from osvc_ha.systems.traefikd.state import CERTIFICATE, MARK, SETTINGS, STORE, Given, certificate_text

VARIABLE = re.compile(r"""(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(["']?)(.*?)\2(?:\s+#.*)?\Z""", re.ASCII)


def certificate(config: Config, host: Host) -> Given:
    """The operator's certificate, if the other nodes would take it."""
    if not config.tls_cert or not config.domain:
        return Given()
    try:
        key = read_secret("tls_key", Path(config.tls_key), host, "put the certificate's key there")
        chain = host.read(Path(config.tls_cert))
        if chain is None:
            raise Unfit("does not exist; copy the certificate to every node")
        refuse_unfit(chain, key, f"hop.{config.domain}")
    except Unfit as error:
        return Given(trouble=f"tls_cert={config.tls_cert} {error}")
    except HaError as error:
        return Given(trouble=str(error))
    return Given(certificate_text(chain, key))


def environment(config: Config, host: Host) -> Given:
    """The operator's variables, in the form of Docker's --env-file, which would keep quotes."""
    if not config.environment_file:
        return Given()
    try:
        found = variables_in(read_secret("environment_file", Path(config.environment_file), host, "write NAME=VALUE lines into it"))
    except Unfit as error:
        return Given(trouble=f"environment_file={config.environment_file} {error}")
    except HaError as error:
        return Given(trouble=str(error))
    return Given(MARK + "".join(f"{name}={value}\n" for name, value in found.items()))


def variables_in(text: str) -> Dict[str, str]:
    """NAME=VALUE lines, with or without quotes, `export` and comments. Unfit names the number of any other line."""
    found = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line and not line.startswith("#"):
            variable = VARIABLE.match(line)
            if not variable or not variable.group(3).isprintable():
                raise Unfit(f"has no NAME=VALUE in line {number}")
            found[variable.group(1)] = variable.group(3)
    return found


def unissued(config: Config, host: Host) -> Optional[float]:
    """Seconds since the last order; None when ACME's store has the domain's certificate, or the running Traefik orders none."""
    if not config.acme_provider or '"certificatesResolvers"' not in (host.read(config.file(SETTINGS), lossy=True) or ""):
        return None
    with suppress(ValueError, LookupError, TypeError):
        issued = json.loads(host.read(config.file(STORE), lossy=True) or "")["acme"]["Certificates"]
        if any(one["domain"]["main"] == f"*.{config.domain}" for one in issued):
            return None
    with suppress(OSError):
        return abs(host.now() - config.file(CERTIFICATE).stat().st_mtime)
    return 0.0
