"""Whoever follows the manual arrives: its links, files, sections and commands are there, and its picture is up to date."""

from __future__ import annotations

import ast
import importlib.util
import re
import shlex
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path

import click
import pytest

from osvc_ha.cli.tree import group
from osvc_ha.planner.types import Verb

TREE = Path(__file__).parents[3]
PAGES = [
    TREE / "README.md",
    TREE / "CHANGELOG.md",
    TREE / "service_templates/README.md",
    TREE / "tests/pitfalls.md",
    *sorted((TREE / "docs").rglob("*.md")),
]
SOURCES = [
    path
    for folder in ("osvc_ha", "hooks", "service_templates")
    for path in sorted((TREE / folder).rglob("*"))
    if path.is_file() and path.suffix in ("", ".py", ".conf")
]
each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(TREE)))


def headings(page: Path) -> set[str]:
    """The titles of its sections, without those that are comments in an example."""
    return set(re.findall(r"^#+ (.+)$", re.sub(r"^```.*?^```", "", page.read_text(encoding="utf-8"), flags=re.M | re.S), re.M))


def anchor(heading: str) -> str:
    """What GitHub makes of a title."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


@each_page
def test_every_link_leads_somewhere(page: Path) -> None:
    """To a file that is there, and to a section of it."""
    lost = []
    for link in re.findall(r"\]\(([^)\s]+)\)|src=\"([^\"]+)\"", page.read_text(encoding="utf-8")):
        name, _, section = "".join(link).partition("#")
        if ":" in name:
            continue
        target = page.parent / name if name else page
        if not target.exists() or (section and section not in map(anchor, headings(target))):
            lost.append("".join(link))
    assert lost == []


@each_page
def test_every_file_of_ours_that_a_page_names_is_there(page: Path) -> None:
    """A module that has moved takes its pointers along."""
    named = re.findall(r"(?<![\w/.-])((?:osvc_ha|tests|hooks|service_templates|docs)/[\w./-]*\w)", page.read_text(encoding="utf-8"))
    assert [name for name in named if not (TREE / name).exists()] == []


def test_every_page_that_a_message_names_is_there() -> None:
    """With its section, where one is named."""
    lost = []
    for source in SOURCES:
        words = re.sub(r'"\s+f?"', "", source.read_text(encoding="utf-8"))
        for name, section in re.findall(r"(docs/[\w/-]+\.md)(?:, (?:\\?\"|`)([^\"`\\]+))?", words):
            if not (TREE / name).exists() or (section and section not in headings(TREE / name)):
                lost.append((str(source.relative_to(TREE)), name, section))
    assert lost == []


def commands(page: Path) -> Iterator[str]:
    """Each `osvc-ha …` to type: in a line of its own, behind a prompt, or between words."""
    text = page.read_text(encoding="utf-8").replace("\\\n", " ")
    text = re.sub(r"^```.*?^```", lambda block: block[0].replace("\n", "\n    "), text, flags=re.M | re.S)
    yield from re.findall(r"^ {4,}(?:\w*[$#] )?((?:/[\w/-]+/)?osvc-ha [a-z][^\n]*)$", text, re.M)
    yield from re.findall(r"`(osvc-ha [a-z][^`]*)`", text)


def unknown(line: str) -> str:
    """What of a command line the program does not know; "" when it knows all of it."""
    words = shlex.split(re.split(r"\s+#|\s[|>&;]|  ", line.replace("'", ""))[0])[1:]
    command: click.Command = group
    context = click.Context(group)
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        name = words.pop(0)
        found = command.get_command(context, name)
        if found is None:
            return name
        command = found
    if command.context_settings.get("allow_interspersed_args") is False:
        # The other words are those of a container's command.
        words = list(takewhile(lambda word: word.startswith("-"), words))
    known = {option for each in command.params for option in (*each.opts, *each.secondary_opts)} | {"--help", "-h"}
    return " ".join(word for word in words if word.startswith("-") and word.partition("=")[0] not in known)


@each_page
def test_every_command_of_ours_exists(page: Path) -> None:
    """With each option that the page gives it."""
    assert {line: unknown(line) for line in commands(page) if unknown(line)} == {}


def advised(source: Path) -> Iterator[str]:
    """Each `osvc-ha …` in the texts of a module, with X for what is filled in. A docstring may name a command without its arguments."""
    tree = ast.parse(source.read_text(encoding="utf-8"))
    docstrings = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in set(ast.walk(tree)) - docstrings:
        parts = node.values if isinstance(node, ast.JoinedStr) else [node] if isinstance(node, ast.Constant) else []
        text = "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in parts)
        yield from re.findall(r"`(osvc-ha [a-z][^`]*)`", text)


def test_every_command_that_a_message_advises_exists_and_names_its_service() -> None:
    """`resource` needs --path outside of an agent, and `restart` does nothing without a service and --yes."""
    lines = {line for source in SOURCES if source.suffix == ".py" for line in advised(source)}
    assert "osvc-ha restart X --yes" in lines
    assert {line: unknown(line) for line in lines if unknown(line)} == {}
    assert [line for line in lines if re.match(r"osvc-ha (resource(?!.*--path)|restart(?! X --yes))", line)] == []


def names(command: click.Command, name: str = "") -> Iterator[str]:
    """Each command that does something, as it is typed."""
    if not isinstance(command, click.Group):
        yield from () if command.hidden else (name,)
        return
    context = click.Context(command)
    for word in command.list_commands(context):
        yield from names(command.get_command(context, word), f"{name} {word}".strip())


def test_every_command_and_verb_is_on_its_page() -> None:
    """docs/cli.md leaves none out."""
    text = (TREE / "docs" / "cli.md").read_text(encoding="utf-8")
    rows = [line.partition(" | ")[0] for line in text.splitlines() if line.startswith("| `")]

    def told(name: str) -> bool:
        first, *_, last = *name.split(), name.split()[-1]
        return any(row.startswith(f"| `{first}") and re.search(rf"[` ]{last}\b", row) for row in rows)

    assert [name for name in names(group) if not told(name)] == []
    assert [verb.value for verb in Verb if f"`{verb.value}`" not in text] == []


def test_the_picture_is_drawn_from_its_text() -> None:
    """After a change of the text, `python tests/unit/docs/architecture.py` draws it anew."""
    spec = importlib.util.spec_from_file_location("architecture", Path(__file__).with_name("architecture.py"))
    drawing = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(drawing)
    assert drawing.PICTURE.read_text(encoding="utf-8") == drawing.draw()


@pytest.mark.parametrize("page", [page for page in PAGES if "tests" not in page.relative_to(TREE).parts], ids=lambda page: page.name)
def test_a_page_has_the_words_of_the_field(page: Path) -> None:
    """Listener, probe, test level, fix and remedy. Names in code are left out."""
    prose = re.sub(r"`[^`\n]*`", "", page.read_text(encoding="utf-8"))
    assert re.findall(r"(?i)\b(?:doors?|knock\w*|rungs?|mend\w*|way out)\b", prose) == []


def test_each_guarantee_names_a_bench_or_a_test_that_exists() -> None:
    """In the last column of its row."""
    rows = re.findall(r"^\| (?!fault)(?:[^|\n]+\|){3}([^|\n]+)\|$", (TREE / "docs/guarantees.md").read_text(encoding="utf-8"), re.M)
    proofs = [[f"tests/bench/{name}.py" for name in re.findall(r"`(\w+)`", row)] or [row.strip()] for row in rows]
    assert len(proofs) > 12 and [name for names in proofs for name in names if not (TREE / name).is_file()] == []


def count_words_by_hand(page: Path) -> int:
    """Without what `make generated` writes, fenced code, and comments, which no reader sees. A table's bar or rule is no word."""
    text = page.read_text(encoding="utf-8")
    text = re.sub(r"^```.*?^```|<!-- Generated .*?<!-- End .*?-->|<!--.*?-->", "", text, flags=re.M | re.S)
    for head in re.findall(r'^[A-Z_]+ = "(\| .*?)\\n', (TREE / "service_templates/generate.py").read_text(encoding="utf-8"), re.M):
        text = re.sub(rf"^{re.escape(head)}\n(?:\|.*\n)+", "", text, flags=re.M)
    return sum(bool(re.search(r"\w", word)) for word in text.replace("|", " ").split())


def test_the_manual_has_under_40000_words_by_hand() -> None:
    """Whoever adds a passage looks for one that repeats another. The bench's page and those of the templates are generated."""
    pages = {TREE / "README.md", *(TREE / "docs").rglob("*.md")} - {TREE / "docs/bench.md", *(TREE / "docs/templates").iterdir()}
    assert sum(map(count_words_by_hand, pages)) < 40_000
