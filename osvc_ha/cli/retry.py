"""osvc-ha retry: let the agents try a failed start again."""

from __future__ import annotations

import click

from osvc_ha.agents.om import is_taken, reason_of
from osvc_ha.cli import options, shape
from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, ConfigError

OM_SECONDS, ACCEPT_SECONDS = 60.0, 60.0


@click.command()
@shape.service
@shape.output
def command(service: str, form: str) -> None:
    """End the order that has failed for SERVICE, clear the failure, and order the start again.

    \b
    osvc-ha retry prod/svc/redis

    It runs `om SERVICE abort`, `clear`, and `provision` or `start`. The agents refuse each for some seconds after the one before, so it
    repeats them. `osvc-ha status SERVICE` shows how the start goes.
    """
    host = Host()
    found = options.Source(None, "", host).read().object(service)
    if not any(instance.state.endswith("failed") for instance in found.instances.values()):
        raise ConfigError(f"{found.path}: no instance has failed; `osvc-ha status {found.path}` shows their state")
    # Agent 3 calls an instance provisioned that has nothing to provision, but only that order unfreezes a new one.
    new = any(instance.provisioned is not True or instance.state.startswith("provision") for instance in found.instances.values())
    orders = [["om", found.path.removeprefix("root/"), word] for word in ("abort", "clear", "provision" if new else "start")]
    for argv in orders:
        give_up = host.monotonic() + ACCEPT_SECONDS
        while not is_taken(argv[2], done := host.run(argv, OM_SECONDS)) and "already" not in done.words.replace("already in progress", ""):
            if host.monotonic() > give_up:
                raise ApplyError(f"{' '.join(argv)}: still refused after {ACCEPT_SECONDS:g} s: {reason_of(done)}; see `om mon`")
            host.sleep(1.0)
    lines = [" ".join(argv) for argv in orders]
    shape.show(form, {"commands": lines}, [*lines, f"the agents start it now; see `osvc-ha status {found.path}`"])
