"""The rules that keep every part readable alone, checked on the source itself."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from functools import cache
from graphlib import TopologicalSorter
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
    + [file for file in (PACKAGE / "planner").rglob("*.py") if file.name != "registry.py"]
    + [*(PACKAGE / "cluster").rglob("*.py")]
    + [folder / f"{name}.py" for folder in SLICES for name in ("config", "state", "plan", "store") if (folder / f"{name}.py").exists()]
    + [file for folder in SLICES for name in ("state", "plan") for file in (folder / name).glob("*.py")]
    + [PACKAGE / "plugins/sentinel" / "authority.py", PACKAGE / "plugins/sentinel" / "protocol.py", PACKAGE / "machine" / "mounts.py"]
    + [PACKAGE / "admin/operations" / "creation.py", PACKAGE / "admin/operations" / "folders.py"]
    + [PACKAGE / "admin/operations" / "questions.py", PACKAGE / "plugins/sentinel" / "listeners.py"]
    + [PACKAGE / "plugins" / "questions.py", PACKAGE / "plugins" / "findings.py"]
    + [PACKAGE / "node/alerts" / f"{name}.py" for name in ("findings", "ledger", "messages")]
    + [*(PACKAGE / "project/translate").glob("*.py"), *(PACKAGE / "project/plan").glob("*.py")]
    + [file for file in (PACKAGE / "admin/audit").glob("*.py") if file.name != "gather.py"]
    + [
        PACKAGE / "admin/install" / "state.py",
        PACKAGE / "admin/install" / "plan.py",
        PACKAGE / "admin/install" / "settings.py",
        PACKAGE / "admin/doctor" / "facts.py",
        PACKAGE / "admin/doctor" / "parsing.py",
    ]
    + [PACKAGE / "admin/setup" / f"{name}.py" for name in ("survey", "software", "plan", "addresses", "newcomers")]
    + [*(PACKAGE / "admin/doctor" / "checks").glob("*.py")]
)

# A part with several jobs becomes a folder of the same name: the imports, and where to look, stay the same.
FIVE_PARTS = {"__init__", "config", "state", "plan", "client"}
# What a command or the node process finds in a system's folder.
OPTIONAL_PARTS = (
    "adoption backup certificates commands copies doctor drill groups names node operations ports questions recover saving store "
    "strangers timeline"
)
# From the bottom up. A module imports only from its own row and from those before it.
PACKAGES = {
    "planner": "It defines keywords, plans and errors, and finds the systems.",
    "cluster": "It is OpenSVC's state as a value.",
    "machine": "It touches this machine.",
    "agents": "Only it talks to OpenSVC.",
    "plugins": "It has what systems implement or share.",
    "systems": "Each folder is one driver.",
    "node": "It runs unattended.",
    "admin": "A person runs it on a service or a node.",
    "project": "It owns Compose projects.",
    "cli": "It parses and prints.",
    "lab": "It makes clusters on one machine, for the demo and for tests.",
}
# What keeps its path beside the packages -> its row. Systems import host.py, and agent 2.1 has links into site_opensvc.
BESIDE = {"__init__": "planner", "version": "planner", "host": "machine", "site_opensvc": "agents"}
# What a pure file may import beside its own kind: no clock, no chance, no file, no network.
PURE_MODULES = """
    __future__ ast base64 bisect collections collections.abc contextlib copy csv dataclasses enum fnmatch functools graphlib hashlib
    heapq html ipaddress itertools json math msgspec operator pathlib re shlex string struct textwrap types typing unicodedata
    urllib.parse xml.etree.ElementTree zlib
"""
DOORS_IN_BUILTINS = {"open", "input", "__import__", "exec", "eval", "compile", "breakpoint"}
# A path is a value; these ask the file system about it.
DOORS_IN_PATHS = """
    absolute chmod cwd exists expanduser glob home is_dir is_file is_mount is_socket is_symlink iterdir lstat mkdir open
    owner read_bytes read_text readlink resolve rglob rmdir samefile stat symlink_to touch unlink write_bytes write_text
"""
PRINTING = {"cli", "terminal", "drill", "lab", "cli.py"}
CATCHING = {"agents", "node"}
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
    allowed = {PACKAGE / "__init__.py": {"sys", "osvc_ha.version"}}
    # So are the records of the stores, which the registry finds among the sources.
    allowed[PACKAGE / "cluster" / "stores.py"] = {"osvc_ha.planner.registry"}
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
    assert {file.stem for file in folder.iterdir() if file.name != "__pycache__"} - set(OPTIONAL_PARTS.split()) == FIVE_PARTS


@pytest.mark.parametrize("folder", SLICES, ids=lambda folder: folder.name)
def test_a_system_knows_no_other(folder: Path) -> None:
    """Ordering and coupling between systems belong to the service template, never to code."""
    others = tuple(f"osvc_ha.systems.{other.name}." for other in SLICES if other != folder)
    assert [
        (file.name, module) for file in folder.rglob("*.py") for module in sorted(imported(file)) if f"{module}.".startswith(others)
    ] == []


def layer_of(module: str) -> int:
    """Its row in PACKAGES."""
    name, *_ = module.split(".")[1:] or ["__init__"]
    return list(PACKAGES).index(BESIDE.get(name, name))


def graph() -> dict[str, set[str]]:
    """Module -> the modules of ours that it imports. ``from . import sibling`` takes nothing from the folder's own __init__."""
    found = {}
    for path in SOURCES:
        package, own = path.relative_to(TREE).parent.parts, set()
        for node in run_time_nodes(parsed(path)):
            if isinstance(node, ast.Import):
                own.update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                base = ".".join((*(package[: len(package) - node.level + 1] if node.level else ()), *filter(None, (node.module,))))
                own.update(f"{base}.{alias.name}" if is_ours(f"{base}.{alias.name}") else base for alias in node.names)
        found[".".join((*package, path.stem)).removesuffix(".__init__")] = {name for name in own if name.startswith("osvc_ha.")}
    return found


