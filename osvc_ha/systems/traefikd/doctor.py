"""What ``osvc-ha doctor`` checks for Traefik: this node's engine takes its questions."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress

from osvc_ha.cluster.traefik_versions import describe_refusal, name_remedy
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.findings import Finding, fail, ok, unknown

from .client import ask_version, is_refused
from .config import parse

NEEDED = ("api", "directory", "engine")


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Return the first finding that needs a fix, else the version."""
    found = []
    for keywords in resources:
        # The resource's own status reports a wrong keyword.
        with suppress(ConfigError):
            config = parse({name: keywords[name] for name in NEEDED if name in keywords})
            version = ask_version(config, host)
            if version is None:
                found.append(unknown(f"Traefik does not answer at {config.api}"))
            elif is_refused(version, config, host):
                found.append(fail(describe_refusal(version), f"docker version  # {name_remedy(version)}"))
            else:
                found.append(ok(f"Traefik {version}"))
    return max(found, key=lambda finding: bool(finding.fix), default=None)
