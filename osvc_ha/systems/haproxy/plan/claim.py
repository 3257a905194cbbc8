"""Which service owns the config file and the runtime directory, and which files osvc_ha wrote itself. Pure.

Services
--------
Two services with the same paths would end each other's HAProxy, because a stop ends the one process there is. So START and PROVISION
mark both paths with the name of their service. Where the mark names another service, START is refused and STOP has nothing to do.

A mark outlives whoever wrote it, so it counts only while there is evidence for its owner:

- The owner is a service of this node that is provisioned, or being started. *Whether its HAProxy runs does not matter*: after a reboot
  it must not depend on who starts first.
- The owner is a service of this node that is not provisioned, and an HAProxy runs here.
- The owner is a service of another cluster, and an HAProxy runs here. That may be a second agent on this machine, or the cluster that
  this node was taken out of; nobody here can tell whether that service still exists.
- The agent does not know our own service yet. Then it may not know the owner yet either.

Otherwise the owner was purged or has moved away. START then takes the paths over, with an HAProxy that still runs there. STOP and
UNPROVISION never do: they end only what is their own. Without a mark any service may use the paths.
Commands that name no service, such as `osvc-ha apply`, look at no mark and write none.

Files
-----
Only files that osvc_ha wrote are replaced or removed. A configuration of ours names itself by its own digest, so one that a person has
changed since is recognised: it is replaced, as its first line says, and a copy stays.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from osvc_ha.cluster.types import Cluster
from osvc_ha.planner.keyword import SERVICE
from osvc_ha.planner.types import Step, Verb
from osvc_ha.systems.haproxy.state import DIGEST_LINE, RELAY, VIA, Actual, Desired, digest_of, loaded_digest

from .leaderless import LINK

TAKES = (Verb.START, Verb.PROVISION)
# Between the former owners, in the step that claims the paths.
FROM = ", "
ELSEWHERE = " of cluster "
CLUSTER_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*\Z")
DIGEST = re.compile(r"[0-9a-f]{16}\Z")
# How the names of our backends begin.
BACKENDS = "|".join(("l4:", "role:", "claim:", "was:", "vote:", f"{RELAY}:", VIA, LINK))
# What each of our files in runtime_dir, and the marks, look like, even when cut short. HAProxy's own state files name other backends.
SHAPES: Mapping[str, re.Pattern[str]] = {
    "servers.state": re.compile(rf"1?\n?#? ?[be_id]*\Z|1\n# be_id [^\n]*(\n(\d+ ({BACKENDS})[^\n]*\n)*[^\n]*)?\Z"),
    "rejected.json": re.compile(r'\{(\}|"[0-9a-f]{16}"|"?[0-9a-f]{0,16}\Z)'),
    "reload.stamp": re.compile(r"[0-9.]+( [0-9a-f]*)?\s*\Z"),
    "haproxy.pid": re.compile(r"\d+\s*\Z"),
    "owner": re.compile(r"\S*( \S*)?\n?\Z"),
}


def owner_in(mark: str | None, cluster: str) -> str:
    """Return the service that a mark names, with its cluster if that is another one; "" when there is no mark.

    Half a mark (its line has no end) and garbage count as no mark. One without an id is of this cluster, which may have none.
    """
    line, end, rest = (mark or "").partition("\n")
    id_, space, name = line.rpartition(" ")
    if not end or rest or name.count("/") != 2 or not SERVICE.match(name) or (space and not CLUSTER_ID.match(id_)):
        return ""
    return name if id_ in ("", cluster) or not cluster else f"{name}{ELSEWHERE}{id_}"


def mark_of(service: str, cluster: str) -> str:
    """Return the mark, which ``owner_in`` reads."""
    return f"{cluster} {service}\n" if CLUSTER_ID.match(cluster) else f"{service}\n"


def services_here(cluster: Cluster, path: str) -> Mapping[str, bool] | None:
    """Service of this node -> is it provisioned here, or being started? None while the agent does not even know ``path``."""
    if path not in cluster.objects:
        return None
    here = {}
    for name, found in cluster.objects.items():
        if cluster.local in found.scope:
            instance = found.instances.get(cluster.local)
            here[name] = instance is None or instance.provisioned is not False or instance.up or instance.starting
    return here


def others(actual: Actual, desired: Desired) -> Mapping[str, str]:
    """Map each path to the other service that owns it."""
    if not desired.service:
        return {}
    marked = {path: owner for path, owner in actual.owners.items() if owner not in ("", desired.service)}
    return {path: owner for path, owner in marked.items() if not desired.takes or _keeps(owner, actual, desired)}


def _keeps(owner: str, actual: Actual, desired: Desired) -> bool:
    if desired.here is None:
        return True
    if ELSEWHERE in owner:
        return actual.held
    return owner in desired.here and (desired.here[owner] or actual.held)


def sentence(theirs: Mapping[str, str], service: str) -> str:
    """Return who owns what, and the way out."""
    found = sorted(set(theirs.values()))
    owners = " and ".join(found)
    paths = " and ".join(theirs)
    gone = "; if that cluster no longer exists, end the HAProxy that it left" if ELSEWHERE in owners else ""
    return (
        f"{paths} {'belong' if len(theirs) > 1 else 'belongs'} to {owners}; "
        f"give {service} another config_file, runtime_dir and bind, or purge {owners}{gone}"
    )


def refusal(theirs: Mapping[str, str], desired: Desired) -> tuple[Step, ...]:
    """Return the step that refuses START and PROVISION. FOLLOW plans nothing, and a note says why."""
    return (Step("resolve", "paths", sentence(theirs, desired.service)),) if desired.takes else ()


def of_strangers(actual: Actual) -> str:
    """Return why START is refused where another program's files are, and the way out; "" where there are none."""
    if not actual.strangers:
        return ""
    single = len(actual.strangers) == 1
    first = actual.strangers[0]
    return (
        f"osvc_ha did not write {' and '.join(actual.strangers)}, so {'it stays as it is' if single else 'they stay as they are'}; "
        f"set another config_file or runtime_dir, or move {'it' if single else 'them'} away: `mv {first} {first}.before`"
    )


