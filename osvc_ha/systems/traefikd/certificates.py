"""The certificates that Traefik uses: that of ``tls_cert``, those of every ACME resolver, and those in the operator's dynamic files."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress

from osvc_ha.cluster.conventions import TRAEFIK_DYNAMIC
from osvc_ha.cluster.types import Cluster
from osvc_ha.host import Host
from osvc_ha.machine.certificate_dates import fetch_served, parse_pem, read_files, read_regular
from osvc_ha.planner.expiry import REPLACE, Certificate

from .client import acme
from .client.paths import locate_file
from .config import Config
from .state import CERTIFICATE, SETTINGS, name_log

# Dynamic files are Go templates of YAML or TOML, which no parser of either reads.
CHAIN_FILE = re.compile(r"""certFile["']?\s*[:=]\s*["']?([\w./@*+-]+)""", re.IGNORECASE)
CA_FILE = re.compile(r"(?<![\w./@*+-])/[\w./@*+-]+\.(?:pem|crt|cer)\b")
COMMENT = re.compile(r"(?<!\S)#.*")


def find_certificates(config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    """Yield them all. For ``tls_cert`` our copy counts, because it stays in force after a wrong renewal."""
    if config.tls_cert:
        yield from read_files(config.tls_cert, "", host)
    copy = str(config.file(CERTIFICATE))
    yield from _parse_inline(read_regular(copy, host), copy, "this is the last good copy, so check tls_cert")
    for resolver in acme.find_resolvers(read_regular(str(config.file(SETTINGS)), host), config, cluster):
        log = "the node process's log on the first node" if resolver.ordering else name_log(config)
        yield from acme.read_issued(resolver, f"ACME has not renewed it, and the errors are in {log}", host)
    for folder, _, names in os.walk(config.file(TRAEFIK_DYNAMIC)):
        for name in sorted(names):
            if name.endswith((".yml", ".yaml", ".toml")) and not name.startswith("osvc_ha"):
                yield from _read_dynamic_file(f"{folder}/{name}", config, cluster, host)


def _parse_inline(text: str, source: str, remedy: str) -> list[Certificate]:
    return parse_pem(re.sub(r"\\[rn]", "\n", text), source, remedy)


def _read_dynamic_file(dynamic: str, config: Config, cluster: Cluster, host: Host) -> Iterator[Certificate]:
    text = COMMENT.sub("", read_regular(dynamic, host))
    yield from _parse_inline(text, dynamic, REPLACE)
    chains = set(CHAIN_FILE.findall(text))
    remedy = f"{REPLACE}, and touch {dynamic}"
    for file in (locate_file(name, config, cluster) for name in sorted(chains)):
        chain = read_files(file, "", host, remedy)
        yield from chain
        # Traefik does not watch the certificate's file, so it may still serve the one from before a renewal.
        with suppress(OSError):
            if chain and os.stat(file).st_ctime > os.stat(dynamic).st_ctime:
                yield from fetch_served("Traefik", (config.bind or "127.0.0.1", config.port), name=chain[0].name.replace("*", "hop"))
    for name in sorted(set(CA_FILE.findall(text)) - chains):
        yield from read_files("", locate_file(name, config, cluster), host, remedy)
