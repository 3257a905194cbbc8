"""Plans for the file that leads to the services on other nodes.

Theory.

1. *Labels route what runs here.* The file has only the way to the other nodes, just below the priority of the container's own router. So
   it takes over in the moment in which the container goes, and needs no change for that. Before a planned stop it goes above.
2. *A request is passed on once.* It carries ``X-Osvc-Hop`` then, and the routers of the file refuse what does. Traefik itself finds no
   loops: without the mark one request for a service that ran nowhere became thousands.
3. *"Not here" is an answer of its own.* A node without the service answers 418, which no program does, so even a POST may go to the next
   node. When nobody has it, the client gets 503 at once.
4. *Nodes are checked, not services*: two checks a second for each node, however many services there are.
5. *One bad file freezes all files of Traefik.* So the file says only what the running version knows, and Traefik's API tells whether it is
   in force. A mistake in a label leaves the last good routes of that service, and changes no other.
6. *The follower changes a file, and only START makes one*: a STOP removes it, and a check that began before must not bring it back.
7. *Every node gives the same answer*: guards.py.
8. *A broken link is routed around*: state/rendering.py.
9. *A file from before the boot is no start.* An agent starts no instance of which one resource is not down. So a STOP has no step for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from osvc_ha.cluster.addresses import is_loopback
from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.guard import refuse_unresolved
from osvc_ha.planner.types import Facts, Plan, Step, Verb
from osvc_ha.planner.values import is_address
from osvc_ha.systems.traefik.config import AUTO_VERSION, Config, Version
from osvc_ha.systems.traefik.state import (
    RELAYS,
    RETRIES_STATUS,
    Actual,
    Desired,
    Settings,
    contents_of,
    digest_of,
    dotted,
    is_ours,
    render,
    routers_in,
)

from .content import content
from .ways import ways

THERE = {Verb.START: True, Verb.STOP: False, Verb.UNPROVISION: False}
LISTED = 3
# Seconds in which the file is written again: Traefik may learn of a router or a middleware between two checks.
PATIENCE = 10.0


def desired(config: Config, cluster: Cluster, verb: Verb) -> Desired:
    """Convert labels and placement to routes. To be provisioned the file needs nothing."""
    settings = Settings(config.hop, config.entry_point, config.port, config.tls, config.ca, config.domain if config.search else "")
    bare = Desired(
        THERE.get(verb), cluster.local, str(config.target), settings, api=config.api, idle=verb is Verb.PROVISION, service=config.path
    )
    if bare.there is False or bare.idle:
        return replace(bare, purges=verb is Verb.UNPROVISION)
    found = ways(config, cluster)
    return replace(
        bare,
        settings=_with_relay(settings, found.addresses, cluster) if config.relay and config.tls else settings,
        routes=found.routes,
        addresses=found.addresses,
        alive=cluster.alive(),
        wrong=found.wrong,
        problems=found.problems,
        version=None if config.version == AUTO_VERSION else config.version,
        services=frozenset(cluster.objects) - {config.path},
        own=found.own,
        numbers=tuple(sorted(filter(is_address, (found.own, *found.addresses.values())))),
        here=found.here,
        middlewares=found.middlewares,
        neutral=config.neutral,
    )


def _with_relay(settings: Settings, addresses: Mapping[str, str], cluster: Cluster) -> Settings:
    """A dead node gets no clients, because OpenSVC may start its services elsewhere while the old ones still answer."""
    sources = sorted(filter(is_address, addresses.values()))
    if len(addresses) < 2 or not sources:
        return settings
    # Every connection between loopback addresses comes from this one.
    sources += ["127.0.0.1"] if is_loopback(sources[0]) else []
    return replace(settings, relay_for=tuple(sources), relay_to=tuple(node for node in cluster.alive() if node in addresses))


def plan(actual: Actual, desired: Desired) -> Plan:
    """Return one step at most: the file is written whole."""
    if desired.idle:
        return ()
    strange = _strange(actual, desired)
    if strange:
        return (Step("resolve", "file", strange),) if desired.there else ()
    if desired.there is False:
        started = actual.text is not None and (desired.purges or not actual.left_over)
        return (Step("remove", "file", "OpenSVC stops the traefik resource on this node"),) if started else ()
    if desired.there is None and actual.text is None:
        return ()
    text = candidate(actual, desired)
    if text is None:
        why = f"{desired.target} cannot be written before Traefik has said its version at {desired.api}"
        return (Step("write", "file", why, context=desired, patience=PATIENCE),)
    if text != actual.text:
        why = f"{desired.target} differs from the labels and the placement ({_changes(actual.text or '', text)})"
        return (Step("write", "file", why, payload=text, context=desired, patience=PATIENCE),)
    if actual.left_over and desired.there:
        return (Step("write", "file", f"{desired.target} is from before this node's boot", payload=text, context=desired),)
    frozen = _frozen(actual, desired)
    return (Step("load", "traefik", frozen, theirs=True),) if frozen and desired.there else ()


def candidate(actual: Actual, desired: Desired) -> str | None:
    """Return the text that the file should have now; None while nobody knows Traefik's version."""
    version = version_for(actual, desired)
    if version is None:
        return None
    found = content(actual, desired, version)
    settings = replace(desired.settings, round_trip=actual.round_trip)
    settings = settings if version >= RELAYS else replace(settings, relay_for=(), relay_to=())
    return render(desired.local, settings, desired.addresses, found.routes, version, desired.service, found.refusals, found.known)


