"""Templates that are another one with a few changes: redis.conf and mongodb.conf, which ask for a login, and folder-snapshots.conf."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Dict, Tuple

WRITE = "/usr/share/osvc-ha/bin/osvc-ha password {namespace}/{kind}/{name} --write --open {env.allow_no_password}"
# Before the member at each start, and after it when the service is unprovisioned. No resource that an agent provisions: agent 3 would then
# start every instance, stop it and start it again. It has no status of its own.
LOGIN = f"""\
# The login of the service: made before the first start, kept by the agent, in files of mode 0600 on each node.
[app#0login]
type = forking
start = {WRITE}
stop = false
check = /bin/sh -c 'exit 3'
retcodes = 3:n/a
post_unprovision = /usr/share/osvc-ha/bin/osvc-ha password {{namespace}}/{{kind}}/{{name}} --forget

"""
ALOUD = "allow_no_password"
OWN = "/etc/osvc_ha/secrets/{namespace}.{name}"


@dataclass(frozen=True)
class Derived:
    """A template by its source. head: its first line. without: what has to be empty for no password. values: those that differ."""

    source: str
    head: str
    without: Tuple[str, ...]
    values: Dict[str, str]


DERIVED = {
    "redis": Derived(
        "redis-sentinel",
        "Redis with Sentinel on every node of the cluster, with a password, behind port 6379 of every node (l4-ingress.conf).",
        ("password_file", "sentinel_password_file", "osvc.l4.auth"),
        {
            "account": "redis",
            "port": "16379",
            "password_file": f"{OWN}/password",
            "sentinel_password_file": f"{OWN}/sentinel",
            "osvc.l4.port": "6379",
            "osvc.l4.auth": "/etc/osvc_ha/credentials/{namespace}.{name}",
            "osvc.l4.check_cert": "/etc/osvc_ha/credentials/{namespace}.{name}.pem",
        },
    ),
    "mongodb": Derived(
        "mongodb-replicaset",
        "A MongoDB replica set with a login, whose members are the nodes of the cluster, at port 27017 of each.",
        ("keyfile", "server_username", "password_file", "container_mounts"),
        {
            "container_mounts": "{env.keyfile}:{env.keyfile}:ro",
            "account": "mongodb",
            "keyfile": f"{OWN}/keyfile",
            "server_username": "admin",
            "password_file": f"{OWN}/password",
        },
    ),
}


def source(name: str, original: str) -> str:
    """The source of such a template. original: that of the one it is made from."""
    about = DERIVED[name]
    text = f"# {about.head}\n#\n" + original.split("#\n", 1)[1].replace(f"{about.source}.", f"{name}.")
    text = text.replace("\n[app#1member]", f"\n{LOGIN}[app#1member]", 1)
    # Containers start before any app, and their first configuration wants the login.
    text = text.replace("\nblocking_pre_provision = ", f"\nblocking_pre_provision = {WRITE} && ")
    before, env, values = text.partition("\n[env]\n")
    for key, value in about.values.items():
        values = _with(values, key, value)
    without = f"Then {_listed(about.without)} have to be empty, too."
    return f"{before}{env}# true: no password. {without}\n{ALOUD} = false\n{values}"


def _with(values: str, key: str, value: str) -> str:
    """[env] with another default for a value; a label that is not there comes last."""
    changed, count = re.subn(rf"^{re.escape(key)} =.*$", lambda _: f"{key} = {value}", values, flags=re.MULTILINE)
    if not count and not key.startswith("osvc."):
        raise SystemExit(f"there is no {key} in [env] any more; fix the table in {__file__}")
    return changed if count else f"{values}{key} = {value}\n"


def _listed(words: Tuple[str, ...]) -> str:
    return f"{', '.join(words[:-1])} and {words[-1]}"


# folder-snapshots.conf is folder-copies.conf with these changes.
BY_SNAPSHOTS = {
    "folder-copies": "folder-snapshots",
    "copies each change to the others within seconds": "sends a snapshot to the others every two seconds",
    "rsync and ssh": "btrfs, rsync and ssh",
    "-method": "method=snapshots -rescan -rsync",
    "max_age rescan allow_start_alone final_timeout rsync": "max_age allow_start_alone final_timeout",
    "@folder directory": "@folder method directory",
}


def by_snapshots(copies: str) -> str:
    """The source of folder-snapshots.conf."""
    for old, new in BY_SNAPSHOTS.items():
        if old not in copies:
            raise SystemExit(f"folder-copies.conf has no `{old}` any more; fix the table in {__file__}")
        copies = copies.replace(old, new)
    return copies
