"""What the status says beside the steps of a start. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from osvc_ha.planner.measures import Group, Measures
from osvc_ha.planner.secrecy import in_document
from osvc_ha.planner.types import Facts
from osvc_ha.systems.patroni.config import BACKUP_LOG, IMAGE, LOG
from osvc_ha.systems.patroni.state import Actual, Desired
from osvc_ha.systems.patroni.state.image import parse_image
from osvc_ha.systems.patroni.state.keys import CONFIG, PAUSED
from osvc_ha.systems.patroni.state.parameters import OF_THE_SESSION
from osvc_ha.systems.patroni.state.rendering import OURS

from .differences import of_settings
from .steps import heirs

LITTLE_SPACE = 0.05


def notes(actual: Actual, desired: Desired) -> tuple[str, ...]:
    """Return warnings of a member that runs."""
    parts = (_of_cluster, _of_member, _of_image, _of_archive, of_settings) if desired.local in actual.answers else ()
    return tuple(line for part in parts for line in part(actual, desired))


def _of_cluster(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    stored = actual.stored
    if actual.paused:
        yield f"Patroni is paused, so nothing fails over; {config.patronictl('resume')} ends that"
    primaries = [*(node for node, answer in actual.answers.items() if answer.primary), *actual.strays]
    if len(primaries) > 1:
        yield f"{' and '.join(primaries)} each run as a primary, and etcd names {stored.leader or 'none'}; see docs/operations-postgres.md"
    for node in desired.staying:
        if node not in actual.answers and stored.members.get(node, {}).get("state") == "running":
            yield f"{node} does not answer on port {config.rest_port}, which elections and listeners need; check Patroni and the firewall"
    if stored.leader == desired.local and len(desired.scope) > 1 and not heirs(actual):
        yield "no replica can take over"
    here = actual.answers.get(desired.local)
    if stored.is_strict and here and here.primary and not here.streaming:
        yield "commits wait, because no replica confirms them; start another member, or set env.synchronous=false and risk their loss"
    if stored.is_begun and not config.synchronous:
        yield "synchronous=false, so a failover can lose acknowledged commits"
    exposed = sorted({path for path, _ in in_document(stored.document(CONFIG)) if not path.startswith(f"{OURS}.")})
    if exposed:
        where = f"port {config.rest_port} shows the secret in {', '.join(exposed)} to clients without a login"
        yield f"{where}; move the secret into a file on each node, and replace it"
    if PAUSED in stored.raw:
        yield f"the poolers are paused for a move from {stored.raw[PAUSED]}"


def _of_member(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    if actual.given.trouble:
        yield f"{actual.given.trouble}; the last good configuration stays in force"
    reported = {
        name: parameter.value for name, parameter in actual.server.in_force.parameters.items() if parameter.source not in OF_THE_SESSION
    }
    if config.synchronous and reported.get("synchronous_commit") in ("local", "off"):
        yield f"synchronous_commit is {reported['synchronous_commit']}, so a failover can lose acknowledged commits; set it to on"
    if config.synchronous and reported.get("client_min_messages") == "error":
        yield "client_min_messages is error, which hides from a client that no replica has its cancelled commit; set it to warning"
    if config.launch and not actual.server.replicates:
        remedy = f"create it with LOGIN REPLICATION and the password of {config.role}"
        yield f"the role {config.replicator} is gone or may not replicate, so no replica can connect again; {remedy}"
    if actual.disk.free < LITTLE_SPACE:
        yield f"only {actual.disk.free:.0%} of the disk of {config.directory} is free; PostgreSQL stops when it is full"


def _of_image(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    own = parse_image(actual.files.get(IMAGE, ""))
    (wanted, trouble) = actual.choice
    if trouble:
        yield f"{trouble}; until then this member runs {own}"
    elif config.image and wanted.id != own.id:
        yield f"this member runs the image {own} in place of {wanted}; run `osvc-ha restart {config.path} --yes`"


def _of_archive(actual: Actual, desired: Desired) -> Iterator[str]:
    config = desired.config
    server = actual.server
    checked = actual.stored.checked
    if server.unarchived:
        yield f"WAL file {server.unarchived} cannot be archived, so WAL piles up; {config.file(LOG)} says why"
    elif server.overdue:
        yield f"WAL file {server.overdue} has waited over a minute to be archived; check the repository, and {config.file(LOG)}"
    if not config.pgbackrest_config or actual.stored.leader != desired.local:
        return
    if checked.trouble:
        yield f"the WAL archive cannot be checked for gaps: {checked.trouble}"
    if checked.gap and desired.scheduled:
        yield f"{checked.gap}; the follower takes a new base backup, and logs it in {config.file(BACKUP_LOG)}"
    elif checked.gap:
        yield f"{checked.gap}; take a new base backup on {desired.local}: `osvc-ha backup {config.path} --here`"


def facts(actual: Actual, desired: Desired) -> Facts:
    """Return who leads, and how the others follow."""
    stored = actual.stored
    here = actual.answers.get(desired.local)
    if here is None or actual.no_etcd:
        return ()
    leader = actual.answers.get(stored.leader)
    lags = [
        f"{node} {max(0, leader.lsn - answer.lsn)} bytes"
        for node, answer in actual.answers.items()
        if leader and leader != answer and answer.lsn
    ]
    return (
        ("leader", stored.leader or "none"),
        ("synchronous standbys", " ".join(stored.standbys) or "none"),
        ("lag", ", ".join(lags) or "no replica"),
        ("timeline", str(here.timeline or "unknown")),
        ("paused", "yes" if actual.paused else "no"),
        *((("image", str(parse_image(actual.files.get(IMAGE, "")))), ("uid", desired.config.user)) if desired.config.image else ()),
    )


def group(actual: Actual, desired: Desired) -> Group:
    """Return who leads, and who follows."""
    name = next((node for node, answer in actual.answers.items() if answer.primary and actual.stored.leader in (node, "")), "")
    leader = actual.answers.get(name)
    healthy = 1 + len(leader.streaming.keys() & actual.answers.keys()) if leader else 0
    lags = {node: max(0, leader.lsn - answer.lsn) for node, answer in actual.answers.items() if leader and answer.lsn}
    return Group(name, not actual.no_etcd and not actual.paused, len(desired.scope), healthy, lags)


def measures(actual: Actual, desired: Desired) -> Measures:
    """Return the group in numbers."""
    return group(actual, desired).measures(desired.local)
