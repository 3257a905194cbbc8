"""The containers that do their work and end: once for each version, or by a schedule. Pure.

Both agents neither start nor stop a resource with the tag `noaction`. A scheduled job has it from the import, and another job gets it when
it has finished. So that fact is in the service's config: each node has it, and the config of a new version replaces it.
"""

from __future__ import annotations

from osvc_ha.cluster.containers import RESOURCE_PREFIX, find_retried_containers, is_on, name_container, read_options
from osvc_ha.cluster.imported import DIGEST
from osvc_ha.cluster.types import Object, settings_of

TAGS = "tags"
NO_ACTION = "noaction"
RESTING = f"{NO_ACTION} nostatus"
# A label in Compose. In [env] the index of the container follows it.
SCHEDULE = "osvc.schedule"
TRIGGER = "blocking_pre_start"


def list_resting(service: Object) -> dict[str, str]:
    """Map resource to container name, for the jobs that a start leaves out."""
    own = (rid for rid, keys in service.config.items() if rid.startswith(RESOURCE_PREFIX) and NO_ACTION in keys.get(TAGS, "").split())
    return {rid: name_container(service, rid) for rid in own}


def read_schedules(service: Object) -> dict[str, str]:
    """Map each scheduled job's resource to its schedule."""
    written = settings_of(service, f"{SCHEDULE}.")
    indexes = {rid: rid.removeprefix(RESOURCE_PREFIX).lower() for rid in list_resting(service)}
    return {rid: written[index] for rid, index in indexes.items() if index in written}


def list_finished(service: Object) -> list[str]:
    """Return the resources of the jobs that have finished in this version."""
    return sorted(list_resting(service).keys() - read_schedules(service).keys()) if DIGEST in service.env else []


def list_unfinished(service: Object) -> dict[str, str]:
    """Map resource to container name, for the jobs that no failover has to repeat once they have finished."""
    if DIGEST not in service.env or service.topology == "flex":
        return {}
    rids = sorted(rid for rid in service.config if rid.startswith(RESOURCE_PREFIX))
    retried, _ = find_retried_containers(service)
    never_restarted = {rid for rid, (_, limit) in retried.items() if limit == 0}
    found = {}
    for rid, following in zip(rids, (*rids[1:], None)):
        keys = service.config[rid]
        is_job = rid in never_restarted or is_awaited(service, rid)
        # In an earlier import the next container relies on this one's trigger, which the agent would leave out too.
        is_relied_on = TRIGGER in keys and following is not None and TRIGGER not in service.config[following]
        if is_job and not keys.get(TAGS) and not is_relied_on and not _shares_namespace(service, rid):
            found[rid] = name_container(service, rid)
    return found


def is_awaited(service: Object, rid: str) -> bool:
    """Does the service's start wait for a container's end?"""
    return not is_on(service, service.config[rid], "detach", True)


def _shares_namespace(service: Object, rid: str) -> bool:
    """What a job has done in another container's network ends with that container. And one that lends its volumes has to exist."""
    name = name_container(service, rid)
    if service.config[rid].get("netns", "").startswith(RESOURCE_PREFIX):
        return True
    for other, keys in service.config.items():
        lenders = (value.partition(":")[0] for value in read_options(service, other).get("--volumes-from", ()))
        if keys.get("netns") == rid or name in lenders:
            return True
    return False