def version_for(actual: Actual, desired: Desired) -> Version | None:
    """Return the version as the keyword says, as Traefik does, or as it did when the file was written."""
    return desired.version or actual.version or contents_of(actual.text).version


def guard(actual: Actual, desired: Desired, plan: Plan) -> None:
    """Raise UnsafePlan for a file that somebody else has written."""
    refuse_unresolved("traefik", plan)


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return mistakes in labels, and what Traefik says about the file."""
    strange = _strange(actual, desired)
    if strange:
        return (strange,)
    found = content(actual, desired, version_for(actual, desired) or AUTO_VERSION)
    return (*desired.problems, *found.notes, *_traefik_warnings(actual, desired))


def _traefik_warnings(actual: Actual, desired: Desired) -> Iterator[str]:
    version = version_for(actual, desired)
    if desired.settings.search and version and version < RETRIES_STATUS:
        yield f"search=true needs Traefik {dotted(RETRIES_STATUS)}, and {dotted(version)} runs here, so other nodes are not searched"
    if desired.settings.relay_for and version and version < RELAYS:
        yield f"relay=true needs Traefik {dotted(RELAYS)}, and {dotted(version)} runs here; upgrade Traefik, or set relay=false"
    if actual.text is None or not desired.api:
        return
    if not actual.answers:
        yield f"Traefik's API does not answer at {desired.api}, so it is unknown whether {desired.target} is in force"
    frozen = _frozen(actual, desired)
    if frozen:
        yield frozen
    for router, words in sorted(actual.refused.items()):
        yield f"{router}: Traefik refuses this router: {words}"
    for node, _, entry_point in (service.removesuffix(":tls").partition(":") for service in actual.silent):
        if node in actual.relayed:
            yield f"node {node}: requests go through another node, because its Traefik does not answer this one; check that link"
        elif node in desired.alive and entry_point and node not in actual.silent:
            yield (
                f"node {node}: its entry point {entry_point} does not answer this one, so it gets no requests for the routers there; "
                "open that port between the nodes"
            )
        elif node in desired.alive and not entry_point:
            yield (
                f"node {node}: its Traefik does not answer this one as {desired.settings.hop}, so it gets no requests; "
                f"are Traefik and the resource up there, and is its certificate trusted here?"
            )


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return what is in force."""
    if actual.text is None or _strange(actual, desired):
        return ()
    version = version_for(actual, desired)
    known = (("Traefik", dotted(version)),) if version else ()
    return (*known, ("routes", str(len(contents_of(actual.text).routes))))


def _frozen(actual: Actual, desired: Desired) -> str:
    """Return why Traefik has not taken over a file that is right; "" when it has, or cannot be asked."""
    if not actual.answers or not actual.settled or actual.text is None or actual.loaded == digest_of(actual.text):
        return ""
    return (
        f"Traefik has not loaded {desired.target}: it watches another directory, only the file is mounted, "
        "or one broken file there freezes all others; its log names that file"
    )


def _strange(actual: Actual, desired: Desired) -> str:
    """Whose file it is when it is not that of this resource, with the way out; "" when it may be changed.

    A start takes over the file of a service that is gone. A stop removes only its own, for it may know nothing of the cluster.
    """
    if not actual.in_directory:
        folder = desired.target.rpartition("/")[0]
        return f"dynamic_dir={folder} is a file; give Traefik a directory (providers.file.directory), and in a container mount all of it"
    if not is_ours(actual.text):
        return f"{desired.target} was not written by osvc_ha, so it stays; move it, or set the keyword file to another name"
    owner = contents_of(actual.text).service
    if desired.service and owner not in ("", desired.service) and (desired.there is False or owner in desired.services):
        return f"{desired.target} belongs to {owner}; give {desired.service} another name by the keyword file, or purge {owner}"
    return ""


def _changes(before: str, after: str) -> str:
    """Return the routers whose lines differ."""
    old = routers_in(before)
    new = routers_in(after)
    names = [name for name in sorted({*old, *new}) if old.get(name) != new.get(name)]
    more = f" and {len(names) - LISTED} more" if len(names) > LISTED else ""
    return f"{', '.join(names[:LISTED])}{more}" if names else "settings"
