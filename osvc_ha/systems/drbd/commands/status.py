"""osvc-ha drbd status: every resource of this node, and what is wrong with it."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from osvc_ha.host import Host
from osvc_ha.planner.errors import ConfigError, HaError, NotConverged, ObserveError
from osvc_ha.plugins.terminal import listing, shape
from osvc_ha.systems.drbd.client.kernel import PROC
from osvc_ha.systems.drbd.client.programs import ask
from osvc_ha.systems.drbd.client.reading import look
from osvc_ha.systems.drbd.commands.shared import alone, config_of, local_name
from osvc_ha.systems.drbd.config import RESOURCE
from osvc_ha.systems.drbd.plan.status import wrong
from osvc_ha.systems.drbd.state import Actual

if TYPE_CHECKING:
    from rich.console import Console

DOWN = 1
FILE = ".res"
Rows = tuple[dict[str, Any], int]


@click.command()
@click.argument("resources", metavar="[RES]...", nargs=-1)
@shape.output
@shape.watch
@click.option("--config-dir", default="/etc/drbd.d", show_default=True, help="Where the .res files are.")
@click.pass_context
def command(ctx: click.Context, resources: tuple[str, ...], form: str, watch: bool, config_dir: str) -> None:
    """Show role, disks, peers and resync of RESources (default: all of this node), and each problem with its remedy.

    \b
    osvc-ha drbd status
    osvc-ha drbd status r0 --watch
    osvc-ha drbd status --format json

    Exit code: the highest of 0 all is well, 1 one is not up, 3 cannot tell, 6 something is wrong.
    """
    host = Host()
    if watch:
        shape.watch_page(lambda: _look(resources, config_dir, host)[0], _text, form)
    document, worst = _look(resources, config_dir, host)
    shape.show(form, document, [_text(document)])
    ctx.exit(worst)


def _look(names: tuple[str, ...], config_dir: str, host: Host) -> Rows:
    local = local_name()
    worst = 0
    rows = []
    for name in names or _names(config_dir, host):
        config = config_of(name, config_dir=config_dir)
        try:
            actual = look(config, local, host)
        except HaError as error:
            rows.append({"name": name, "role": "", "suspended": "", "volumes": [], "peers": [], "wrong": [f"cannot tell: {error}"]})
            worst = max(worst, ObserveError.exit_code)
            continue
        nowhere = actual.resource is None and actual.configured is None and actual.file is None
        if names and nowhere and not actual.config_trouble and not actual.doubts:
            raise ConfigError(f"{name}: no such resource on {local}; there are {' '.join(_names(config_dir, host)) or 'none'}")
        troubles = list(wrong(actual, alone(config, local)))
        rows.append({"name": name, **_row(actual), "wrong": troubles})
        reported = ObserveError.exit_code if actual.doubts else 0
        worst = max(worst, reported, DOWN if actual.resource is None else NotConverged.exit_code if troubles else 0)
    return {"node": local, "resources": rows}, worst


def _names(config_dir: str, host: Host) -> tuple[str, ...]:
    """Of the files and of the kernel. Of files that drbdadm cannot read, by their names."""
    reported = ask(host, ("drbdadm", "sh-resources"))
    found = set(reported.out.split())
    if reported.code:
        found |= {name[: -len(FILE)] for name in host.names(Path(config_dir)) if name.endswith(FILE)}
    if host.read(Path(PROC)) is not None:
        lines = ask(host, ("drbdsetup", "events2", "--now")).out.splitlines()
        found |= {line.split()[2].partition(":")[2] for line in lines if line.startswith("exists resource name:")}
    return tuple(sorted(name for name in found if RESOURCE.match(name)))


def _row(actual: Actual) -> dict[str, Any]:
    resource = actual.resource
    if resource is None:
        return {"role": "", "suspended": "", "volumes": [], "peers": []}
    return {
        "role": resource.role,
        "suspended": resource.suspended,
        "volumes": [
            {
                "volume": volume.number,
                "device": f"/dev/drbd{volume.minor}",
                "disk": volume.disk,
                "size": volume.size,
                "quorum": volume.quorum,
            }
            for volume in resource.volumes
        ],
        "peers": [
            {
                "name": peer.name,
                "connection": peer.connection,
                "role": peer.role,
                "volumes": [
                    {
                        "volume": volume.number,
                        "disk": volume.disk,
                        "replication": volume.replication,
                        "done": volume.done,
                        "left": volume.left,
                        "out_of_sync": volume.out_of_sync,
                    }
                    for volume in peer.volumes
                ],
            }
            for peer in resource.peers
        ],
    }


def _text(document: dict[str, Any]) -> str:
    return listing.render_page(lambda console: _fill(console, document))


def _fill(console: Console, document: dict[str, Any]) -> None:
    table = listing.make_table(("resource", "node", "role", "volume", "disk", "connection", "resync"))
    for row in document["resources"]:
        table.add_row(row["name"], document["node"], row["role"] or "not up", *_volume_cells(row["volumes"]), "", "")
        for peer in row["peers"]:
            disks = " ".join(volume["disk"] for volume in peer["volumes"])
            table.add_row("", peer["name"], peer["role"], "", disks, peer["connection"], _resync(peer["volumes"]))
    console.print(table)
    for row in document["resources"]:
        for sentence in row["wrong"]:
            console.print(sentence if row["name"] in sentence else f"{row['name']}: {sentence}", soft_wrap=True)
    if not document["resources"]:
        console.print(f"no DRBD resource on {document['node']}")


def _volume_cells(volumes: list[dict[str, Any]]) -> tuple[str, str]:
    return " ".join(volume["device"] for volume in volumes), " ".join(volume["disk"] for volume in volumes)


def _resync(volumes: list[dict[str, Any]]) -> str:
    reported = []
    for volume in volumes:
        if volume["replication"] not in ("Off", "Established"):
            done = "" if volume["done"] is None else f" {volume['done']:g} %"
            left = "" if volume["left"] is None else f", {volume['left']} s left"
            reported.append(f"{volume['replication']}{done}{left}")
        elif volume["out_of_sync"]:
            reported.append(f"{volume['out_of_sync']} KiB out of sync")
    return " ".join(reported)
