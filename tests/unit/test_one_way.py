"""Each job has one way, checked on the source itself. The labs may have their own."""

from __future__ import annotations

import ast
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
