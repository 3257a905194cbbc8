"""osvc-ha watch: the follower as a process."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Optional

import click

from osvc_ha.agents.feed import SettledFeed, SharedStatus
from osvc_ha.cli import options, shape
from osvc_ha.follower.companions import Companions
from osvc_ha.follower.log_lines import begin_log
from osvc_ha.follower.loop import Followed, StoppableHost, Watch
from osvc_ha.follower.metrics import Meter
from osvc_ha.follower.report import Teller
from osvc_ha.follower.siblings import Siblings
from osvc_ha.planner.errors import ConfigError
from osvc_ha.systems.follow.config import LOG_FORMATS

if TYPE_CHECKING:
    from osvc_ha.follower.elections import Elections
    from osvc_ha.follower.silence import Listener
    from osvc_ha.follower.takeover import Takeovers
    from osvc_ha.host import Host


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
def command(
    system_names: tuple[str, ...],
    snapshot: Optional[Path],
    node: str,
    settings: Optional[Path],
    pairs: tuple[str, ...],
    form: str,
    resync: float,
    poll: float,
    poke: Optional[Path],
    runtime_dir: Optional[Path],
    service: str,
    like: tuple[str, ...],
    metrics_port: int,
    metrics_dir: Optional[Path],
    log_format: Optional[str],
    verbose: bool,
) -> None:
    """Follow SYSTEMs until SIGTERM: reconcile them after every change. SIGHUP causes a check now.

    \b
    osvc-ha watch haproxy
    osvc-ha watch haproxy redis --settings /etc/osvc_ha/settings.yaml

    Each step and each new problem is one line on standard error. The follower gives no server a role. It
    starts an HAProxy or a Patroni that has died, and restarts a Sentinel for a renewed certificate.
    """
    if not (system_names or (like and service)):
        raise ConfigError("nothing to follow; name a system, or a resource with --service and --like")
    fields = begin_log(log_format or form, verbose, service)
    host = StoppableHost()
    followed = [Followed(system, config) for system, config in options.systems_of(system_names, settings, pairs, host)]
    home = runtime_dir or next((resource.config.runtime_dir for resource in followed if resource.system.name == "haproxy"), None)
    poke = poke or (home / "watch.sock" if home else None)
    teller = Teller(runtime_dir, service, host) if runtime_dir else None
    source, companions = options.Source(snapshot, node, host, SettledFeed(host)), Companions(host, lambda: watch.wake())
    siblings = Siblings(service, like, source.evaluated, host)
    meter = Meter(service, metrics_port, metrics_dir, host)
    takeovers, ears, elections = _takeovers(source, snapshot, host, lambda: watch.wake(), meter)
    read = fields.noting(ears.marking(source.read))
    seen, tell = (takeovers.look, ears.look, elections.look, meter.look), teller.tell if teller else None
    watch = Watch(read, followed, host, resync, after=companions.follow, tell=tell, siblings=siblings, seen=seen, count=meter.count)
    _obey_signals(watch, host)
    reporting = teller or contextlib.nullcontext()
    with (
        takeovers,
        ears,
        elections,
        _woken(watch, companions, host, snapshot, poll, poke, source.shared_status),
        reporting,
        meter.exported(),
    ):
        watch.run()
    companions.stop()


def _takeovers(
    source: options.Source, snapshot: Optional[Path], host: Host, wake: Callable[[], None], meter: Meter
) -> tuple[Takeovers, Listener, Elections]:
    """Return what acts when a server dies, and when a node falls silent; and what learns whose.

    With a source of its own, since the loop may be reading then.
    """
    from osvc_ha.follower.elections import Elections
    from osvc_ha.follower.silence import Listener
    from osvc_ha.follower.takeover import Takeovers

    takeovers = Takeovers(source.read if snapshot else SettledFeed(host).read, host, wake, meter.lost)
    return takeovers, Listener(takeovers.run, wake, host), Elections(wake, host)


@contextlib.contextmanager
def _woken(
    watch: Watch,
    companions: Companions,
    host: StoppableHost,
    snapshot: Optional[Path],
    poll: float,
    poke: Optional[Path],
    shared_status: SharedStatus,
) -> Iterator[None]:
    """Connect the wake-ups: agent or snapshot file, and hooks. After a hook the agent is polled closely: it may not know yet.

    The hook may come from Sentinel, so the fast paths look at once, without waiting for the agent.
    """
    from osvc_ha.agents.follow import follow_agent
    from osvc_ha.machine.wakeups import follow_file, follow_wakeups

    agent = follow_agent(host, watch.wake, shared_status) if snapshot is None else contextlib.nullcontext(watch.wake)
    with agent as look_closely:

        def poked() -> None:
            companions.look()
            look_closely()
            watch.wake()

        with follow_wakeups(poke, poked), follow_file(snapshot, watch.wake, poll):
            yield


def _obey_signals(watch: Watch, host: StoppableHost) -> None:
    def stop(*_: object) -> None:
        host.stopping = True
        watch.stop()

    signal.signal(signal.SIGTERM, stop)
    signal.signal(signal.SIGINT, stop)
    signal.signal(signal.SIGHUP, lambda *_: watch.wake())