def test_no_import_runs_upwards() -> None:
    """So a driver loads no command, a restart no drill, and nothing on a node a lab. `systems` itself is only the list of folders."""
    pairs = [(module, other) for module, others in graph().items() for other in others - {"osvc_ha.systems"}]
    assert [pair for pair in pairs if layer_of(pair[1]) > layer_of(pair[0])] == []


def test_each_package_has_its_row() -> None:
    """The design page says in one sentence what belongs in each package, and there is no other package."""
    found = {path.relative_to(PACKAGE).parts[0].removesuffix(".py") for path in SOURCES}
    assert found == {*PACKAGES, *BESIDE}
    page = (TREE / "docs/design.md").read_text(encoding="utf-8")
    assert [name for name, rule in PACKAGES.items() if f"| `osvc_ha/{name}/` | {rule} |" not in page] == []


def test_the_rest_knows_systems_only_by_their_records() -> None:
    """So a system's inside can change, and a new system brings its own threads and jobs. Labs may look inside."""
    pairs = [(module, other) for module, others in graph().items() for other in others if other.startswith("osvc_ha.systems.")]
    assert [pair for pair in pairs if pair[0].split(".")[1] not in ("systems", "lab")] == []


def test_no_import_runs_in_a_circle() -> None:
    """Imports inside functions count too. The sorter's error names the circle."""
    order = list(TopologicalSorter(graph()).static_order())
    assert order.index("osvc_ha.planner.errors") < order.index("osvc_ha.host")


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


def is_condition(node: ast.AST | None) -> bool:
    """Is this a truth value, by its form or by its name?"""
    if isinstance(node, ast.Call):
        return ast.unparse(node.func) in ("bool", "any", "all", "isinstance") or is_condition(node.func)
    if isinstance(node, ast.BoolOp):
        return any(map(is_condition, node.values))
    if isinstance(node, ast.UnaryOp):
        return isinstance(node.op, ast.Not)
    if isinstance(node, (ast.Name, ast.Attribute)):
        name = node.id if isinstance(node, ast.Name) else node.attr
        return name.lstrip("_").startswith(("is_", "has_"))
    return isinstance(node, ast.Compare)


def uses_condition_as_number(node: ast.AST) -> bool:
    """Is this such as ``text * (a == b)``, ``words[is_first:]`` or ``count += not error``?"""
    if isinstance(node, ast.BinOp) and isinstance(node.op, (ast.Mult, ast.Add, ast.Sub)):
        return is_condition(node.left) or is_condition(node.right)
    if isinstance(node, ast.AugAssign) and isinstance(node.op, (ast.Mult, ast.Add, ast.Sub)):
        return is_condition(node.value)
    if isinstance(node, ast.Slice):
        return is_condition(node.lower) or is_condition(node.upper)
    return isinstance(node, ast.Subscript) and is_condition(node.slice)


def packs_assignments(node: ast.AST) -> bool:
    """Is this such as ``a, b = x, y``? A swap needs that form, and so does a value with a star."""
    if not (isinstance(node, ast.Assign) and isinstance(node.value, ast.Tuple)):
        return False
    values = sorted(map(ast.unparse, node.value.elts))
    if any(value.startswith("*") for value in values):
        return False
    return any(isinstance(target, ast.Tuple) and sorted(map(ast.unparse, target.elts)) != values for target in node.targets)


@pytest.mark.parametrize(
    ("is_dense", "dense", "plain"),
    [
        (uses_condition_as_number, "'s' * (count != 1)", "'s' if count != 1 else ''"),
        (packs_assignments, "a, b = 1, 2", "a, b = b, a"),
    ],
    ids=["a condition is no number", "one assignment a line"],
)
def test_the_source_is_written_plainly(is_dense: Callable[[ast.AST], bool], dense: str, plain: str) -> None:
    """A reader sees each branch as a condition, and each assignment by itself."""
    assert any(map(is_dense, ast.walk(ast.parse(dense))))
    assert not any(map(is_dense, ast.walk(ast.parse(plain))))
    assert broken(SOURCES, lambda path: [ast.unparse(node) for node in ast.walk(parsed(path)) if is_dense(node)]) == {}


def test_every_test_states_what_a_user_would_notice() -> None:
    """A test that cannot be said in a sentence tests nothing in particular."""

    def silent(path: Path) -> list[str]:
        functions = [node for node in ast.walk(parsed(path)) if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))]
        return [node.name for node in functions if node.name.startswith("test_") and not ast.get_docstring(node)]

    assert broken(TESTS, silent) == {}


def test_site_drivers_share_their_namespace() -> None:
    """An __init__.py in site_opensvc would hide the drivers of every other distribution from agent 2.1."""
    assert list((PACKAGE / "site_opensvc").rglob("__init__.py")) == []


def test_there_is_something_to_judge() -> None:
    """The rules above look at the real tree, and see through its imports."""
    assert PACKAGE / "planner" / "reconcile.py" in PURE
    assert imported(PACKAGE / "planner" / "guard.py") >= {"osvc_ha.planner.errors", "osvc_ha.planner.types", "collections.abc"}
    assert "osvc_ha.host" not in imported(PACKAGE / "planner" / "reconcile.py")
    assert "subprocess" in imported(PACKAGE / "host.py")
    assert not is_pure("subprocess")
    assert not is_pure("osvc_ha.host")
    assert is_pure("osvc_ha.planner.types")
