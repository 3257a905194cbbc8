"""What PyYAML would load without a word: a key that is set twice, and aliases that multiply a small file. Pure.

The caller passes PyYAML's functions, because agent 2.1's Python may lack that package.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .errors import Unfit

# Characters, also with every alias written out. Parsing takes several hundred times as much memory.
LONGEST = 262_144
DEEPEST = 32
MERGE = "tag:yaml.org,2002:merge"


def refuse_unfit(text: str, compose: Callable[[str], Any]) -> None:
    """Refuse YAML that would be misread.

    Unfit names the line and the key, and never a value. compose: text -> PyYAML's tree of nodes; its errors are passed on.
    """
    if len(text) > LONGEST:
        raise Unfit(f"has more than {LONGEST} characters; check that it is the right file")
    root = compose(text)
    waiting = [(root, 0)] if root else []
    size = 0
    while waiting:
        node, depth = waiting.pop()
        size += len(node.value) or 1
        if depth > DEEPEST:
            raise Unfit(f"line {node.start_mark.line + 1}: is nested more than {DEEPEST} levels deep; check its brackets and aliases")
        if size > LONGEST:
            raise Unfit(f"has more than {LONGEST} characters with its aliases written out; use fewer aliases")
        if node.id == "mapping":
            _refuse_twice(node)
            waiting += [(child, depth + 1) for pair in node.value for child in pair]
        elif node.id == "sequence":
            waiting += [(child, depth + 1) for child in node.value]


def _refuse_twice(mapping: Any) -> None:
    seen = set()
    for key, _ in mapping.value:
        if key.id == "scalar" and key.tag != MERGE:
            if key.value in seen:
                raise Unfit(f"line {key.start_mark.line + 1}: {key.value} is set twice; remove one")
            seen.add(key.value)
