"""Tables and JSON of what was measured."""

from __future__ import annotations

from dataclasses import dataclass, field
from statistics import median
from typing import Any

from .contestants import OTHER
from .load import Case, Sample
from .memory import MemoryCase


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
        lines += [f"| proxy | CPU {case.unit}, median (minimum to maximum) | user part | {rate} | RSS MiB | others |"]
        lines += ["|---|---|---|---|---|---|"]
        for row in sorted(rows, key=lambda row: row.least):
            spread = f"{row.middle:.1f} ({row.least:.1f} to {max(row.costs()):.1f})"
            rest = f"{row.user:.1f} | {row.rate:,.0f} | {row.resident_mib:.0f} | {row.others:.2f}"
            lines.append(f"| {row.contestant} | {spread} | {rest} |")
        lines += ["", *verdict(rows)]
    return "\n".join(lines)


def ratio(weir: Figures, other: Figures) -> float:
    """The median of the ratios within each round, which a host's drifting speed affects least."""
    return median(one / another for one, another in zip(weir.costs(), other.costs(), strict=True))


def verdict(rows: list[Figures]) -> list[str]:
    """Weir's cost relative to each other contestant."""
    return [
        f"Weir / {other.contestant}: {ratio(weir, other):.2f} within a round"
        f" ({weir.least / other.least:.2f} by minima, {weir.middle / other.middle:.2f} by medians)."
        for weir in rows
        for other in rows
        if weir.contestant == "Weir" and other is not weir
    ]


def summary(figures: list[Figures]) -> str:
    """Weir's cost relative to the cheaper of HAProxy and nginx, for each case."""
    lines = []
    for weir in (figure for figure in figures if figure.contestant == "Weir"):
        rivals = [row for row in figures if row.case == weir.case and row.contestant not in ("Weir", OTHER)]
        if rivals:
            best = min(rivals, key=lambda row: row.middle)
            found, target = ratio(weir, best), weir.case.target
            lines.append(f"| {weir.case.title} | {best.contestant} | {found:.2f} | {outcome(found, target)} |")
    return table("| workload | compared with | Weir's relative CPU time | target |", lines)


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
