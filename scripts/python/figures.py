"""Runs `weir compare` for each kind of traffic, and puts what it found into the documentation."""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

PAGE = Path("docs/internals/modes.md")
PICTURES = Path("docs/figures")

# What `weir compare --json` says, of one mode or in all.
Run = dict[str, Any]

# The same limit, offered twenty times over, in two windows.
COMMON = ["--nodes", "3", "--limit", "100/10s", "--rate", "200", "--duration", "20s"]
TRAFFIC = {
    "steady": ["--pattern", "even"],
    "burst": ["--pattern", "burst"],
    "skewed": ["--pattern", "zipf"],
    "partition": ["--pattern", "even", "--fault", "partition:9s..19s"],
}
# The command of the README.
README = ["--limit", "100/2s", "--duration", "4s", "--fault", "partition:2s..4s"]

# Of the panels that stand side by side, and of the words above each.
WIDTH, HEIGHT, CAPTION = 460, 280, 30
# The height of the legend below the panels, and the width of each entry.
LEGEND, ENTRY = 28, 100


def compare(weir: str, flags: list[str]) -> tuple[Run, str]:
    """The result, and the page with its pictures."""
    with tempfile.TemporaryDirectory() as directory:
        page = Path(directory) / "page.html"
        command = [weir, "compare", *flags, "--json", "--report", str(page)]
        print(" ".join(command[1:-2]), file=sys.stderr)
        found = subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=600)
        return json.loads(found.stdout), page.read_text()


def legend(nodes: int, has_fault: bool) -> str:
    """The key to the colors, which are the slots of src/experiments/compare/report/charts.rs."""
    square = 'y="-12" width="14" height="14"'
    entries = [(f"node {node + 1}", f'{square} fill="#0200{node:02X}"') for node in range(nodes)]
    entries.append(("limit", 'y="-6" width="14" height="2" fill="#010002"'))
    if has_fault:
        entries.append(("partition", f'{square} fill="#010003" opacity="0.35"'))
    return "\n".join(
        f'<g transform="translate({66 + place * ENTRY} {CAPTION + HEIGHT + 18})">'
        f'<rect {shape}/><text x="20" font-size="14" fill="#010000">{name}</text></g>'
        for place, (name, shape) in enumerate(entries)
    )


def picture(page: str, runs: list[Run], has_fault: bool) -> str:
    """What the modes admitted over time, side by side, in the report's light colors."""
    style = page.split("<style>", 1)[1].split("</style>", 1)[0]
    panels = re.findall(r"<svg role=\"img\".*?</svg>", page, re.DOTALL)[: len(runs)]
    parts = ['<rect width="100%" height="100%" fill="#010004"/>']
    for place, (panel, run) in enumerate(zip(panels, runs, strict=True)):
        x = place * WIDTH
        words = f"{run['mode']}: {run['admitted']} admitted, {run['ratio']:.2f} times the limit"
        parts.append(f'<text x="{x + 58}" y="20" font-size="15" fill="#010000">{words}</text>')
        at = f'<svg x="{x}" y="{CAPTION}" width="{WIDTH}" height="{HEIGHT}"'
        parts.append(re.sub(r"^<svg", at, panel))
    parts.append(legend(runs[0]["nodes"], has_fault))
    variables = "".join(re.findall(r"^:root \{.*?^\}", style, re.DOTALL | re.MULTILINE))
    colours = "\n".join(re.findall(r"^svg \[.*$", style, re.MULTILINE))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH * len(runs)} {CAPTION + HEIGHT + LEGEND}" '
        f'font-family="sans-serif"><style>{variables}\n{colours}</style>\n' + "\n".join(parts) + "\n</svg>\n"
    )


def table(runs: list[Run]) -> str:
    """The figures of one comparison."""
    head = "| mode | admitted | of the limit | worst window | denied too early | added latency p50 | gossip |\n"
    lines = [head + "|---|---|---|---|---|---|---|\n"]
    for run in runs:
        lines.append(
            f"| `{run['mode']}` | {run['admitted']} | {run['ratio']:.3f} | {run['worst_window_ratio']:.3f} "
            f"| {run['under_admission']} | {run['latency_ms']['p50']:.2f} ms "
            f"| {run['gossip_bytes_per_second'] / 1000:.0f} kB/s |\n"
        )
    return "".join(lines)


def main() -> None:
    """Every kind of traffic in turn; each is written down as soon as it is known."""
    (weir,) = sys.argv[1:]
    PICTURES.mkdir(exist_ok=True)
    result, page = compare(weir, README)
    (PICTURES / "compare.svg").write_text(picture(page, result["runs"], has_fault=True))
    for name, flags in TRAFFIC.items():
        result, page = compare(weir, [*COMMON, *flags])
        runs = result["runs"]
        (PICTURES / f"{name}.svg").write_text(picture(page, runs, "--fault" in flags))
        figures = f"![Admitted requests per mode](../figures/{name}.svg)\n\n{table(runs)}\n    {result['command']}"
        before, rest = PAGE.read_text().split(f"<!-- {name} -->\n", 1)
        _, after = rest.split("<!-- end -->", 1)
        text = f"{before}<!-- {name} -->\n{figures}\n<!-- end -->{after}"
        PAGE.write_text(text)


if __name__ == "__main__":
    main()
