"""The result of a drill: as lines, as JSON, and as a page that needs no network. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import Any, NamedTuple

from osvc_ha.admin.drill.ledger import Ledger

from .timeline import Event

STEP = 0.1
STYLE = """
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 56rem; margin: auto; padding: 1rem; overflow-wrap: anywhere }
h1 { font-size: 1.4rem } h2 { font-size: 1.1rem } table { border-collapse: collapse; width: 100% }
td { padding: .25rem .75rem .25rem 0; border-top: 1px solid #8884; vertical-align: top } td:not(:last-child) { white-space: nowrap }
svg { overflow: visible } text { fill: currentColor; font-size: 12px } line { stroke: #888; stroke-dasharray: 3 }
polyline { fill: none; stroke: currentColor; stroke-width: 2; vector-effect: non-scaling-stroke }
.writer { color: #2574d9 } .reader { color: #c76a00; stroke-dasharray: 5 }
"""
Points = Sequence[tuple[float, float]]


class Verdict(NamedTuple):
    """Holds the result of a drill.

    Times are seconds since the fault was ordered. lost: None when the numbers could not be read. lacks: why the service is not whole.
    """

    service: str
    fault: str
    leaders: tuple[str, str]
    outage: Mapping[str, float]
    acknowledged: int
    lost: int | None
    stale_reads: int
    lacks: str
    events: Sequence[Event]
    rates: Mapping[str, Points]
    notes: Sequence[str]

    @property
    def passed(self) -> bool:
        """Nothing is lost, and the service is as it was."""
        return self.lost == 0 and not self.lacks

    @property
    def stages(self) -> dict[str, float]:
        """Map each stage to when it was first reached."""
        found: dict[str, float] = {}
        for event in self.events:
            # After a planned move the old server ends, which is noticed, too.
            if event.stage and not ("promoted" in found and event.stage in ("noticed", "asked")):
                found.setdefault(event.stage, event.at)
        return found

    def document(self) -> dict[str, Any]:
        """Return the document for ``--format json``."""
        return {**self._asdict(), "events": [event._asdict() for event in self.events], "stages": self.stages, "passed": self.passed}

    def rows(self) -> Iterator[tuple[str, str]]:
        """Yield the rows for people."""
        why = self.lacks or "acknowledged writes are missing"
        yield "verdict", "passed" if self.passed else f"failed: {why}"
        yield "leader", f"{self.leaders[0]}, then {self.leaders[1] or 'none'}"
        yield from ((f"outage of the {name}", f"{seconds:.2f} s") for name, seconds in self.outage.items())
        if "writer" in self.outage:
            yield "writes lost", f"{'unknown' if self.lost is None else self.lost} of {self.acknowledged} acknowledged"
            yield "stale reads", str(self.stale_reads)
        yield from ((stage, f"after {seconds:.2f} s") for stage, seconds in self.stages.items())
        yield from (("warning", note) for note in self.notes)

    def page(self) -> str:
        """Return the report as HTML."""
        title = escape(f"Drill of {self.service}: {self.fault}")
        keys = " and ".join(f'<b class="{name}">{name}</b>' for name in self.rates)
        return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>{title}</title><style>{STYLE}</style>
<h1>{title}</h1>{_render_table(list(self.rows()))}
<h2>Operations a second of {keys}</h2>{_render_chart(self.rates, {"fault": 0.0, **self.stages})}
<h2>What the logs say</h2>{_render_table([(f"{event.at:.2f} s", event.node, event.text) for event in self.events])}</html>
"""


def count_rates(ledger: Ledger, zero: float) -> list[tuple[float, float]]:
    """Return (seconds since zero, successes a second), in whole steps."""
    counts = Counter(int((op.end - ledger.since) / STEP) for op in ledger.ops if op.ok)
    steps = range(int((ledger.until - ledger.since) / STEP))
    return [(round(ledger.since - zero + (step + 0.5) * STEP, 2), round(counts[step] / STEP)) for step in steps]


def _render_table(rows: Sequence[Sequence[str]]) -> str:
    return "<table>" + "".join("<tr>" + "".join(f"<td>{escape(cell)}</td>" for cell in row) + "</tr>" for row in rows) + "</table>"


def _render_chart(series: Mapping[str, Points], marks: Mapping[str, float]) -> str:
    """Return the rates as SVG. Only the curves are stretched, so the words keep their size on a phone. Each mark has a line of its own."""
    times = [*marks.values(), *(at for points in series.values() for at, _ in points)]
    first = min(times)
    width = max(times) - min(times) or 1
    most = max([1, *(rate for points in series.values() for _, rate in points)])
    top = 16 * len(marks) + 20
    parts = [f'<svg y="{top}" width="100%" height="160" viewBox="{first} {-most} {width} {most}" preserveAspectRatio="none">']
    parts += [f'<polyline class="{name}" points="{" ".join(f"{at},{-rate}" for at, rate in series[name])}"/>' for name in series]
    parts += [f'</svg><text x="100%" y="{top - 4}" text-anchor="end">{most:g}/s</text><line x2="100%" y1="{top + 160}" y2="{top + 160}"/>']
    for row, (name, at) in enumerate(marks.items()):
        x = 100 * (at - first) / width
        side = 'dx="4"' if x < 60 else 'dx="-4" text-anchor="end"'
        parts += [f'<line x1="{x:.1f}%" x2="{x:.1f}%" y1="{16 * row}" y2="{top + 160}"/>']
        parts += [f'<text x="{x:.1f}%" y="{16 * row + 11}" {side}>{name}</text>']
    for share, anchor in ((0, "start"), (50, "middle"), (100, "end")):
        parts += [f'<text x="{share}%" y="{top + 178}" text-anchor="{anchor}">{first + width * share / 100:.1f} s</text>']
    return f'<svg role="img" aria-label="Operations a second" width="100%" height="{top + 184}">{"".join(parts)}</svg>'
