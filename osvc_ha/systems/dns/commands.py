"""osvc-ha dns: export the managed records as a zone file, or remove them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import click

from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.planner.errors import UnsafePlan
from osvc_ha.planner.types import Verb
from osvc_ha.plugins.terminal import options, shape
from osvc_ha.systems.dns.state import AUTOMATIC, LOAD_BALANCER, Actual, Change, Do, Listing, Record
from osvc_ha.systems.dns.state.names import is_below

AUTOMATIC_SECONDS = 300  # The TTL that Cloudflare's "automatic" means for a record without proxy.


@click.group()
def command() -> None:
    """Show the records that osvc_ha manages, or remove all of them."""


@command.command()
@click.option("--whole", is_flag=True, help="Add an SOA and NS record, so that a server can load the output as a zone.")
@options.source
@options.keywords
@shape.output
def export(whole: bool, snapshot: Path | None, node: str, settings: Path | None, pairs: tuple[str, ...], form: str) -> None:
    """Print every wanted record as BIND zone text. Changes neither the zone nor this node.

    \b
    osvc-ha dns export --set domain=ha.example.com
    osvc-ha dns export --whole --snapshot bug.json --set domain=ha.example.com > ha.example.com.zone
    """
    from osvc_ha.systems.dns.client import local_addresses, recall
    from osvc_ha.systems.dns.plan import desired, outlook

    host = Host()
    [(_, config)] = options.load_systems(("dns",), settings, pairs, host)
    cluster = options.Source(snapshot, node, host).read()
    wanted = replace(desired(config, cluster, Verb.FOLLOW), writer=True)
    # The result for a snapshot must be the same everywhere, so this machine's addresses are left out.
    here = Actual() if snapshot else Actual(addresses=local_addresses(host), memory=recall(config, host), now=host.now())
    found = outlook(replace(here, listing=Listing(())), wanted)
    notes = [*wanted.problems, *found.notes]
    records = [
        {"name": record.name, "type": record.type, "value": record.value, "ttl": record.ttl, "proxied": record.proxied}
        for record in found.records
    ]
    text = zone_text(config.zone, found.records, whole)
    shape.show(form, {"zone": config.zone, "records": records, "notes": notes}, [text])
    for note in notes if form == "text" else ():
        click.echo(f"! {note}", err=True)


@command.command()
@shape.confirmed
@shape.output
@options.source
@options.keywords
def remove(yes: bool, snapshot: Path | None, node: str, settings: Path | None, pairs: tuple[str, ...], form: str) -> None:
    """Remove this cluster's records at and below the domain, after the service was purged. Other records stay.

    \b
    osvc-ha dns remove --set domain=ha.example.com --set token_file=/etc/osvc_ha/credentials/cloudflare
    """
    from osvc_ha.systems.dns.client import provider_of
    from osvc_ha.systems.dns.plan import desired, keys_wanted

    host = Host()
    [(_, config)] = options.load_systems(("dns",), settings, pairs, host)
    cluster = options.Source(snapshot, node, host).read()
    writers = sorted(path for path, service in cluster.objects.items() if service.placed() and _writes(service.config, config.domain))
    if writers:
        raise UnsafePlan(f"{', '.join(writers)} is up and would write the records again; purge it first: om {writers[0]} purge")
    provider = provider_of(config, cluster.id or cluster.name, host)
    listing = provider.listing(lambda: keys_wanted(Actual(), desired(config, cluster, Verb.START)))
    ours = [record for record in listing.ours if is_below(record.name, config.domain)]
    if yes and ours:
        provider.write([Change(Do.DELETE, record) for record in ours])
    lines = [f"{'removed' if yes else 'would remove'} {record}" for record in ours]
    lines.append(f"{len(ours)} records of this cluster{'' if yes or not ours else '; remove them with --yes'}")
    shape.show(form, {"records": [str(record) for record in ours], "done": yes}, lines)


def _writes(config: Sections, domain: str) -> bool:
    """Does the config contain a dns resource for this domain?"""
    env = config.get("env", {})
    return any("hadns" in section.get("type", "") or " resource dns " in section.get("start", "") for section in config.values()) and (
        env.get("domain", domain).strip(". ").lower() == domain
    )


def zone_text(zone: str, records: Iterable[Record], whole: bool = False) -> str:
    """Return the records in RFC 1035's master format. Load balancers and proxies do not exist there, and become comments."""
    lines = [f"$ORIGIN {zone}."]
    if whole:
        lines += [f"@ 300 IN SOA ns.{zone}. hostmaster.{zone}. 1 3600 600 604800 60", f"@ 300 IN NS ns.{zone}.", "ns 300 IN A 192.0.2.1"]
    for record in sorted(records):
        ttl = AUTOMATIC_SECONDS if record.ttl == AUTOMATIC else record.ttl
        value = f"{record.value}." if record.type in ("SRV", "CNAME") else record.value
        line = f"{record.name}. {ttl} IN {record.type} {value}"
        lines.append(f"; {line}" if record.type == LOAD_BALANCER else f"{line} ; proxied" if record.proxied else line)
    return "\n".join(lines)
