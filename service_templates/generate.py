"""Write what is made from something else: the service templates, and the tables in docs/.

    make generated

``MADE`` is the list. Something new is a row: the file, and a function that makes its text from the text that it has now. A file may have
several. A test says which file is older than what it is made from.
"""

from __future__ import annotations

import importlib
import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path

import click
from derived import CHANGES, SOURCE, derive_source
from templates import HEAD, TREES, rows, template

from osvc_ha.cli.tree import group
from osvc_ha.cluster.checks import CHECKS
from osvc_ha.lab.conformance import CASES, find_subjects, name_of, text_of
from osvc_ha.lab.conformance.subject import Subject
from osvc_ha.planner.registry import SYSTEMS, load_system
from osvc_ha.planner.types import Keyword

ROOT = Path(__file__).resolve().parents[1]
SYSTEM_TEXTS = "| system | what it does |\n|---|---|\n"
SUBJECTS = "| SYSTEM | what is tried | what it needs | cases that make no sense for it |\n|---|---|---|---|\n"
CASE_TEXTS = "| case | what it checks |\n|---|---|\n"
PROGRAMS = "| check | program | oldest version | Debian's package |\n|---|---|---|---|\n"
KEYWORDS = "| keyword | takes | default | |\n|---|---|---|---|\n"
COMMANDS = "| command | what it does |\n|---|---|\n"
DECIDES = "| check | a server is used when | who decides |\n|---|---|---|\n"


def with_table(text: str, head: str, body: str) -> str:
    """A page with these rows below the head of a table, in place of those that are there."""
    before, found, rest = text.partition(head)
    if not found:
        raise SystemExit(f"there is no table that begins with {head.splitlines()[0]}; put its head where it should be")
    # A table without rows ends right after its head.
    _, gap, after = f"\n{rest}".partition("\n\n")
    return f"{before}{head}{body}\n{after}" if gap else f"{before}{head}{body}"


def markdown(text: str) -> str:
    """As it is, where Markdown would read < as a tag and * as emphasis."""
    return "".join(part if number % 2 else re.sub(r"([<*])", r"\\\1", part) for number, part in enumerate(re.split(r"(`[^`]*`)", text)))


def keywords(name: str, text: str) -> str:
    """The page of a system: its table of keywords. It is begun where there is none."""
    return with_table(text or f"# {name}\n\n## Keywords\n\n{KEYWORDS}", KEYWORDS, "".join(map(_row, load_system(name).keywords)))


def checks(text: str) -> str:
    """The page of haproxy: when each type of check uses a server."""
    rows = (f"| `{check.choice}` | {check.used} | {check.elected_by or 'placement, then the check'} |\n" for check in CHECKS.values())
    return with_table(text, DECIDES, "".join(rows))


def choices(text: str) -> str:
    """The page of labels: the types that ``osvc.l4.check`` takes."""
    before, found, rest = text.partition("| `osvc.l4.check` | ")
    return before + found + ", ".join(f"`{check.choice}`" for check in CHECKS.values()) + rest[rest.index(";") :]


def _row(keyword: Keyword) -> str:
    said = keyword.derived and keyword.default[0] not in "/<"
    default = keyword.default if said or not keyword.default else f"`{keyword.default}`"
    return f"| `{keyword.name}` | {keyword.takes} | {default} | {markdown(keyword.text)} |\n"


def systems(text: str) -> str:
    """The README: its table of systems, by the first line of each ``__init__.py``. The order stays; a new system is the last."""
    order = re.findall(r"\(docs/systems/(\w+)\.md\)", text.partition(SYSTEM_TEXTS)[2].partition("\n\n")[0])
    names = sorted(SYSTEMS, key=lambda name: order.index(name) if name in order else len(order))
    about = {name: (importlib.import_module(f"osvc_ha.systems.{name}").__doc__ or "").partition("\n")[0] for name in names}
    return with_table(text, SYSTEM_TEXTS, "".join(f"| [{name}](docs/systems/{name}.md) | {about[name]} |\n" for name in names))


