"""osvc-ha snapshot: save the cluster's state to a file."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from osvc_ha.admin.audit.gather import gather
from osvc_ha.admin.audit.knowledge import FIELD
from osvc_ha.agents.feed import local_name
from osvc_ha.agents.sources.surroundings import load_json
from osvc_ha.cluster.snapshot import snapshot_of
from osvc_ha.cluster.types import Cluster, full_path
from osvc_ha.cluster.v2 import cluster_from_v2
from osvc_ha.cluster.v3 import cluster_from_v3
from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError
from osvc_ha.plugins.terminal import options, shape

READERS = {"2.1": cluster_from_v2, "3": cluster_from_v3}


@click.command()
@click.option("--out", type=click.Path(path_type=Path), help="Write to this file. Default: standard output.")
@click.option("--status", type=click.Path(path_type=Path), help="Read a saved `om daemon status --format json`, and not the agent.")
@click.option("--agent", type=click.Choice(sorted(READERS)), default="2.1", show_default=True, help="The agent that wrote --status.")
@click.option("--config", "configs", multiple=True, metavar="PATH=FILE", help="With --status: a saved `print config --format json`.")
@options.source
@shape.output
def command(
    out: Path | None, status: Path | None, agent: str, configs: tuple[str, ...], snapshot: Path | None, node: str, form: str
) -> None:
    """Write a snapshot in JSON: the status, the objects' configs and the nodes' labels, without secrets.

    \b
    osvc-ha snapshot --out bug.json
    osvc-ha snapshot --status status.json --config prod/svc/redis=redis.json --node n1
    """
    host = Host()
    if configs and status is None:
        raise ConfigError("--config: requires --status; without it the configs are read from the agent")
    cluster, known = (_saved(status, agent, configs, node, host), None) if status else gather(snapshot, node, host, at_once=True)
    audit = {FIELD: known.document()} if known and known.whole else {}
    taken = datetime.fromtimestamp(host.now(), UTC).isoformat(timespec="seconds")
    text = json.dumps({**snapshot_of(cluster, cluster.containers, taken), **audit}, indent=1, sort_keys=True) + "\n"
    if out is None:
        click.echo(text, nl=False)
    else:
        host.replace(out, text)
        shape.show(form, {"written": str(out)}, [])


def _saved(status: Path, agent: str, configs: tuple[str, ...], node: str, host: Host) -> Cluster:
    known = {}
    for pair in configs:
        path, equals, file = pair.partition("=")
        if not equals:
            raise ConfigError(f"--config {pair}: write PATH=FILE")
        known[full_path(path)] = _document(Path(file), host)
    local = node or local_name()
    return READERS[agent](_document(status, host), known, local)


def _document(path: Path, host: Host) -> dict[str, Any]:
    found = load_json(path, host)
    if found is None:
        raise ConfigError(f"{path}: no such file")
    return found
