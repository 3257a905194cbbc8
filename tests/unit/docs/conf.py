"""Sphinx's settings for `make docs`. The README is the first page, and its table of pages is the navigation."""

import re
from pathlib import Path
from typing import Any

project = html_title = "osvc_ha"
extensions = ["myst_parser"]
root_doc = "README"
include_patterns = ["README.md", "CHANGELOG.md", "docs/**"]
myst_heading_anchors = 4
highlight_language = "none"
html_theme = "furo"
html_show_copyright = html_show_sphinx = html_copy_source = False


def add_navigation(app: Any, page: str, source: list[str]) -> None:
    """Append the trees of pages, which would be clutter where the README is read as plain Markdown."""
    if page != root_doc:
        return
    rows = re.findall(r"^\| ([a-z ]+) \| (\[.*)$", source[0].partition("## The manual")[2], re.MULTILINE)
    groups = {title: re.findall(r"\(([\w/-]+)\.md\)", links) for title, links in rows}
    for title, pages in {**groups, "systems": ["docs/systems/*"], "templates": ["docs/templates/*"]}.items():
        source[0] += "\n".join(("\n```{toctree}", ":hidden:", ":glob:", f":caption: {title}", "", *pages, "```\n"))


def write_index(app: Any, error: object) -> None:
    """Give the first page the name that web servers expect."""
    if error is None:
        Path(app.outdir, "index.html").write_bytes(Path(app.outdir, f"{root_doc}.html").read_bytes())


def setup(app: Any) -> None:
    """Register both functions."""
    app.connect("source-read", add_navigation)
    app.connect("build-finished", write_index)
