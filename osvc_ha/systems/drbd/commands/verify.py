"""osvc-ha drbd verify and invalidate: compare both copies, and replace this one while a good one is connected."""

from __future__ import annotations

import time

import click

from osvc_ha.host import Host
from osvc_ha.planner.errors import ApplyError, NotConverged, UnsafePlan
from osvc_ha.plugins.terminal import shape
from osvc_ha.systems.drbd.client.reading import look
from osvc_ha.systems.drbd.client.split_brain import moving
from osvc_ha.systems.drbd.client.steps import drbdadm
from osvc_ha.systems.drbd.commands.shared import Tell, config_of, confirmed, go_on, local_host, progress
from osvc_ha.systems.drbd.config import Config
from osvc_ha.systems.drbd.plan.copies import invalidate_refusal, source, sum_out_of_sync, verify_refusal, verify_result, verifying
from osvc_ha.systems.drbd.plan.split_brain import Course, course
from osvc_ha.systems.drbd.state import Actual

EVERY = 0.2
DIFFERENT = 1


@click.command()
@click.argument("res")
@shape.output_as_lines
@click.pass_context
def verify(ctx: click.Context, res: str) -> None:
    """Compare both copies of RES, block by block, while it is in use. Changes nothing, but loads disks and network.

    \b
    osvc-ha drbd verify r0

    Exit code 0: identical; 1: they differ, with how much and what to do.
    """
    host, local = local_host()
    config = config_of(res)
    actual = look(config, local, host)
    wrong = verify_refusal(actual)
    if wrong:
        raise UnsafePlan(wrong)
    assert actual.resource is not None
    if not verifying(actual.resource):
        drbdadm(config, host, "verify")
    with progress() as tell:
        found = _verified(config, local, tell, host)
    click.echo(verify_result(found))
    ctx.exit(DIFFERENT if found.resource and sum_out_of_sync(found.resource) else 0)


def _verified(config: Config, local: str, tell: Tell, host: Host) -> Actual:
    while True:
        actual = look(config, local, host, states=True)
        if actual.resource is None or not any(peer.connected for peer in actual.resource.peers):
            raise ApplyError(f"{config.res}: the connection was lost during the verify; run it again when it is back")
        if not verifying(actual.resource):
            return actual
        tell(*moving(actual.resource, "verifying"))
        host.sleep(EVERY)


@click.command()
@click.argument("res")
@click.option("--within", "patience", default=30.0, show_default=True, help="Seconds to wait for the peer when it is lost meanwhile.")
@confirmed
@shape.output_as_lines
def invalidate(res: str, patience: float, yes: bool, dry_run: bool) -> None:
    """Discard this node's copy of RES, and copy all of it from the peer. Only while that is connected and UpToDate.

    \b
    osvc-ha drbd invalidate r0
    osvc-ha drbd invalidate r0 --yes

    For a copy that a verify or a broken disk has put in doubt. Until it is done, the peer has the only copy.
    """
    host, local = local_host()
    config = config_of(res)
    peer, size = _guarded(config, local, host)
    click.echo(f"would overwrite all {size} KiB of {res} on {local} from {peer}; what only {local} has is lost")
    click.echo(f"until that is done, {peer} has the only copy, and {local} cannot take over")
    if not go_on(f"Discard the copy of {local}?", yes, dry_run):
        return
    # Again, because the answer may have taken a while.
    peer, _ = _guarded(config, local, host)
    drbdadm(config, host, "invalidate")
    with progress() as tell:
        _copied(config, local, peer, patience, tell, host)
    click.echo(f"{res} on {local} is UpToDate again, copied from {peer}")


def _copied(config: Config, local: str, peer: str, patience: float, tell: Tell, host: Host) -> None:
    """Until it is. NotConverged when the peer is lost and stays away: it is resumed whenever that is back."""
    heard = time.monotonic()
    while True:
        actual = look(config, local, host, states=True)
        now = course(actual.resource, peer)
        if now is Course.DONE:
            return
        if now is Course.DROPPED:
            raise ApplyError(f"{config.res} became StandAlone during the resync: {actual.dropped or 'see dmesg'}; connect it again")
        heard = time.monotonic() if now is not Course.APART else heard
        if time.monotonic() - heard > patience:
            lost = f"{peer}, which has the only copy of {config.res}, was lost during the resync, and has not returned"
            raise NotConverged(f"{lost}; start it, and the resync continues by itself: osvc-ha drbd status {config.res} shows it")
        tell(*moving(actual.resource, f"waiting for {peer}"))
        host.sleep(EVERY)


def _guarded(config: Config, local: str, host: Host) -> tuple[str, int]:
    actual = look(config, local, host)
    wrong = invalidate_refusal(actual)
    if wrong:
        raise UnsafePlan(wrong)
    assert actual.resource is not None
    peer = source(actual.resource)
    assert peer is not None
    return peer.name, sum(volume.size for volume in actual.resource.volumes)
