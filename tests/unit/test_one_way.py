"""Each job has one way, checked on the source itself. The labs may have their own."""

from __future__ import annotations

import ast
import importlib
import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import get_type_hints

import msgspec.inspect
import pytest

import osvc_ha

PACKAGE = Path(osvc_ha.__file__).parent


@cache
def list_nodes_by_file() -> dict[str, list[ast.AST]]:
    """Map each source's path below the package to all nodes of its syntax tree."""
    files = {str(file.relative_to(PACKAGE)): file for file in sorted(PACKAGE.rglob("*.py"))}
    return {
        name: list(ast.walk(ast.parse(file.read_text(encoding="utf-8")))) for name, file in files.items() if not name.startswith("lab/")
    }


def find_files(matches: Callable[[ast.AST], bool]) -> set[str]:
    """Return the sources that have such a node."""
    return {name for name, nodes in list_nodes_by_file().items() if any(map(matches, nodes))}


def is_om_line(node: ast.AST) -> bool:
    """Is this a list of words that begins with `om`, or a line of `om` that is handed to something that runs it?"""
    if isinstance(node, (ast.List, ast.Tuple)):
        return bool(node.elts) and isinstance(node.elts[0], ast.Constant) and node.elts[0].value == "om"
    if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in ("run", "attempt", "split", "Change", "Order"):
        return any(ast.unparse(given).startswith(("'om'", "'om ", "f'om ", 'f"om ', "spelled(")) for given in node.args)
    return False


def imports_any(*names: str) -> Callable[[ast.AST], bool]:
    """Return a test for the import of one of these names from a module."""
    return lambda node: isinstance(node, ast.ImportFrom) and any(alias.name in names for alias in node.names)


def test_no_module_has_a_command_line_of_om() -> None:
    """agents/om_calls.py runs it, from its words. The others only show one, or compare a process's name."""
    assert find_files(is_om_line) == {"cluster/agent_words.py", "admin/doctor/checks/machine.py"}


def test_only_agents_chooses_the_words_that_om_runs() -> None:
    """The others call a function that says what it does. `doctor --fix` and `recover` hand over the commands that they have shown."""
    users = find_files(imports_any("WORDS", "attempt_om", "run_om", "attempt_om_on", "run_om_on", "attempt_om_here"))
    assert {name for name in users if not name.startswith("agents/")} == {"admin/doctor/fixing.py", "cli/recover.py"}


@pytest.mark.parametrize(
    "line", ['["om", path, "purge"]', 'target.run("om", path)', 'Change(f"om {path} start")', 'shlex.split(spelled("3", "restart"))']
)
def test_a_command_line_of_om_is_noticed(line: str) -> None:
    """In each form that somebody would write."""
    assert any(map(is_om_line, ast.walk(ast.parse(line))))


ENGINE = re.compile(r"(?i)(?:.*[._])?(?:docker|podman|engine)(?:\.name|-compose)?")
ENGINE_VERBS = """
    build compose container cp create events exec image images import info inspect kill load logs manifest network ps pull restart rm rmi
    run save start stop system tag update version volume wait
"""
ENGINE_IN_SCRIPT = re.compile(rf"\b(?:docker|podman) (?:{'|'.join(ENGINE_VERBS.split())})\b")


def is_engine_line(node: ast.AST) -> bool:
    """Is this a list that begins with an engine, words in which a verb follows one, or a shell's script that calls one?"""
    if not isinstance(node, (ast.List, ast.Tuple, ast.Call)):
        return False
    if isinstance(node, ast.Call) and not ast.unparse(node.func).endswith(("run", "attempt", "finish", "command")):
        return False
    parts = node.args if isinstance(node, ast.Call) else node.elts
    texts = [part.value if isinstance(part, ast.Constant) else None for part in parts]
    if "-c" in texts or "-ec" in texts:
        return any(ENGINE_IN_SCRIPT.search(ast.unparse(part)) for part in parts)
    if isinstance(node, ast.List) and len(parts) > 1 and ENGINE.fullmatch(ast.unparse(parts[0]).strip("'*")):
        return True
    verbs = ENGINE_VERBS.split()
    return any(text in verbs and ENGINE.fullmatch(ast.unparse(before).strip("'*")) for before, text in zip(parts, texts[1:]))


