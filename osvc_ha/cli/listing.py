"""The list of listeners in `labels` and `status`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import click

from osvc_ha.cli.sheet import Sheet, Table
from osvc_ha.cluster.listeners import Discovery, Problem


def listener_rows(found: Discovery) -> list[dict[str, Any]]:
    """One row per listener, as in `--format json`."""
    return [
        {
            "listener": one.key,
            "source": one.source,
            "port": one.port,
            "target_port": one.target_port,
            "check": one.check.name + (f":{one.http_path}" if one.http_path else ""),
            "nodes": {name: where.value for name, where in one.nodes},
            **({"target_host": one.target_host} if one.target_host else {}),
        }
        for one in found.listeners
    ]


def problem_rows(problems: Sequence[Problem]) -> list[dict[str, str]]:
    """One row per problem."""
    return [{"path": one.path, "label": one.label, "message": one.message} for one in problems]


def listener_table(rows: Sequence[dict[str, Any]]) -> Table:
    """The rows as a table. A node in parentheses gets no new clients."""
    table = new_table(("listener", "port", "to", "check", "nodes", "from"))
    for row in rows:
        where = " ".join(name if state == "ready" else f"({name} {state})" for name, state in row["nodes"].items())
        table.add_row(
            row["listener"], str(row["port"]), str(row["target_port"]), row["check"], row.get("target_host", where), row["source"]
        )
    return table


def new_table(titles: Sequence[str]) -> Table:
    """An empty table in the common style."""
    return Table(titles)


def print_page(fill: Callable[[Any], None]) -> None:
    """Call ``fill`` with a sheet, and print the sheet."""
    click.echo(page_text(fill))


def page_text(fill: Callable[[Any], None]) -> str:
    """Call ``fill`` with a sheet, and return its text."""
    sheet = Sheet()
    fill(sheet)
    return sheet.text()
