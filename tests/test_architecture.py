"""The rules that keep every part readable alone, checked on the source itself."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

import osvc_ha

PACKAGE = Path(osvc_ha.__file__).parent
TREE = PACKAGE.parent
SLICES = sorted(file.parent for file in (PACKAGE / "systems").glob("*/__init__.py"))
SOURCES = sorted(PACKAGE.rglob("*.py"))
TESTS = sorted((TREE / "tests").rglob("test_*.py"))
PURE = sorted(
    [PACKAGE / "__init__.py", PACKAGE / "systems" / "__init__.py"]
    + [*(PACKAGE / "planner").rglob("*.py"), *(PACKAGE / "cluster").rglob("*.py")]
    + [folder / f"{name}.py" for folder in SLICES for name in ("config", "state", "plan") if (folder / f"{name}.py").exists()]
    + [file for folder in SLICES for name in ("state", "plan") for file in (folder / name).glob("*.py")]
    + [PACKAGE / "sentinel" / "authority.py", PACKAGE / "sentinel" / "protocol.py", PACKAGE / "machine" / "mounts.py"]
    + [PACKAGE / "follower" / "last_look.py", PACKAGE / "backups" / "verdict.py"]
    + [PACKAGE / "install" / "state.py", PACKAGE / "install" / "plan.py", PACKAGE / "doctor" / "facts.py", PACKAGE / "doctor" / "told.py"]
    + [*(PACKAGE / "doctor" / "checks").glob("*.py"), PACKAGE / "agents" / "words.py", PACKAGE / "agents" / "algebra.py"]
)

# A part with several jobs becomes a folder of the same name: the imports, and where to look, stay the same.
FIVE_PARTS = {"__init__", "config", "state", "plan", "client"}
# What a command finds in a system's folder, and no driver imports.
FOR_COMMANDS = {"conformance", "doctor", "strangers", "drill", "backup", "recover"}
# What a pure file may import beside its own kind: no clock, no chance, no file, no network.
PURE_MODULES = """
    __future__ ast base64 bisect collections collections.abc copy dataclasses enum fnmatch functools graphlib hashlib heapq
    ipaddress itertools json math operator pathlib re shlex string struct textwrap types typing unicodedata urllib.parse
    xml.etree.ElementTree zlib
"""
DOORS_IN_BUILTINS = {"open", "input", "__import__", "exec", "eval", "compile", "breakpoint"}
# A path is a value; these ask the file system about it.
DOORS_IN_PATHS = """
    absolute chmod cwd exists expanduser glob home is_dir is_file is_mount is_socket is_symlink iterdir lstat mkdir open
    owner read_bytes read_text readlink resolve rglob rmdir samefile stat symlink_to touch unlink write_bytes write_text
"""
PRINTING = {"cli", "drill"}
CATCHING = {"agents"}
# Commands, and the drills behind one of them: run by people, in a virtualenv with the libraries that setup.cfg names.
FOR_PEOPLE = {"cli", "drill", "drill.py", "blocking.py"}
PARTS_FOR_COMMANDS = tuple(f"osvc_ha.systems.{folder.name}.{part}" for folder in SLICES for part in FOR_COMMANDS)
FORBIDDEN_NAMES = {"utils", "util", "helpers", "helper", "manager", "data", "info"}


def name_of(path: Path) -> str:
    """A path as the tree shows it."""
    return str(path.relative_to(TREE))


def broken(paths: list[Path], rule: Callable[[Path], object]) -> dict[str, object]:
    """File -> what is wrong with it, of those where the rule finds something. One test for all: there are hundreds of files."""
    found = {name_of(path): rule(path) for path in paths}
    return {name: wrong for name, wrong in found.items() if wrong}


def outside(folders: set[str]) -> list[Path]:
    """The sources that are in none of these folders."""
    return [path for path in SOURCES if not folders & set(path.relative_to(TREE).parts)]


@cache
def parsed(path: Path) -> ast.Module:
    """The file's syntax tree."""
    return ast.parse(path.read_text(encoding="utf-8"), str(path))


def run_time_nodes(node: ast.AST, inside: bool = True) -> Iterator[ast.AST]:
    """Every node except what stands under ``if TYPE_CHECKING:``, which never runs, and (unless ``inside``) in functions."""
    yield node
    skipped: list[ast.stmt] = []
    if not inside and isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        return
    if isinstance(node, ast.If) and ast.unparse(node.test) in ("TYPE_CHECKING", "typing.TYPE_CHECKING"):
        skipped = node.body
    for child in ast.iter_child_nodes(node):
        if child not in skipped:
            yield from run_time_nodes(child, inside)


@cache
def imported(path: Path, inside: bool = True) -> frozenset[str]:
    """Absolute names of the modules a file imports when it runs, at its top or (unless not ``inside``) in a function."""
    package = [*path.relative_to(TREE).parent.parts]
    found: set[str] = set()
    for node in run_time_nodes(parsed(path), inside):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            above = package[: len(package) - node.level + 1] if node.level else []
            module = ".".join([*above, *([node.module] if node.module else [])])
            found.update(f"{module}.{alias.name}" if is_ours(f"{module}.{alias.name}") else module for alias in node.names)
    return frozenset(found)


@cache
def is_ours(module: str) -> bool:
    """Is this a file or a folder of the project, rather than a name inside one?"""
    place = TREE / module.replace(".", "/")
    return place.is_dir() or place.with_suffix(".py").is_file()


