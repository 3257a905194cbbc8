"""An audit as one HTML page without scripts or other files. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from html import escape

from .findings import LINK, Report
from .forecast import OUTCOMES

# Beyond this, a node's picture shows its worst services and counts the others.
MOST_DRAWN = 30
STYLE = """
body { font: 15px/1.45 system-ui, sans-serif; max-width: 70em; margin: 2em auto; padding: 0 1em; color: #1c2128; background: #fff }
.nodes { display: flex; flex-wrap: wrap; gap: 1em }
.node { flex: 1 1 16em; border: 2px solid #57606a; border-radius: 10px; padding: 0 .8em .6em }
.node h3 { margin: .5em 0 }
.node p { display: flex; justify-content: space-between; gap: 1em; margin: .3em 0; padding: .25em .6em; border-radius: 6px }
.elsewhere { outline: 1px dashed #57606a }
.wide { overflow-x: auto }
table { border-spacing: 3px }
th, td { padding: .25em .8em; text-align: left; white-space: nowrap }
li { margin: .7em 0 } li b { padding: .1em .5em; border-radius: 4px }
code { display: block; margin-top: .3em; padding: .3em .6em; background: #f3f4f6; overflow-wrap: anywhere }
.goes { background: #d8f3dc } .moves { background: #dbeafe } .risk { background: #fff3c4 } .is, .unchecked { background: #e5e7eb }
.stops { background: #ffd6cc } .loses { background: #a4161a; color: #fff }
"""


def render_page(report: Report, name: str) -> str:
    """Return the page. name: the cluster's."""
    title = escape(f"Audit of the cluster {name}")
    head = f'<meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{title}</title><style>{STYLE}</style>'
    body = (
        f"<h1>{title}</h1><p>{escape(report.summary[0].upper() + report.summary[1:])}.</p>",
        *_render_nodes(report),
        *_render_findings(report),
        *_render_table(report),
    )
    return "\n".join(('<!doctype html><html lang="en">', head, *body, "</html>\n"))


def _name_css_class(outcome: str) -> str:
    return outcome.partition(" ")[0]


def _render_nodes(report: Report) -> Iterator[str]:
    yield "<h2>When this node fails</h2><p>Each box is a node with its services. A dashed one runs elsewhere, and needs the node.</p>"
    yield '<div class="nodes">'
    for node in report.faults:
        if node == LINK:
            continue
        touched = [
            (path, row[node])
            for path, row in report.effects.items()
            if node in report.running[path] or row[node].harms or row[node].seconds
        ]
        touched.sort(key=lambda pair: -OUTCOMES.index(pair[1].outcome))
        yield f'<div class="node"><h3>{escape(node)}</h3>'
        for path, effect in touched[:MOST_DRAWN]:
            to = f" → {escape(effect.nodes[0])}" if report.running[path] == (node,) and effect.nodes else ""
            elsewhere = " elsewhere" if node not in report.running[path] else ""
            yield f'<p class="{_name_css_class(effect.outcome)}{elsewhere}"><span>{escape(path)}</span><span>{effect}{to}</span></p>'
        more = f"<p>and {len(touched) - MOST_DRAWN} more</p>" if len(touched) > MOST_DRAWN else ""
        yield f"{more}</div>"
    yield "</div>"


def _render_findings(report: Report) -> Iterator[str]:
    yield f"<h2>Findings: {len(report.findings)}</h2><ol>"
    for finding in report.findings:
        yield f'<li><b class="{_name_css_class(finding.outcome)}">{finding.outcome}</b> {escape(finding.sentence)}'
        yield f"<code>{escape(finding.remedy)}</code></li>"
    yield "</ol>"


def _render_table(report: Report) -> Iterator[str]:
    yield '<h2>Every service and fault</h2><div class="wide"><table>'
    yield "<tr><th>service" + "".join(f"<th>without {escape(fault)}" for fault in report.faults)
    for path, row in report.effects.items():
        yield f"<tr><th>{escape(path)}" + "".join(f'<td class="{_name_css_class(effect.outcome)}">{effect}' for effect in row.values())
    yield "</table></div>"
