"""Compares the measurements of an event with the targets, and formats the row of the result."""

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from .preload import Gap
from .tables import LIMIT
from .traffic import HAPROXY, WEIR, Response

GAP_MS_MAX = 20
LATENCY_RATIO_MAX = 3
# A latency below this passes whatever HAProxy's is.
LATENCY_FLOOR_MS = 25
COLUMNS = (
    "Table  ",
    "Event   ",
    "Counters ",
    "Seconds",
    "RSS MiB",
    "Bursts",
    f"Admitted of {LIMIT}",
    "Honest denied",
    "Gap ms",
    "p99.9 ms",
    "HAProxy",
    "Missed targets",
)


@dataclass
class Event:
    name: str
    began: float
    counters: float
    ended: float = 0
    seconds: float = 0
    """The duration of the operation, without the observation after it."""
    resident_bytes: int = 0
    faults: set[str] = field(default_factory=set)
    has_traffic: bool = True


@dataclass(frozen=True)
class Result:
    event: Event
    responses: list[Response]
    upstream_counts: Counter[str]
    gaps: list[Gap]
    names_by_pid: dict[int, str]

    def misses(self) -> list[str]:
        misses = self._traffic_misses() if self.event.has_traffic else []
        if not self.gaps:
            misses.append("no read of the gossip socket was observed")
        elif 1000 * (gap := max(self.gaps)).cpu_seconds > GAP_MS_MAX:
            misses.append(f"gap ({self.names_by_pid[gap.pid]} at {gap.ended_at - self.event.began:.1f} s)")
        return misses + sorted(self.event.faults)

    def cells(self) -> list[str]:
        event, bursts = self.event, self._bursts()
        return [
            event.name,
            f"{event.counters:,.0f}",
            f"{event.seconds:.1f}",
            f"{event.resident_bytes / 2**20:,.0f}",
            str(len(bursts)),
            span(bursts),
            f"{self._denied()}/{len(self._series(WEIR))}",
            f"{1000 * max(self.gaps).cpu_seconds:.1f}" if self.gaps else "",
            *(f"{self._latency_ms(series):.1f}" if self._series(series) else "" for series in (WEIR, HAPROXY)),
            ", ".join(self.misses()),
        ]

    def _traffic_misses(self) -> list[str]:
        if not self._series(WEIR):
            return ["no traffic"]
        latency = self._latency_ms(WEIR)
        errors = Counter(response.status for response in self.responses if response.status not in (200, 429))
        targets = {
            "bursts": set(self._bursts()) == {LIMIT},
            "honest clients": self._denied() == 0,
            "latency": latency < LATENCY_FLOOR_MS or latency <= LATENCY_RATIO_MAX * self._latency_ms(HAPROXY),
            f"errors by status {dict(errors)}": not errors,
        }
        return [target for target, is_met in targets.items() if not is_met]

    def _series(self, series: str) -> list[Response]:
        return [response for response in self.responses if response.request.series == series]

    def _bursts(self) -> list[int]:
        requests = (one.request for one in self.responses if one.request.series not in (WEIR, HAPROXY))
        clients = {request.client for request in requests}
        return [self.upstream_counts[client] for client in clients]

    def _denied(self) -> int:
        return sum(response.status == 429 for response in self._series(WEIR))

    def _latency_ms(self, series: str) -> float:
        """Returns the p99.9 by the nearest rank."""
        seconds = sorted(response.seconds for response in self._series(series))
        return 1000 * seconds[math.ceil(0.999 * len(seconds)) - 1]


def span(counts: Sequence[int]) -> str:
    return "-".join(map(str, sorted({min(counts), max(counts)}))) if counts else ""


def print_header() -> None:
    print_row(COLUMNS)
    print_row(["-" * len(title) for title in COLUMNS])


def print_row(cells: Sequence[str]) -> None:
    print("|", " | ".join(cell.ljust(len(title)) for cell, title in zip(cells, COLUMNS, strict=True)), "|", flush=True)
