"""The kinds of counter tables, and their configurations."""

from dataclasses import dataclass
from typing import Any

from processes import Address, url

from ..contestants import PATH

HOUR, DAY = 3600, 86400
# The limit of the clients that are judged. Its period is a day, so that nothing resets or refills during a run.
LIMIT = 20
DEFAULT_MAX_KEYS = 1_000_000
# Room for the counters of the clients that are judged.
SPARE_KEYS = 50_000
STEADY_PATH = f"{PATH}/small"
BURST_PATH = f"{PATH}/counted"

# One hit of 100 is not a small count, so it is replicated at once.
CROWD_LIMIT = 100
# Slow enough that no bucket refills during a run.
CROWD_TOKENS_PER_DAY = 20
PROBES: dict[str, dict[str, Any]] = {
    "fixed": {"mode": "gossip", "windows": [f"{LIMIT}/day"]},
    "sliding": {"mode": "gossip", "windows": [f"{LIMIT}/day"], "algorithm": "sliding"},
    "bucket": {"mode": "gossip", "rate": f"{LIMIT}/day", "burst": LIMIT},
    "bounded": {"mode": "bounded", "windows": [f"{LIMIT}/day"]},
}


@dataclass(frozen=True)
class Kind:
    options: dict[str, Any]
    """More settings for the rules that fill the table."""
    probes: tuple[str, ...] = ("fixed",)
    """The rules that get bursts in turn. Steady traffic has the limit of the first."""
    modes: tuple[str, ...] = ("local", "gossip")
    """The modes to switch to. The last is the configured one."""
    counters_per_hit: int = 1
    capacity_share: float = 1
    """The part of `limits.max_keys` that this kind can use."""
    retained_periods: float = 0
    """How long the last counters outlive their window."""
    has_windows: bool = True

    @property
    def is_bounded(self) -> bool:
        return self.modes[-1] == "bounded"


KINDS = {
    "fixed": Kind({}),
    "sliding": Kind({"algorithm": "sliding"}, probes=("sliding",), retained_periods=1),
    "reports": Kind({"report": True}, counters_per_hit=2, retained_periods=9 / 8),
    "bounded": Kind({}, probes=("fixed", "bounded"), modes=("gossip", "bounded")),
    "buckets": Kind({}, probes=("bucket", "fixed"), capacity_share=1 / 4, has_windows=False),
}


@dataclass(frozen=True)
class Table:
    name: str
    size: int
    rule_count: int
    period: int = HOUR
    """In seconds. An hour is the shortest window in snapshots."""

    @property
    def kind(self) -> Kind:
        return KINDS[self.name]

    @property
    def rules(self) -> list[str]:
        return [f"crowd-{number}" for number in range(self.rule_count)]

    @property
    def counters_per_client(self) -> int:
        return self.rule_count * self.kind.counters_per_hit

    @property
    def clients(self) -> int:
        return int(self.size * self.kind.capacity_share) // self.counters_per_client

    @property
    def counters(self) -> int:
        return self.clients * self.counters_per_client

    def config(self, upstream: Address, limit_factor: int = 1) -> dict[str, Any]:
        kind = self.kind
        limit: dict[str, Any] = (
            {"windows": [f"{CROWD_LIMIT * limit_factor}/{self.period}s"]}
            if kind.has_windows
            else {"rate": f"{CROWD_TOKENS_PER_DAY * limit_factor}/day"}
        )
        paths = {"steady": STEADY_PATH, **{probe: f"{BURST_PATH}/{probe}" for probe in kind.probes}}
        rules = [
            *({"name": name, "route": "crowd", **limit, **kind.options} for name in self.rules),
            *({"name": probe, "route": probe, **PROBES[probe]} for probe in kind.probes),
            {"name": "steady", "route": "steady", **PROBES[kind.probes[0]]},
        ]
        config: dict[str, Any] = {
            "upstreams": [{"name": "app", "targets": [url(upstream)]}],
            "routes": [
                {"name": "crowd", "path": "/", "respond": {"body": "~"}},
                *({"name": name, "path": path, "upstream": "app"} for name, path in paths.items()),
            ],
            "rules": [{"by": "header:x-client", **rule} for rule in rules],
        }
        if kind.is_bounded:
            config |= {"sync": {"mode": "bounded"}, "bounded": {"allow_long_windows": True, "min_roster": 3}}
        if self.size + SPARE_KEYS > DEFAULT_MAX_KEYS:
            config["limits"] = {"max_keys": self.size * DEFAULT_MAX_KEYS // (DEFAULT_MAX_KEYS - SPARE_KEYS)}
        return config
