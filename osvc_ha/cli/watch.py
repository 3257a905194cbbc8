"""osvc-ha watch: a node process in the foreground, whose one job is a follower."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from osvc_ha.cluster.conventions import LOG_FORMATS
from osvc_ha.host import Host
from osvc_ha.node.feed import NodeFeed
from osvc_ha.node.follower.assembly import Follower, Order
from osvc_ha.node.follower.log_lines import begin_log
from osvc_ha.node.foreground import run_one_job
from osvc_ha.planner.errors import ConfigError
from osvc_ha.planner.types import Followed
from osvc_ha.plugins.terminal import options, shape


@click.command()
@click.argument("system_names", metavar="[SYSTEM]...", nargs=-1)
@options.source
@options.keywords
@shape.output
@click.option("--resync", default=60.0, show_default=True, help="Seconds after which to check without a wake-up.")
@click.option("--poll", default=0.2, show_default=True, help="Seconds between two checks of the snapshot file.")
@click.option("--poke", type=click.Path(path_type=Path), help="The socket for hooks. Default: <runtime_dir>/watch.sock with haproxy.")
@click.option("--runtime-dir", type=click.Path(path_type=Path), help="The directory for the socket and the result of the last check.")
@click.option("--service", default="", help="The service that contains this follower. Its status is reported to the agent after a change.")
@click.option("--like", multiple=True, metavar="RID", help="Follow this resource of --service, with its keywords. May be repeated.")
@click.option("--metrics-port", type=click.IntRange(0, 65535), default=0, help="Serve metrics for Prometheus on this port of 127.0.0.1.")
@click.option("--metrics-dir", type=click.Path(path_type=Path), help="Write them into this directory of the node exporter.")
@click.option("--log-format", type=click.Choice(LOG_FORMATS), help="Default: as --format.")
@click.option("--verbose", is_flag=True, help="Also log checks that found nothing to do.")
def command(snapshot: Path | None, node: str, poll: float, form: str, log_format: str | None, verbose: bool, **given: Any) -> None:
    """Follow SYSTEMs until SIGTERM: reconcile them after every change. SIGHUP causes a check now.

    \b
    osvc-ha watch haproxy
    osvc-ha watch haproxy redis --settings /etc/osvc_ha/settings.yaml

    Each step and each new problem is one line on standard error. The follower gives no server a role. It
    starts an HAProxy or a Patroni that has died, and restarts a Sentinel for a renewed certificate.
    """
    host = Host()
    order = read_order(given, host)
    fields = begin_log(log_format or form, verbose, order.service)
    run_one_job(lambda hosting: Follower(order, fields, hosting).run(), NodeFeed(snapshot, host, node, poll))


def read_order(given: Mapping[str, Any], host: Host) -> Order:
    """Return the order in the command's parsed options. ConfigError for a mistake."""
    if not (given["system_names"] or (given["like"] and given["service"])):
        raise ConfigError("nothing to follow; name a system, or a resource with --service and --like")
    systems = options.load_systems(given["system_names"], given["settings"], given["pairs"], host)
    plain = {name: given[name] for name in Order._fields if name != "followed"}
    return Order([Followed(system, config) for system, config in systems], **plain)
