"""Draws docs/figures/algorithms.svg from the measurements of src/sim/tests/algorithms.rs."""

import json
import sys
from html import escape
from pathlib import Path
from typing import Any

FIGURE = Path("docs/figures/algorithms.svg")

# In pixels. A panel has a title above its plot.
WIDTH, LEFT, RIGHT = 860, 62, 14
HEADER, TITLE, PLOT, FOOTER = 26, 32, 84, 46

# The long-run rate of every limit in the measurements, in requests per second.
RATE = 20
TICK_SECONDS = 10

STYLE = """
:root { --paper: #ffffff; --ink: #1f2328; --muted: #59636e; --grid: #d8dee4; --bar: #0072b2; --fault: #fdebd0; }
@media (prefers-color-scheme: dark) {
  :root { --paper: #0d1117; --ink: #e6edf3; --muted: #9198a1; --grid: #30363d; --bar: #56b4e9; --fault: #3d2c12; }
}
text { fill: var(--muted); font: 12px sans-serif; }
.title { fill: var(--ink); font-size: 14px; font-weight: bold; }
.paper { fill: var(--paper); }
.partition { fill: var(--fault); }
.grid { stroke: var(--grid); }
.rate { stroke: var(--ink); stroke-dasharray: 4 3; }
.admitted { fill: var(--bar); }
.offered { fill: var(--muted); }
"""

# The name, the start and the end in seconds.
Phase = tuple[str, int, int]


def text(x: float, y: float, words: str, anchor: str = "middle") -> str:
    """A label."""
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{escape(words)}</text>'


def rule(y: float, kind: str) -> str:
    """A horizontal line across a plot."""
    return f'<line class="{kind}" x1="{LEFT}" x2="{WIDTH - RIGHT}" y1="{y:.1f}" y2="{y:.1f}"/>'


def panel(title: str, detail: str, counts: list[int], kind: str, top: int, phases: list[Phase]) -> list[str]:
    """One bar per second, on a scale up to `top`."""
    step, base = (WIDTH - LEFT - RIGHT) / len(counts), TITLE + PLOT
    parts = [
        f'<rect class="partition" x="{LEFT + start * step:.1f}" y="{TITLE}" width="{(end - start) * step:.1f}" '
        f'height="{PLOT}"/>'
        for name, start, end in phases
        if name == "partition"
    ]
    parts.append(
        f'<text x="{LEFT}" y="{TITLE - 8}"><tspan class="title">{escape(title)}</tspan>'
        f'<tspan dx="10">{escape(detail)}</tspan></text>'
    )
    for value in (0, top // 2, top):
        y = base - PLOT * value / top
        parts += [rule(y, "grid"), text(LEFT - 6, y + 4, str(value), "end")]
    bars = "".join(
        f"M{LEFT + second * step + 1:.1f} {base}v{-PLOT * count / top:.1f}h{step - 2:.1f}V{base}z"
        for second, count in enumerate(counts)
    )
    return [*parts, f'<path class="{kind}" d="{bars}"/>', rule(base - PLOT * RATE / top, "rate")]


def scale(counts: list[int]) -> int:
    """The next multiple of 20 that holds all counts."""
    return -(-max(counts) // 20) * 20


def figure(data: dict[str, Any]) -> str:
    """The offered traffic, and below it the admitted requests of each algorithm on a common scale."""
    runs = data["runs"]
    starts = [0, *(end for _, end, _ in data["phases"])]
    phases = [(name, start, end) for (name, end, _), start in zip(data["phases"], starts[:-1], strict=True)]
    offered = runs[0]["offered"]
    cluster = f"one client, {data['nodes']} simulated nodes; the partition isolates one node"
    panels = [panel("Offered", cluster, offered, "offered", scale(offered), phases)]
    top = max(scale(run["admitted"]) for run in runs)
    for run in runs:
        detail = ", ".join(run["limits"])
        if any(run["peaks"]):
            detail += f", responses take {data['upstream_delay_ms']} ms"
        panels.append(panel(run["name"], detail, run["admitted"], "admitted", top, phases))

    step, bottom = (WIDTH - LEFT - RIGHT) / len(offered), HEADER + len(panels) * (TITLE + PLOT)
    parts = ['<rect class="paper" width="100%" height="100%"/>']
    for name, start, end in phases:
        parts.append(text(LEFT + (start + end) / 2 * step, 15, name))
        bracket = f"M{LEFT + start * step + 1:.1f} 25v-4h{(end - start) * step - 2:.1f}v4"
        parts.append(f'<path class="grid" fill="none" d="{bracket}"/>')
    for place, elements in enumerate(panels):
        parts += [f'<g transform="translate(0 {HEADER + place * (TITLE + PLOT)})">', *elements, "</g>"]
    parts += [text(LEFT + at * step, bottom + 16, str(at)) for at in range(0, len(offered) + 1, TICK_SECONDS)]
    parts += [
        text((LEFT + WIDTH - RIGHT) / 2, bottom + 36, "seconds"),
        text(WIDTH - RIGHT, bottom + 36, f"dashed line: {RATE} requests per second", "end"),
        f'<g transform="rotate(-90)">{text(-(HEADER + bottom) / 2, 18, "requests per second (blue: admitted)")}</g>',
    ]
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + FOOTER}" role="img" '
        f'aria-label="Requests admitted per second by each algorithm"><style>{STYLE}</style>\n'
        + "\n".join(parts)
        + "\n</svg>\n"
    )


def main() -> None:
    """Reads the measurements from the file named by the only argument."""
    (measurements,) = sys.argv[1:]
    FIGURE.write_text(figure(json.loads(Path(measurements).read_text())))


if __name__ == "__main__":
    main()
