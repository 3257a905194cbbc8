"""Calls ``om``, the command of both agents, for what the sockets do not offer, such as the cluster's config.

A call costs 0.5 s of CPU on 2.1 and 0.04-0.3 s on 3, so frequent operations use the sockets.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any
lazy import configparser
lazy import shutil

from osvc_ha.agents import raw, rest
from osvc_ha.agents.config_files import CLUSTER, superseding
from osvc_ha.agents.om_calls import attempt_om
from osvc_ha.cluster.agent_words import DAEMON_PIDS, WORDS
from osvc_ha.cluster.reading import parse_json, strings
from osvc_ha.cluster.types import Sections
from osvc_ha.host import Host
from osvc_ha.machine import processes
from osvc_ha.planner.errors import ApplyError, ConfigError, ObserveError

NODE_FILES = ("/etc/opensvc/cluster.conf", "/etc/opensvc/node.conf")
READ_SECONDS = 15.0
# 3 waits up to 30 s for the config's lock (om3, --waitlock).
WRITE_SECONDS = 45.0
# The version is a tag or a commit (om3, util/version).
VERSION_3 = re.compile(r"om version \S")
# An om that was built without a version refuses the option, and is recognised by its help (om3, core/om/root.go).
NO_VERSION = "unknown flag: --version"
HELP_3 = "the opensvc cluster management command"
SECRET = re.compile(r"secret|password", re.IGNORECASE)


def holds_agent_2(root: Path) -> bool:
    """Is agent 2.1 installed in this directory?"""
    return (root / "opensvc" / "core").is_dir()


def find_om(host: Host, root: Path) -> Om | None:
    """Return this node's ``om``; None without an agent. root: the directory of agent 2.1 (OSVC_ROOT_PATH).

    ConfigError when it belongs to neither agent, ObserveError when it does not answer.
    """
    program = shutil.which("om")
    if program is None:
        return None
    if holds_agent_2(root) and Path(program).resolve() == (root / "bin" / "om").resolve():
        # Agent 2.1 needs half a second of CPU to refuse the question below.
        return Om("2.1", program, host)
    try:
        done = attempt_om(["--version"], host, READ_SECONDS, program=program)
        is_3 = bool(VERSION_3.match(done.out))
        if not is_3 and NO_VERSION in done.err:
            is_3 = HELP_3 in attempt_om(["--help"], host, READ_SECONDS, program=program).out
    except ApplyError as error:
        raise ObserveError(str(error)) from error
    if is_3:
        return Om("3", program, host)
    # Agent 2.1 does not know --version. Its om is a script in the agent's directory.
    if holds_agent_2(root):
        return Om("2.1", program, host)
    raise ConfigError(
        f"{program}: belongs neither to agent 3 (`om --version` answers {done.words!r}) nor to agent 2.1 (not found in {root}); check PATH"
    )


class Om:
    """One agent's ``om``. Reading raises ObserveError, writing ApplyError; both contain om's message."""

    def __init__(self, version: str, program: str, host: Host) -> None:
        self.version = version
        self._program = program
        self._host = host
        self._words = WORDS[version]

    def status(self, server: str = "") -> Mapping[str, Any]:
        """Return the cluster's status document, in this agent's format (cluster/v2.py, cluster/v3.py).

        server: a peer of 2.1 to ask instead.
        """
        return parse_json(self._ask("status", *(("--server", server) if server else ())), f"agent {self.version} status")

    def cluster_config(self) -> dict[str, dict[str, str]]:
        """Map section -> keyword -> value as written, without the cluster's secrets."""
        return self._read_config("cluster")

    def read_node_config(self) -> dict[str, dict[str, str]]:
        """Return this node's own config in the same form."""
        return self._read_config("node")

    def _read_config(self, owner: str) -> dict[str, dict[str, str]]:
        text = self._ask(f"{owner}_config")
        what = f"agent {self.version} {owner} config"
        found = sections_in(text, what) if self.version == "3" else _from_json(text, what)
        return {section: {key: value for key, value in keys.items() if not SECRET.search(key)} for section, keys in found.items()}

    def node_value(self, keyword: str, evaluated: bool = False) -> str:
        """Return a keyword of this node's config; "" if it is not set. evaluated: include defaults, in the agent's own notation."""
        # 2.1 prints None for a missing keyword, and exits with 0.
        value = self._ask("node_eval" if evaluated else "node_get", keyword).strip()
        return "" if value == "None" else value

    def evaluate_node_keyword(self, name: str, written: Mapping[str, str]) -> str:
        """Return the value of a keyword of [node] on this node; "" if it is not set. written: that section, as the configs have it.

        Only a scope or a reference needs the agent.
        """
        value = written.get(name, "")
        if "{" in value or any(key.startswith(f"{name}@") for key in written):
            return self.node_value(f"node.{name}", evaluated=True)
        return value

    def set_cluster(self, values: Mapping[str, str]) -> None:
        """Set keywords (``section.keyword``) of the cluster's config. The agent copies them to every node."""
        self._write("cluster_set", values)

    def remove_cluster_section(self, section: str, keywords: Sequence[str]) -> None:
        """Remove a section. On 2.1 its empty heading stays, because `delete --rid` would delete the whole config there."""
        if self.version == "3":
            self._do("cluster_unset", ["--delete", section])
        else:
            self._do("cluster_unset", [word for key in keywords for word in ("--kw", f"{section}.{key}")])

    def set_node(self, values: Mapping[str, str]) -> None:
        """Set keywords of this node's config."""
        self._write("node_set", values)

    def unset_node(self, keyword: str) -> None:
        """Unset a keyword of this node's config."""
        self._do("node_unset", ["--unset" if self.version == "3" else "--kw", keyword])

    def thaw(self, path: str) -> None:
        """Unfreeze this node's instance of a service, or with "" the node itself."""
        self._do("thaw_instance" if path else "thaw_node", [], path.removeprefix("root/"))

    def freeze_node(self) -> None:
        """Freeze this node alone."""
        self._do("freeze_node", [])

    def freeze_instances(self, paths: Sequence[str]) -> None:
        """Freeze this node's instances of these services."""
        self._do("freeze_instance", [], ",".join(path.removeprefix("root/") for path in paths))

    def stop_instance(self, path: str) -> None:
        """Stop this node's instance of a service."""
        self._do("stop_instance", [], path.removeprefix("root/"))

    def refresh_status(self, path: str) -> None:
        """Have the agent check this node's instance of a service."""
        self._do("instance_status", [], path.removeprefix("root/"))

    def _write(self, what: str, values: Mapping[str, str]) -> None:
        option = "--set" if self.version == "3" else "--kw"
        self._do(what, [word for key, value in values.items() for word in (option, f"{key}={value}")])

    def _ask(self, what: str, *more: str) -> str:
        words = [*self._words[what], *more]
        try:
            done = attempt_om(words, self._host, READ_SECONDS, program=self._program)
        except ApplyError as error:
            raise ObserveError(str(error)) from error
        if done.code:
            raise ObserveError(f"{self._program} {' '.join(words)}: {done.words}")
        return done.out

    def _do(self, what: str, more: Sequence[str], path: str = "") -> None:
        words = [*filter(None, (path,)), *self._words[what], *more]
        with superseding(CLUSTER) if what.startswith("cluster_") else nullcontext():
            done = attempt_om(words, self._host, WRITE_SECONDS, program=self._program)
        if done.code:
            raise ApplyError(f"{self._program} {' '.join(words)}: {done.words}")


