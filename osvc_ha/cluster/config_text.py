"""Writes a service's config, so that the agents read the same words back. Pure.

Both agents change a value before they split it as a shell does: they fill in {references} and $(expressions), cut comments, and trim lines.
An empty pair of quotes breaks each such pattern, and disappears in the split.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from osvc_ha.cluster.types import Sections

PLAIN = re.compile(r"[\w+=:,./-]+\Z", re.ASCII)
PATTERNS = re.compile(r'(?<=\{)|(?<=[$%])(?=\()|(?<=\s)(?=[#;])|(?<=")(?=")|(?<=@)(?=@)|(?=\n)|(?<=\n)')
# Agent 2.1 ends a line at these, and cannot write them back.
UNWRITABLE = re.compile("[\0\r\v\f\x1c-\x1e\x85\u2028\u2029]")


def quoted(word: str) -> str:
    """Quote one word. It must have nothing UNWRITABLE."""
    return word if PLAIN.match(word) else "'{}'".format(PATTERNS.sub("''", word.replace("'", "'\\''")))


def joined(words: Iterable[str], between: str = " ") -> str:
    """Return the value of a keyword with these words. Agent 3 would remove the quotes around a single word, and drops an empty one."""
    text = between.join(map(quoted, words))
    return f"{text}''" if text.startswith("'") else text


def text_of(sections: Sections, agent: str) -> str:
    """Return a config file."""
    return "\n".join(_lines(sections, agent))


def _lines(sections: Sections, agent: str) -> Iterator[str]:
    for name, keys in sections.items():
        yield f"[{name}]"
        for key, value in keys.items():
            if agent == "2.1":
                yield f"{key} = {value}".replace("\n    ", "\n").replace("\n", "\n    ").rstrip()
            else:
                yield f'{key} = """{value}"""' if "\n" in value else f"{key} = {value}".rstrip()
        yield ""
