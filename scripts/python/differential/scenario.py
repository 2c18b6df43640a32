"""Generates rules, requests and one fault from a seed."""

import random
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Any

FAULT_AT = 1.0
THROTTLE_SECONDS = 4.0
# Limits are exact again this long after a fault.
RECOVERY_SECONDS = 2.0


class Fault(Enum):
    NONE = "no fault"
    STALL = "one node stalls"
    SLOW_NODE = "one node is throttled in a crowd"
    SLOW_CLUSTER = "all nodes are throttled in a crowd"
    REWRITE = "the rate is changed"


class Kind(Enum):
    WINDOW = "window"
    BUCKET = "bucket"
    CONCURRENCY = "concurrency"
    FAILED_LOGINS = "failed logins"


@dataclass(frozen=True)
class Request:
    at: float
    node: int
    client: str
    # The upstream's delay and status.
    lasts: float = 0.0
    status: int = 401
    path: str = "/"
    cost: int = 1


@dataclass
class Scenario:
    seed: int
    nodes: int
    kind: Kind
    size: int
    fault: Fault
    faulty_node: int
    fault_ends_at: float
    has_shared_limit: bool
    cost_max: int = 1
    requests: list[Request] = field(default_factory=list)

    def rules(self, *, is_rewritten: bool = False) -> list[dict[str, Any]]:
        limits: dict[Kind, dict[str, Any]] = {
            Kind.WINDOW: {"windows": f"{self.size}/year"},
            Kind.BUCKET: {"rate": "11/hour" if is_rewritten else "10/hour", "burst": self.size},
            Kind.CONCURRENCY: {"concurrent": self.size},
            Kind.FAILED_LOGINS: {"windows": f"{self.size}/year", "hits": {"statuses": [401]}},
        }
        # Rule IDs are hashes of their names.
        own = {"name": f"own-{self.seed}", "by": "header:x-client", **limits[self.kind]}
        if self.cost_max > 1:
            own["hits"] = {"request_header": "x-cost"}
        shared = {"name": f"all-{self.seed}", "by": "all", "route": ["shared"], "concurrent": 2 * self.size + 50}
        return [own, shared] if self.has_shared_limit else [own]

    def __str__(self) -> str:
        shared = " and a shared limit" if self.has_shared_limit else ""
        fault = f"{self.fault.value} (node {self.faulty_node}, {self.fault_ends_at - FAULT_AT:g} s)"
        costs = f" with costs up to {self.cost_max}" if self.cost_max > 1 else ""
        return f"seed {self.seed}: {self.nodes} nodes, {self.kind.value} of {self.size}{costs}{shared}, {fault}"


def generate(seed: int, faults: list[Fault]) -> Scenario:
    rng = random.Random(seed)
    fault, nodes = faults[seed % len(faults)], rng.choice([3, 4, 5])
    lasts = {
        Fault.STALL: rng.choice([0.1, 0.25, 0.4, 0.6, 1.5]),
        Fault.SLOW_NODE: THROTTLE_SECONDS,
        Fault.SLOW_CLUSTER: THROTTLE_SECONDS,
    }.get(fault, 0.0)
    kind = Kind.BUCKET if fault is Fault.REWRITE else list(Kind)[seed // len(faults) % len(Kind)]
    size, faulty_node = rng.choice([3, 12, 20]), rng.choice([0, 0, nodes - 1])
    scenario = Scenario(seed, nodes, kind, size, fault, faulty_node, FAULT_AT + lasts, rng.random() < 0.5)
    end = scenario.fault_ends_at + RECOVERY_SECONDS + 1
    # A slot stays taken until the client's last request has been decided.
    hold = 3.0 if kind is Kind.CONCURRENCY else 0.0

    def add(at: float, client: str, copies: int, **more: Any) -> None:
        scenario.requests += [Request(at, rng.randrange(nodes), client, **more) for _ in range(copies)]

    for step in range(int(2 * end)):
        at = 0.05 + step / 2
        add(at, f"burst-{step}", 3 * size, lasts=hold)
        add(at + 0.25, "heavy", 60, lasts=0.1, path="/shared")
        page = 20 if kind is Kind.FAILED_LOGINS else 1
        add(at + 0.25, f"innocent-{step}", page, lasts=0.05, status=200, path="/shared")
    scenario.requests += [Request(0.3, faulty_node, "returning", lasts=hold)] * size
    add(FAULT_AT + 0.1, "returning", 2 * size)
    if kind in (Kind.WINDOW, Kind.BUCKET):
        scenario.cost_max = min(size, rng.choice([1, 1, 3, 5]))
        scenario.requests = [replace(one, cost=rng.randint(1, scenario.cost_max)) for one in scenario.requests]
    return scenario