def imports_dockers_sdk(node: ast.AST) -> bool:
    """Is this an import from the package `docker`?"""
    if isinstance(node, ast.Import):
        return any(alias.name.partition(".")[0] == "docker" for alias in node.names)
    return isinstance(node, ast.ImportFrom) and not node.level and (node.module or "").partition(".")[0] == "docker"


def test_only_its_client_calls_the_container_engine() -> None:
    """A message may still advise a command of `docker`."""
    assert {name for name in find_files(is_engine_line) if not name.startswith("machine/engine/")} == set()
    assert find_files(imports_dockers_sdk) == {"machine/engine/sdk.py"}


def test_no_check_no_start_and_no_node_process_loads_dockers_sdk() -> None:
    """Its import would slow down each failover, and stay in the memory of each node."""
    users = find_files(imports_any("Docker", "open_engine_for_command"))
    of_commands = {"agents/engines.py", "admin/operations/images.py", "machine/engine/blocking.py"}
    assert {name for name in users if not name.startswith("project/")} == of_commands


@pytest.mark.parametrize(
    "line",
    [
        '["docker", "ps"]',
        "[DOCKER, verb, *names]",
        '(config.engine, "run", "--rm")',
        '[*engine, "stop", name]',
        'store.attempt(DOCKER, "rmi", name)',
        '["sh", "-c", f"docker images {name} | wc -l"]',
    ],
)
def test_a_command_line_of_an_engine_is_noticed(line: str) -> None:
    """In each form that somebody has written."""
    assert any(map(is_engine_line, ast.walk(ast.parse(line))))


def parses_stored_json(node: ast.AST) -> bool:
    """Is this ``json.loads`` of what a file or a sec object has?"""
    if not (isinstance(node, ast.Call) and ast.unparse(node.func) == "json.loads"):
        return False
    readers = ("read", "read_plain", "read_text", "read_bytes")
    return any(isinstance(inner, ast.Attribute) and inner.attr in readers for inner in ast.walk(node.args[0]))


def test_only_a_format_loads_a_record() -> None:
    """planner/records.py checks its number and its types. What these files parse has no shape of ours, or ends with a boot."""
    of_others = {"agents/sources/engine_rules.py", "machine/extras.py", "systems/patroni/client/given.py"}
    copies_of_configs = {"agents/last_keywords.py", "agents/config_memory.py", "cli/import_folder.py"}
    below_run = {"systems/haproxy/client/loading.py", "systems/folder/client/sender.py", "systems/folder/client/shared_sender.py"}
    below_run.add("systems/network/client/udp_proxy.py")
    assert find_files(parses_stored_json) - of_others - copies_of_configs - below_run == set()


# File -> why a shell is needed there.
SHELL_SCRIPTS = {
    "project/apply/deploying.py": "asks whether a project's image has a shell",
    "systems/patroni/adoption.py": "runs in the store's old container",
    "systems/patroni/client/disk.py": "runs in the store's image",
    "systems/patroni/client/images.py": "runs in the store's image",
    "systems/patroni/client/reloading.py": "runs in the store's image",
    "systems/patroni/client/single_user.py": "runs in the store's image",
    "plugins/backups/series.py": "runs the user's backup_command",
    "admin/doctor/fixing.py": "runs the very line that it has shown",
    "cli/recover.py": "runs the very line that it has shown",
    "admin/install/places.py": "reads the defaults of agent 2.1, which are a script",
    "agents/om_calls.py": "starts the daemon with none of our pipes",
    "machine/daemon.py": "restarts a process that was killed, in a fraction of Python's memory",
    "project/apply/one_off.py": "removes a container when our process is killed",
    "machine/freezer.py": "ends a pause when our process is killed, and is ready at once",
    "machine/confinement.py": "mounts before rsync starts, also for a folder's copies to a node of another release",
    "machine/engine/client.py": "joins two streams, also for an image's copy to a node of another release",
    "admin/operations/dependencies.py": "asks during a failover, also a node of another release",
    "systems/drbd/client/split_brain.py": "asks by the remote shell of DRBD's handlers, which carries no input",
    "systems/patroni/client/importing.py": "opens two folders as root, for a program of another account",
}


