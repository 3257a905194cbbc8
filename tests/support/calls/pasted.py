"""The manual as somebody pastes it: its blocks of commands, in their order, for one agent.

A comment before each block says where it is run, and what else there is to know:

<!-- n1; agent 3 -->                         on n1, by those who have that agent
<!-- every node; not in a namespace: … -->   runs only on nodes that boot, and why
<!-- n1; the file /root/web.conf -->         no commands, but what is in that file
<!-- instead of token_file -->               options, in place of `--env token_file=…`: what stands there cannot be run by a test
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

DOCS = Path(__file__).resolve().parents[3] / "docs"
PAGE = (DOCS / "start.md").read_text(encoding="utf-8")
PART = re.compile(r"^## (?P<section>.+)$|^<!-- (?P<about>.+?) -->\n```\w+\n(?P<text>(?:.*\n)+?)```$", re.MULTILINE)
NODES = ("n1", "n2", "n3")


@dataclass(frozen=True)
class Block:
    """What is pasted together. file: where it goes, if it is no commands. why_not: the reason that they cannot be run here, or ""."""

    section: str
    nodes: tuple[str, ...]
    agent: str
    file: str
    why_not: str
    text: str

    @property
    def commands(self) -> tuple[str, ...]:
        """One for each prompt."""
        return () if self.file else tuple(self.text.replace("\\\n", " ").splitlines())


def blocks(version: str) -> tuple[Block, ...]:
    """Those that somebody with this agent pastes. What is for one agent alone stands in that agent's own section."""
    options, found = "", []
    for block in _all(PAGE):
        if block.nodes[0] == "instead":
            options = block.text.strip()
        else:
            found.append(block)
    found = [replace(one, text=re.sub(r"--env token_file=\S+", options, one.text)) for one in found]
    # That section says which blocks of the way with agent 3 stand in for which: they come in the same order.
    own = iter([one for one in found if one.agent == version])
    others = [one for one in found if one.agent in ("", "3")]
    return tuple(replace(next(own), section=one.section) if one.agent else one for one in others)


def page(name: str, version: str) -> tuple[Block, ...]:
    """Those of another page, where the blocks of both agents stand side by side."""
    return tuple(one for one in _all((DOCS / f"{name}.md").read_text(encoding="utf-8")) if one.agent in ("", version))


def lines(name: str, section: str = "") -> list[str]:
    """The lines of all blocks under a heading, or before the first heading, for a test that knows where each is run."""
    text = (DOCS / f"{name}.md").read_text(encoding="utf-8")
    text = (text.split(f"\n## {section}\n")[1] if section else text).partition("\n## ")[0]
    return [
        line for fenced, indented in re.findall(r"(?m)^```sh\n([\s\S]*?)^```|^    (.+)", text) for line in (fenced or indented).splitlines()
    ]


def packages_in(text: str) -> list[str]:
    """Those of Debian that its commands install. The agent's is the vendor's."""
    named = " ".join(re.findall(r"apt-get install -y ([\w. -]+)", text)).split()
    return [name for name in dict.fromkeys(named) if name != "opensvc-server"]


def _all(page: str) -> Iterator[Block]:
    section = ""
    for part in PART.finditer(page):
        if part["section"]:
            section = part["section"]
            continue
        where, *more = part["about"].split("; ")
        agent, file, why_not = (next((word for word in more if word.startswith(start)), "") for start in ("agent ", "the file ", "not in "))
        nodes = NODES if where == "every node" else tuple(where.split())
        yield Block(section, nodes, agent.partition(" ")[2], file.rpartition(" ")[2], why_not, part["text"])
