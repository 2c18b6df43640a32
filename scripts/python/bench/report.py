"""Tables and JSON of what was measured."""

from dataclasses import dataclass, field
from statistics import median
from typing import Any

from .contestants import BASELINE
from .load import Case, Sample
from .memory import MemoryCase

PEERS = ("HAProxy", "nginx", BASELINE)


@dataclass
class Figures:
    """All rounds of one contestant in one case."""

    case: Case
    contestant: str
    samples: list[Sample] = field(default_factory=list)

    def costs(self) -> list[float]:
        return [sample.cost(self.case) for sample in self.samples]

    @property
    def least(self) -> float:
        return min(self.costs())

    @property
    def middle(self) -> float:
        return median(self.costs())

    @property
    def user(self) -> float:
        return median(sample.user_cost(self.case) for sample in self.samples)

    @property
    def rate(self) -> float:
        """Requests per second, or megabytes."""
        return median(sample.requests * (self.case.megabytes or 1) / sample.seconds for sample in self.samples)

    @property
    def p99_ms(self) -> float | None:
        """Only for a contestant that ran alone."""
        values = [sample.p99_ms for sample in self.samples if sample.p99_ms is not None]
        return round(median(values), 2) if self.case.alone and values else None

    @property
    def resident_mib(self) -> float:
        return max(sample.resident_mib for sample in self.samples)

    @property
    def others(self) -> float:
        return max(sample.others for sample in self.samples)

    def as_json(self) -> dict[str, Any]:
        return {
            "case": self.case.name,
            "contestant": self.contestant,
            "unit": self.case.unit,
            "median": round(self.middle, 2),
            "minimum": round(self.least, 2),
            "maximum": round(max(self.costs()), 2),
            "user": round(self.user, 2),
            "rate": round(self.rate, 1),
            "p99_ms": self.p99_ms,
            "resident_mib": round(self.resident_mib, 1),
            "others": round(self.others, 2),
            "rounds": [round(cost, 2) for cost in self.costs()],
        }


def tables(figures: list[Figures]) -> str:
    """One table for each case."""
    lines = []
    for case in dict.fromkeys(figure.case for figure in figures):
        rows = [figure for figure in figures if figure.case == case]
        rate = "MB/s" if case.megabytes else "requests/s"
        lines += ["", f"### {case.title}", ""]
        # Contestants that share a CPU also share its throughput, and wait for each other.
        columns = [f"CPU {case.unit}, median (range)", "user space", *([rate, "p99, ms"] if case.alone else [])]
        lines += [f"| proxy | {' | '.join(columns)} | RSS, MiB | background CPUs |", "|---" * (len(columns) + 3) + "|"]
        for row in sorted(rows, key=lambda row: row.middle):
            cells = [row.contestant, f"{row.middle:.1f} ({row.least:.1f} to {max(row.costs()):.1f})", f"{row.user:.1f}"]
            cells += [f"{row.rate:,.0f}", str(row.p99_ms)] if case.alone else []
            lines.append(f"| {' | '.join(cells)} | {row.resident_mib:.0f} | {row.others:.2f} |")
        lines += [] if case.alone else ["", *comparisons(rows)]
    return "\n".join(lines)


def ratio(weir: Figures, other: Figures) -> tuple[float, str]:
    """The median of the ratios within each round, and its text with their range."""
    ratios = [one / another for one, another in zip(weir.costs(), other.costs(), strict=True)]
    return median(ratios), f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def comparisons(rows: list[Figures]) -> list[str]:
    """Weir's cost relative to each other contestant."""
    return [
        f"Weir / {other.contestant}: {ratio(weir, other)[1]}"
        for weir in rows
        for other in rows
        if weir.contestant == "Weir" and other is not weir
    ]


def summary(figures: list[Figures]) -> str:
    """Weir's cost relative to the cheaper of HAProxy and nginx, for each case."""
    lines = []
    for weir in (figure for figure in figures if figure.contestant == "Weir" and not figure.case.alone):
        rivals = [row for row in figures if row.case == weir.case and row.contestant in PEERS]
        if rivals:
            best = min(rivals, key=lambda row: row.middle)
            found, text = ratio(weir, best)
            lines.append(f"| {weir.case.title} | {best.contestant} | {text} | {outcome(found, weir.case.target)} |")
    return table("| workload | compared with | Weir's relative CPU time (range) | target |", lines)


def memory_table(memory: dict[MemoryCase, dict[str, float]]) -> str:
    lines = [
        f"| {case.title} | {name} | {kib:.1f} | {outcome(kib, case.target_kib) if name == 'Weir' else ''} |"
        for case, values in memory.items()
        for name, kib in values.items()
    ]
    return table("| connection | proxy | KiB | target |", lines)


def outcome(found: float, target: float) -> str:
    return f"{target:g}, {'met' if found <= target else 'missed'}"


def table(heading: str, lines: list[str]) -> str:
    return "\n".join(["", heading, "|---|---|---|---|", *lines]) if lines else ""