def list_texts(node: ast.AST) -> list[object]:
    """Return the constants among the words of a list, a tuple or a call; None for each other word."""
    parts = node.args if isinstance(node, ast.Call) else node.elts if isinstance(node, (ast.List, ast.Tuple)) else []
    return [part.value if isinstance(part, ast.Constant) else None for part in parts]


def is_shell_line(node: ast.AST) -> bool:
    """Are these words that give a shell a script?"""
    texts = list_texts(node)
    return bool({"sh", "bash", "/bin/sh", "/bin/bash"} & set(texts)) and any(re.fullmatch("-[a-z]*c", str(text)) for text in texts)


def is_ssh_line(node: ast.AST) -> bool:
    """Are these words that begin with ssh, or is this a line of ssh with options?"""
    if isinstance(node, ast.Constant):
        return str(node.value).startswith("ssh -o")
    return isinstance(node, (ast.List, ast.Tuple)) and list_texts(node)[:1] == ["ssh"] and not all(list_texts(node))


def test_a_shell_runs_only_where_the_list_says_why() -> None:
    """Everything else is Python, also on another node."""
    assert find_files(is_shell_line) == SHELL_SCRIPTS.keys()


def test_only_one_module_builds_a_line_of_ssh() -> None:
    """The doctor only shows one. DRBD's is the default of --remote, which existing .res files name too."""
    assert find_files(is_ssh_line) == {"machine/ssh.py", "admin/doctor/checks/boot.py", "systems/drbd/client/programs.py"}


def test_only_streams_take_a_line_of_ssh_in_place_of_a_request() -> None:
    """A question is ``Peer.ask``."""

    def takes_line(node: ast.AST) -> bool:
        names = ("ssh_to", "spell_command", "spell_own_command", "spell_via", "spell_remote_shell", "spell_sftp_command")
        return isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in names

    mechanism = {"machine/ssh.py", "machine/peers.py"}
    data = {"admin/operations/file_copies.py", "project/backup/restic.py", "systems/folder/client/snapshots/stream.py"}
    terminals = {"cli/executing.py", "cli/run.py", "cli/projects.py", "cli/remote.py", "plugins/terminal/targets.py"}
    any_release = {"systems/folder/client/link.py", "admin/operations/dependencies.py", "machine/engine/client.py", "admin/doctor/node.py"}
    assert find_files(takes_line) == {*mechanism, *data, *terminals, *any_release, "cli/recover.py"}


def test_no_module_takes_an_error_out_of_a_programs_text() -> None:
    """An answer has the error with its class."""
    assert find_files(lambda node: list_texts(node) == ["osvc-ha: "]) == set()


def test_each_answerable_function_has_types_that_travel() -> None:
    """On this node it is called directly, so a type that JSON cannot carry would fail only on another one."""
    count = 0
    for file, nodes in list_nodes_by_file().items():
        for node in nodes:
            if isinstance(node, ast.FunctionDef) and "answerable" in map(ast.unparse, node.decorator_list):
                count += 1
                module = importlib.import_module("osvc_ha." + file.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
                function = getattr(module, node.name)
                _, *types = get_type_hints(function).values()
                foreign = re.findall(r"CustomType\(cls=<class '([\w.]+)'", repr(msgspec.inspect.multi_type_info(types)))
                assert set(foreign) <= {"pathlib.Path"}, (file, node.name)
    assert count > 30