def is_pure(module: str) -> bool:
    """May a pure file import this?"""
    if module in PURE_MODULES.split():
        return True
    file = TREE / (module.replace(".", "/") + ".py")
    return file in PURE or file.with_suffix("") / "__init__.py" in PURE


def test_pure_files_import_no_way_out() -> None:
    """Planning can be tested, replayed and trusted because it cannot reach a clock, a file or a network."""
    # The version is a constant, which only a source tree has to look up.
    allowed = {PACKAGE / "__init__.py": {"osvc_ha.version"}}
    assert broken(PURE, lambda path: sorted(module for module in imported(path) - allowed.get(path, set()) if not is_pure(module))) == {}


def test_pure_files_open_nothing() -> None:
    """Not through a built-in function or a path either."""

    def doors(path: Path) -> set[str]:
        calls = [node.func for node in ast.walk(parsed(path)) if isinstance(node, ast.Call)]
        names = {call.id for call in calls if isinstance(call, ast.Name)}
        methods = {call.attr for call in calls if isinstance(call, ast.Attribute)}
        return (names & DOORS_IN_BUILTINS) | (methods & set(DOORS_IN_PATHS.split()))

    assert broken(PURE, doors) == {}


@pytest.mark.parametrize("folder", SLICES, ids=lambda folder: folder.name)
def test_every_system_has_the_same_five_parts(folder: Path) -> None:
    """Who has read one system finds everything in the next."""
    assert {file.stem for file in folder.iterdir() if file.name != "__pycache__"} - FOR_COMMANDS == FIVE_PARTS


@pytest.mark.parametrize("folder", SLICES, ids=lambda folder: folder.name)
def test_a_system_knows_no_other(folder: Path) -> None:
    """Ordering and coupling between systems belong to the service template, never to code."""
    others = tuple(f"osvc_ha.systems.{other.name}." for other in SLICES if other != folder)
    assert [
        (file.name, module) for file in folder.glob("*.py") for module in sorted(imported(file)) if f"{module}.".startswith(others)
    ] == []


def test_only_the_command_line_prints() -> None:
    """Inside an agent, a stray line on stdout ends up in somebody's JSON."""

    def prints(path: Path) -> list[int]:
        return [
            node.lineno
            for node in ast.walk(parsed(path))
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "print"
        ]

    assert broken(outside(PRINTING), prints) == {}


def test_only_the_agent_adapters_catch_everything() -> None:
    """An error nobody thought of is seen, not turned into a status; at the border to the agent it must be caught."""

    def caught(path: Path) -> list[int]:
        return [node.lineno for node in ast.walk(parsed(path)) if isinstance(node, ast.ExceptHandler) and is_broad(node)]

    assert broken(outside(CATCHING), caught) == {}


def is_broad(handler: ast.ExceptHandler) -> bool:
    """Catches everything and does not raise it again as it was."""
    if handler.type is None:
        names = {"BaseException"}
    else:
        names = {ast.unparse(node) for node in ast.walk(handler.type) if isinstance(node, ast.Name)}
    last = handler.body[-1]
    passes_on = isinstance(last, ast.Raise) and last.exc is None
    return bool(names & {"Exception", "BaseException"}) and not passes_on


def test_names_say_what_is_inside() -> None:
    """No file or folder is named after nothing in particular."""
    assert broken(SOURCES, lambda path: {part.removesuffix(".py") for part in path.relative_to(TREE).parts} & FORBIDDEN_NAMES) == {}


def test_every_test_states_what_a_user_would_notice() -> None:
    """A test that cannot be said in a sentence tests nothing in particular."""

    def silent(path: Path) -> list[str]:
        functions = [node for node in ast.walk(parsed(path)) if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))]
        return [node.name for node in functions if node.name.startswith("test_") and not ast.get_docstring(node)]

    assert broken(TESTS, silent) == {}


def test_site_drivers_share_their_namespace() -> None:
    """An __init__.py in site_opensvc would hide the drivers of every other distribution from agent 2.1."""
    assert list((PACKAGE / "site_opensvc").rglob("__init__.py")) == []


def test_only_a_command_imports_the_doctor() -> None:
    """So no driver pays for its import."""
    doctor = lambda path: [module for module in sorted(imported(path)) if module.startswith("osvc_ha.doctor")]  # noqa: E731
    assert broken(outside(FOR_PEOPLE | {"doctor", "doctor.py"}), doctor) == {}
    found = lambda path: [module for module in sorted(imported(path)) if module.startswith(PARTS_FOR_COMMANDS)]  # noqa: E731
    assert broken(outside(FOR_PEOPLE | {"doctor", "conformance"}), found) == {}


def test_there_is_something_to_judge() -> None:
    """The rules above look at the real tree, and see through its imports."""
    assert PACKAGE / "planner" / "reconcile.py" in PURE
    assert imported(PACKAGE / "planner" / "guard.py") >= {"osvc_ha.planner.errors", "osvc_ha.planner.types", "collections.abc"}
    assert "osvc_ha.host" not in imported(PACKAGE / "planner" / "reconcile.py")
    assert "subprocess" in imported(PACKAGE / "host.py")
    assert not is_pure("subprocess")
    assert not is_pure("osvc_ha.host")
    assert is_pure("osvc_ha.planner.types")
