"""The commands of ``om`` on 2.1 and on 3, also for the fixes that the doctor suggests. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence

# A file's path is not secret, and neither is an empty value.
NAMED = r"(?i)\b([\w.]*(?:pass|pwd|secret|token|credential|keyfile|_key)[\w.]*)"
SECRET = re.compile(NAMED + r"=(?![/\s:;,)]|$|<not shown>)(?:'[^']*'|\"[^\"]*\"|[^\s;,)]+)")

DAEMON_PIDS = ("/var/lib/opensvc/osvcd.pid", "/usr/share/opensvc/var/osvcd.pid")
# The name of a fact in a resource's status, by which the reason reaches the other nodes.
FAILED_START = "last start failed"
UNITS = {"2.1": "opensvc-agent", "3": "opensvc-server"}
# The object in which agent 3 stores the cluster's certificate.
CERTIFICATE = "system/sec/cert"
# What follows `om` in a command.
Words = tuple[str, ...]
WORDS: Mapping[str, Mapping[str, Words]] = {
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
        # Only an agent that has flagged an instance as stopped knows this one.
        "unstop_instance": ("instance", "unstop"),
        "provision_leader": ("instance", "provision", "--leader"),
        "provision_standby": ("instance", "provision"),
        "schedules": ("schedule", "list", "-o", "json"),
        "restart": ("daemon", "restart"),
    },
}


def list_words(version: str, what: str, *values: str, path: str = "") -> Words:
    """Return the words of a command: ``list_words("3", "cluster_set", "cluster.quorum=true")``. path: the service that it is for."""
    words = [path.removeprefix("root/")] if path else []
    words += WORDS.get(version, WORDS["3"])[what]
    for value in values:
        if what.endswith("_set"):
            words.append("--kw" if version == "2.1" else "--set")
        words.append(value)
    return tuple(words)


def list_creation_words(path: str, file: str, env: Mapping[str, str], keywords: Mapping[str, str]) -> Words:
    """Return the words that create a service from a config file, with other values for its [env] and its keywords."""
    words = [path, "create", "--config", file]
    for key, value in env.items():
        words += ["--env", f"{key}={value}"]
    for key, value in keywords.items():
        words += ["--kw", f"{key}={value}"]
    return tuple(words)


def list_provision_words(path: str) -> Words:
    """Return the words that provision and start a service on all its nodes."""
    return (path, "provision")


def list_certificate_renewal(names: Sequence[str]) -> tuple[Words, Words]:
    """Return the commands that make agent 3's certificate anew, for these names."""
    return (CERTIFICATE, "config", "update", "--set", f"alt_names={' '.join(names)}"), (CERTIFICATE, "certificate", "create")


def spell_words(words: Sequence[str]) -> str:
    """Return a command as a person would type it."""
    return shlex.join(["om", *words])


def spelled(version: str, what: str, *values: str, path: str = "") -> str:
    """Return a command to advise a person. It takes what ``list_words`` takes."""
    return spell_words(list_words(version, what, *values, path=path))


def without_secrets(text: str) -> str:
    """Return a message without secret values. Somebody may have written a password where a file name belongs."""
    return SECRET.sub(r"\1=<not shown>", text)
