"""What ``osvc-ha doctor`` checks for Patroni: the account can run it, and it has quorum commit."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterable, Mapping
from contextlib import suppress

from osvc_ha.host import Host
from osvc_ha.machine import extras
from osvc_ha.machine.accounts import run_as
from osvc_ha.machine.postgres_programs import major_of
from osvc_ha.planner.errors import ApplyError, ConfigError
from osvc_ha.plugins.findings import Finding, fail, ok, warn
from osvc_ha.systems.patroni.client import parse_here
from osvc_ha.systems.patroni.client.process import program
from osvc_ha.systems.patroni.config import Config

NEEDED = ("patroni", "user", "launch", "password_file", "programs", "image", "engine", "uid")


def examine(resources: Iterable[Mapping[str, str]], agent: str, host: Host) -> Finding | None:
    """Return the first finding that needs a fix, else the version."""
    found = []
    for keywords in resources:
        # The resource's own status reports a wrong keyword.
        with suppress(ConfigError):
            config = parse_here({**{name: keywords.get(name, "") for name in NEEDED}, "path": "any"})
            found.append(_version(config, host) if config.launch else ok("runs in a container"))
    return max(found, key=lambda finding: bool(finding.fix), default=None)


def _version(config: Config, host: Host) -> Finding:
    if config.image and not shutil.which(config.engine):
        return fail(f"engine={config.engine}: is not installed, and image={config.image} needs it", "apt-get install docker.io")
    if not config.image and not major_of(config.programs, host):
        return fail(f"programs={config.programs}: PostgreSQL is not there", "apt-get install postgresql  # or set programs=auto")
    try:
        reported = host.run([*run_as(config.user), program(config) or config.patroni, "--version"]).words
    except ApplyError as error:
        reported = str(error)
    version = re.search(r"^patroni (\d+)\..*", reported, re.MULTILINE)
    if version is None:
        return fail(f"the account {config.user} cannot run Patroni: {reported}", extras.command("patroni"))
    if int(version[1]) < 4:
        return warn(f"{version[0]} has no quorum commit, so a lost replica stops all commits for seconds", extras.command("patroni"))
    return ok(version[0])