def _from_json(text: str, what: str) -> dict[str, dict[str, str]]:
    # "metadata" describes the object and is not a section of its config.
    found = parse_json(text, what)
    return {str(name): strings(keys) for name, keys in found.items() if isinstance(keys, Mapping) and name != "metadata"}


def sections_in(text: str, what: str) -> dict[str, dict[str, str]]:
    """Return a config file of the agents. ObserveError names ``what`` it is."""
    # Treat DEFAULT as a normal section that the others do not inherit from.
    parser = configparser.RawConfigParser(default_section="", strict=False, delimiters=("=",), inline_comment_prefixes=None)
    parser.optionxform = str  # type: ignore[assignment,method-assign]
    try:
        parser.read_string(text)
    except configparser.Error as error:
        raise ObserveError(f"{what}: {' '.join(str(error).split())}") from error
    return {section: dict(parser.items(section)) for section in parser.sections()}


def read_node_files(host: Host) -> dict[str, dict[str, str]]:
    """Return the cluster's config with this node's keywords above its own. Unevaluated."""
    found: dict[str, dict[str, str]] = {}
    for file in NODE_FILES:
        for name, keys in sections_in(host.read(Path(file)) or "", file).items():
            found.setdefault(name, {}).update(keys)
    return found


def node_section(name: str, host: Host) -> dict[str, str]:
    """Return a section of this node's config, with the cluster's keywords where the node has none. Unevaluated."""
    return read_node_files(host).get(name, {})


