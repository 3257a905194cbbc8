"""Finds unused values in a service's [env]. They are often misspelt, and both agents accept them."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator

from osvc_ha.agents.siblings import list_resources
from osvc_ha.cluster.backup_verdict import MAX_AGE
from osvc_ha.cluster.imported import MARKS
from osvc_ha.cluster.label_sources import FAMILY
from osvc_ha.cluster.stores import BY_SYSTEM
from osvc_ha.cluster.types import Cluster, Object

# Agent 2.1 stores the comments of a section under this name.
COMMENT = "comment"
# What osvc_ha reads there itself.
READ = (MAX_AGE, "metrics_dir", *MARKS)
REFERENCE = re.compile(r"\{(?:#)?env\.([^{}@]+)(?:@[^{}]*)?\}")


def find_unused_values(cluster: Cluster) -> tuple[str, ...]:
    """Return a sentence for each unused value, only in services with an osvc_ha resource: other services may have readers of their own."""
    ours = (service for _, service in sorted(cluster.objects.items()) if list_resources(service.config))
    return tuple(sentence for service in ours for sentence in _describe_unused_values(service))


def _describe_unused_values(owner: Object) -> Iterator[str]:
    names = {key.partition("@")[0]: value for key, value in owner.env.items()}
    used = {name for keys in owner.config.values() for value in keys.values() for name in REFERENCE.findall(value)}
    # Such as redis.maxmemory. The system itself reports one that its server does not know.
    stores = (BY_SYSTEM[system] for system in BY_SYSTEM.keys() & list_resources(owner.config).values())
    settings = [store.group.settings for store in stores if store.group.settings]
    for name, value in names.items():
        if name not in used and name not in (COMMENT, *READ) and not name.lower().startswith((FAMILY, *settings)):
            # The correct name usually exists too, because the template has it.
            near = difflib.get_close_matches(name, sorted(used), 1)
            hint = f"; did you mean {near[0]}?" if near else ""
            yield f"{owner.path}: {name}={_show_value(name, value)} in its [env] is not used{hint}"


def _show_value(name: str, value: str) -> str:
    """Return the value, shortened; never a secret."""
    secret = any(word in name.lower() for word in ("pass", "pwd", "secret", "token", "key", "credential", "auth", "private"))
    return "…" if secret or len(value) > 40 or ("://" in value and "@" in value) else value
