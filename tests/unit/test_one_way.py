"""Each job has one way, checked on the source itself. The labs may have their own."""

from __future__ import annotations

import ast
import re
from collections.abc import Callable
from functools import cache
from pathlib import Path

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
    assert {name for name in users if not name.startswith("project/")} == {"agents/engines.py", "admin/operations/images.py"}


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
    copies_of_configs = {"agents/last_keywords.py", "agents/config_memory.py", "cli/importing.py"}
    below_run = {"systems/haproxy/client/loading.py", "systems/folder/client/sender.py", "systems/folder/client/snapshots/process.py"}
    assert find_files(parses_stored_json) - of_others - copies_of_configs - below_run == set()