# Reads the cluster with ``om``, for nodes where the agent's socket cannot be used.

SECONDS = 10.0

Configs = Callable[[Sequence[str]], Mapping[str, Sections]]


def reading(host: Host) -> tuple[str, Mapping[str, Any], Configs]:
    """Return (agent, status document, function that reads configs by path). ObserveError when ``om`` is missing or fails."""
    try:
        # Try 3 first: it answers in 0.04 s, while 2.1 needs 0.5 s to reject the command.
        status = _read_json(host, WORDS["3"]["status"])
        if "cluster" in status:
            return "3", status, partial(_configs, host, "3")
    except _Refused:
        # Agent 2.1 does not know the command.
        pass
    return "2.1", _read_json(host, WORDS["2.1"]["status"]), partial(_configs, host, "2.1")


def evaluated(host: Host, path: str, section: str, local: str) -> Mapping[str, Any]:
    """Return a section of an object's config, with references resolved for this node. ObserveError when it cannot be read."""
    try:
        found: Mapping[str, Mapping[str, Any]] = rest.sections(
            rest.keywords_in(_read_json(host, (path, "config", "eval", "-o", "json", "--impersonate", local)), "om config"), "evaluated"
        )
    except _Refused:
        # Agent 2.1 does not know the command.
        found = dict(raw.sections(_read_json(host, (path, "print", "config", "--format", "json", "--eval", "--impersonate", local))))
    return found.get(section, {})


def _configs(host: Host, agent: str, paths: Sequence[str]) -> Mapping[str, Sections]:
    """Read all configs with one command. Returns them by path."""
    selector = ",".join(paths)
    if agent == "3":
        items: dict[str, list[Mapping[str, Any]]] = {path: [] for path in paths}
        for item in rest.keywords_in(_read_json(host, (selector, "config", "get", "-o", "json")), "om config"):
            items.setdefault(str(item.get("object")), []).append(item)
        return {path: rest.sections(found) for path, found in items.items() if found}
    found = _read_json(host, (selector, "print", "config", "--format", "json"))
    # For one object the output is its sections, for several it is an object of them by path.
    by_path = {paths[0]: found} if len(paths) == 1 else found
    return {path: raw.sections(reported) for path, reported in by_path.items() if isinstance(reported, Mapping)}


class _Refused(ObserveError):
    """The command failed."""


def _read_json(host: Host, words: Sequence[str]) -> Mapping[str, Any]:
    """Return a command's output as JSON. ObserveError names the command if it is missing, hangs, fails, or prints something else."""
    what = f"om {' '.join(words)}"
    try:
        done = attempt_om(words, host, SECONDS)
    except ApplyError as error:
        raise ObserveError(f"{what}: {error}") from error
    if done.code != 0 or not done.out.strip():
        raise _Refused(f"{what}: {done.words}")
    found = parse_json(done.out, what)
    # Agent 2.1 prints some errors as its result, and ends with 0.
    if isinstance(found.get("error"), str):
        raise _Refused(f"{what}: {found['error']}")
    return found


def daemon_pid(host: Host) -> int:
    """Return the process of the agent's daemon; 0 when none runs."""
    noted = (processes.pid_in(Path(file), host) for file in DAEMON_PIDS)
    return max(processes.confirm(pid, lambda process: "daemon" in " ".join(process.argv), host) for pid in noted)
