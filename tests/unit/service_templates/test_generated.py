"""What `make generated` writes is as new as what it is made from; and what a template made for strangers' eyes is closed to them."""

from __future__ import annotations

from typing import Any

import pytest
from generate import MADE, ROOT, stale, with_table

from osvc_ha.agents.service_login import files_of, wanted


def test_no_generated_file_is_stale() -> None:
    """A keyword, a template or a table was changed without running it."""
    assert list(stale()) == [], "run make generated"


def test_every_template_is_generated() -> None:
    """One that is edited in place would lose it at the next run."""
    there = {str(file.relative_to(ROOT)) for tree in ("2.1", "3") for file in (ROOT / "service_templates" / tree).iterdir()}
    assert there == {name for name, _ in MADE if name.startswith("service_templates/")}


def test_a_table_is_replaced_where_it_stands() -> None:
    """And nothing around it."""
    head = "| a |\n|---|\n"
    assert with_table(f"x\n\n{head}| 1 |\n\ny\n\nz\n", head, "| 2 |\n") == f"x\n\n{head}| 2 |\n\ny\n\nz\n"
    assert with_table(f"{head}| 1 |\n", head, "| 2 |\n") == f"{head}| 2 |\n"


@pytest.mark.parametrize(("name", "left"), [("redis", "keyfile"), ("mongodb", "sentinel")])
def test_the_template_names_the_files_that_are_made_for_it(name: str, left: str) -> None:
    """Every secret of the template has a file that `osvc-ha password --write` makes."""
    text = (ROOT / f"service_templates/3/{name}.conf").read_text(encoding="utf-8").partition("\n[env]\n")[2]
    env: Any = dict(line.partition(" = ")[::2] for line in text.splitlines() if " = " in line)
    made = {file for file in files_of("prod/svc/db") if "/secrets/" in file and not file.endswith(left)}
    assert {file for file in wanted("prod/svc/db", env) if "/secrets/" in file} == made
