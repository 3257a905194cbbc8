"""Draws docs/architecture.svg: three nodes before and after a failure. `make generated` runs it."""

from pathlib import Path

PICTURE = Path(__file__).resolve().parents[3] / "docs" / "architecture.svg"
# Title -> the role of each node's database; "" for a node without power.
SCENES = {
    "Every node leads clients to the leader": ("leader", "replica", "replica"),
    "Seconds after n1 has lost power": ("", "leader", "replica"),
}
# The width of a phone.
WIDTH, HEIGHT, COLUMNS = 380, 200, (68, 190, 312)
HEAD = """<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328; text-anchor: middle }
.title { font-weight: 600; font-size: 14px }
rect { fill: #ddf4ff; stroke: #0969da }
.paper { fill: #fff; stroke: none }
.node { fill: none; stroke: #8c959f }
.off { fill: #ffebe9; stroke: #cf222e; stroke-dasharray: 5 4 }
.leader { fill: #aceebb; stroke: #1a7f37; stroke-width: 2 }
line { stroke: #1f2328; stroke-width: 1.5; marker-end: url(#tip) }
</style>
<marker id="tip" markerWidth="6" markerHeight="6" refX="5" refY="3" orient="auto"><path d="M0 0L6 3L0 6z"/></marker>
<rect class="paper" width="100%" height="100%" rx="8"/>"""


def draw():
    """The picture as SVG."""
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{2 * HEIGHT}" viewBox="0 0 {WIDTH} {2 * HEIGHT}">', HEAD]
    for number, (title, roles) in enumerate(SCENES.items()):
        lines += [f'<g transform="translate(0 {number * HEIGHT})">', *_scene(title, roles), "</g>"]
    return "\n".join([*lines, "</svg>", ""])


def _scene(title, roles):
    yield f'<text class="title" x="{WIDTH // 2}" y="22">{title}</text>'
    leader = COLUMNS[roles.index("leader")]
    for number, (x, role) in enumerate(zip(COLUMNS, roles), 1):
        yield f'<rect class="{"node" if role else "off"}" x="{x - 56}" y="34" width="112" height="156" rx="8"/>'
        yield f'<text class="title" x="{x}" y="53">n{number}</text>'
        if not role:
            yield f'<text x="{x}" y="120">no power</text>'
            continue
        for top, name in ((62, "HAProxy"), (150, role)):
            yield f'<rect class="{name}" x="{x - 47}" y="{top}" width="94" height="30" rx="5"/><text x="{x}" y="{top + 20}">{name}</text>'
        yield f'<line x1="{x}" y1="92" x2="{leader + (x - leader) // 6}" y2="147"/>'


if __name__ == "__main__":
    PICTURE.write_text(draw(), encoding="utf-8")