def claim(actual: Actual, desired: Desired) -> tuple[Step, ...]:
    """Return the step that marks the paths, unless they are marked.

    FOLLOW marks only an HAProxy that runs: its marks are lost, or `osvc-ha apply` has started it.
    """
    service = desired.service
    owners = actual.owners
    if not service or set(owners.values()) == {service} or not (desired.takes or actual.running):
        return ()
    gone = sorted(set(owners.values()) - {"", service})
    before = f"{' and '.join(gone)} had them and {'are' if len(gone) > 1 else 'is'} gone from this node" if gone else "no service has them"
    why = f"{service} takes HAProxy's config file and runtime directory: {before}"
    return (Step("claim", "paths", why, (("service", service), ("cluster", desired.cluster), ("from", FROM.join(gone)))),)


def is_config(text: str | None) -> bool:
    """Did osvc_ha write this configuration, whatever it holds now? An empty file counts, too."""
    return not (text or "").strip("\0 \t\r\n") or bool(DIGEST.match(loaded_digest(text)))


def is_edited(text: str) -> bool:
    """Has somebody changed a configuration that osvc_ha wrote?"""
    digest = loaded_digest(text)
    return bool(text.strip()) and digest_of(text.replace(f"{DIGEST_LINE}{digest}\n", "", 1)) != digest


def is_strange(name: str, text: str | None) -> bool:
    """Did another program write this file of runtime_dir, or this mark? Unreadable bytes are ours, cut short by a crash."""
    found = (text or "").strip("\0 \t\r\n")
    readable = all(char.isprintable() or char in "\n\t\r" for char in found) and "\ufffd" not in found
    return bool(found) and readable and not SHAPES[name].match(text or "")