def subjects(text: str) -> str:
    """The page of the conformance suite: its table of systems."""
    found = find_subjects()
    rows = (f"| `{name}` | {one.about} | {one.wants} | {_reasons(name, found)} |\n" for name, one in found.items())
    return with_table(text, SUBJECTS, "".join(rows))


def _reasons(name: str, found: Mapping[str, Subject]) -> str:
    never = found[name].never
    if never and name != found[name].system:
        return f"as `{found[name].system}`"
    cases = {reason: ", ".join(f"`{case}`" for case, why in never.items() if why == reason) for reason in never.values()}
    return ". ".join(f"{names}: {reason}" for reason, names in cases.items())


def programs(text: str) -> str:
    """The page of the doctor: its table of programs."""
    found = (one for name in SYSTEMS for one in load_system(name).requires.programs if one.row)
    rows = (f"| {one.row} | {one.usual} | {'.'.join(map(str, one.oldest))} | {one.package} |\n" for one in found)
    return with_table(text, PROGRAMS, "".join(rows))


def cases(text: str) -> str:
    """The same page: its table of cases."""
    return with_table(text, CASE_TEXTS, "".join(f"| `{name_of(case)}` | {text_of(case)} |\n" for case in CASES))


def commands(text: str) -> str:
    """The page of the command line: its table of commands, by their help."""
    return with_table(text, COMMANDS, "".join(_commands(group, "")))


def _commands(parent: click.Group, prefix: str) -> Iterator[str]:
    context = click.Context(parent)
    for name in parent.list_commands(context):
        command = parent.get_command(context, name)
        if isinstance(command, click.Group):
            yield from _commands(command, f"{prefix}{name} ")
        elif command and not command.hidden:
            usage = " ".join((prefix + name, *command.collect_usage_pieces(context)[1:])).replace("|", "\\|")
            yield f"| `{usage}` | {markdown(command.get_short_help_str(300))} |\n"


def _source(name: str) -> str:
    if name in CHANGES:
        return derive_source(name, _source(SOURCE))
    return (ROOT / f"service_templates/sources/{name}.conf").read_text(encoding="utf-8")


def _template(name: str, tree: str, text: str) -> str:
    return template(_source(name), tree)


def _values(name: str, text: str) -> str:
    return with_table(text or f"# {name}.conf\n\n{HEAD}", HEAD, markdown(rows(_source(name))))


TEMPLATES = (*(file.stem for file in sorted((ROOT / "service_templates/sources").glob("*.conf"))), *CHANGES)
MADE: tuple[tuple[str, Callable[[str], str]], ...] = (
    *((f"service_templates/{tree}/{name}.conf", partial(_template, name, tree)) for name in TEMPLATES for tree in TREES),
    *((f"docs/templates/{name}.md", partial(_values, name)) for name in TEMPLATES),
    *((f"docs/systems/{name}.md", partial(keywords, name)) for name in SYSTEMS),
    ("docs/systems/haproxy.md", checks),
    ("docs/labels.md", choices),
    ("docs/cli.md", commands),
    ("README.md", systems),
    ("docs/conformance.md", subjects),
    ("docs/conformance.md", cases),
    ("docs/doctor.md", programs),
)


def stale() -> dict[str, str]:
    """Files that are older than what they are made from, and the text that they should have."""
    now = {name: (ROOT / name).read_text(encoding="utf-8") if (ROOT / name).exists() else "" for name, _ in MADE}
    made = dict(now)
    for name, make in MADE:
        made[name] = make(made[name])
    return {name: text for name, text in made.items() if text != now[name]}


if __name__ == "__main__":
    for name, text in stale().items():
        (ROOT / name).write_text(text, encoding="utf-8")
        print(f"written: {name}")
