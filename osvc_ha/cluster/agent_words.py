"""The commands of ``om`` on 2.1 and on 3, also for the fixes that the doctor suggests. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from typing import Tuple

# A file's path is not secret, and neither is an empty value.
NAMED = r"(?i)\b([\w.]*(?:pass|pwd|secret|token|credential|keyfile|_key)[\w.]*)"
SECRET = re.compile(NAMED + r"=(?![/\s:;,)]|$|<not shown>)(?:'[^']*'|\"[^\"]*\"|[^\s;,)]+)")

DAEMON_PIDS = ("/var/lib/opensvc/osvcd.pid", "/usr/share/opensvc/var/osvcd.pid")
# The name of a fact in a resource's status, by which the reason reaches the other nodes.
FAILED_START = "last start failed"
UNITS = {"2.1": "opensvc-agent", "3": "opensvc-server"}
WORDS: Mapping[str, Mapping[str, Tuple[str, ...]]] = {
    "2.1": {
        "status": ("daemon", "status", "--format", "json"),
        "cluster_config": ("cluster", "print", "config", "--format", "json"),
        "cluster_set": ("cluster", "set"),
        "cluster_unset": ("cluster", "unset"),
        "node_config": ("node", "print", "config", "--format", "json"),
        "node_get": ("node", "get", "--kw"),
        "node_eval": ("node", "eval", "--kw"),
        "node_set": ("node", "set"),
        "node_unset": ("node", "unset"),
        "thaw_node": ("node", "thaw", "--local"),
        "freeze_node": ("node", "freeze", "--local"),
        "service_set": ("set",),
        "add_key": ("add", "--key"),
        "edit": ("edit", "config"),
        "thaw": ("thaw",),
        "instance_status": ("print", "status", "--refresh"),
        "trust_ssh": ("node", "update", "ssh", "authorized", "keys", "--node", "*"),
        "stop_instance": ("stop", "--local"),
        "start_instance": ("start", "--local"),
        "thaw_instance": ("thaw", "--local"),
        "freeze_instance": ("freeze", "--local"),
        "provision_leader": ("provision", "--local", "--leader", "--disable-rollback"),
        "provision_standby": ("provision", "--local"),
        "schedules": ("print", "schedule", "--format", "json"),
        "restart": ("daemon", "restart"),
    },
    "3": {
        "status": ("cluster", "status", "-o", "json"),
        "cluster_config": ("cluster", "config", "show"),
        "cluster_set": ("cluster", "config", "update"),
        "cluster_unset": ("cluster", "config", "update"),
        "node_config": ("node", "config", "show"),
        "node_get": ("node", "config", "get", "--kw"),
        "node_eval": ("node", "config", "eval", "--kw"),
        "node_set": ("node", "config", "update"),
        "node_unset": ("node", "config", "update"),
        "thaw_node": ("node", "unfreeze"),
        "freeze_node": ("node", "freeze"),
        "service_set": ("config", "update"),
        "add_key": ("key", "add", "--name"),
        "edit": ("config", "edit"),
        "thaw": ("unfreeze",),
        "instance_status": ("instance", "status", "--refresh"),
        "trust_ssh": ("cluster", "ssh", "trust"),
        "stop_instance": ("instance", "stop"),
        "start_instance": ("instance", "start"),
        "thaw_instance": ("instance", "unfreeze"),
        "freeze_instance": ("instance", "freeze"),
        "provision_leader": ("instance", "provision", "--leader"),
        "provision_standby": ("instance", "provision"),
        "schedules": ("schedule", "list", "-o", "json"),
        "restart": ("daemon", "restart"),
    },
}


def spelled(version: str, what: str, *values: str, path: str = "") -> str:
    """Return a command for the operator to type: ``spelled("3", "cluster_set", "cluster.quorum=true")``.

    path: the service that it is for.
    """
    option = ("--kw" if version == "2.1" else "--set") if what.endswith("_set") else ""
    words = [word for value in values for word in ((option, value) if option else (value,))]
    return shlex.join(["om", *filter(None, (path.removeprefix("root/"),)), *WORDS.get(version, WORDS["3"])[what], *words])


def without_secrets(text: str) -> str:
    """Return a message without secret values. Somebody may have written a password where a file name belongs."""
    return SECRET.sub(r"\1=<not shown>", text)
