"""The field's known pitfalls (tests/pitfalls.md): each is handled and tested under its own number, or its explanation is written down."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
ROWS = dict(re.findall(r"^\| ([A-Z]\d+) \| (.*)$", (TESTS / "pitfalls.md").read_text(encoding="utf-8"), re.M))
MOST = {"R": 21, "H": 18, "M": 17, "C": 11, "D": 12, "P": 6, "T": 12, "E": 15}


def is_tested(name: str) -> bool:
    """Does a test carry its number, as a function or as a case file?"""
    functions = re.compile(rf"def test_{name.lower()}_")
    cases = list(TESTS.rglob(f"{name.lower()}_*.json"))
    return bool(cases) or any(functions.search(file.read_text(encoding="utf-8")) for file in TESTS.rglob("test_*.py"))


@pytest.mark.parametrize("name", [f"{letter}{number}" for letter, most in MOST.items() for number in range(1, most + 1)])
def test_each_pitfall_is_tested_or_explained(name: str) -> None:
    """Who knows the pitfall finds what is done about it, and the test that shows it."""
    assert is_tested(name) or "explained" in ROWS[name], name
