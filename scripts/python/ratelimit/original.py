"""Sends the same random calls to Weir and to envoyproxy/ratelimit, and compares answers and statistics."""

import json
import os
import random
import re
from contextlib import suppress
from pathlib import Path

from conformance.report import Report
from processes import wait_until

from .service import Json, Replica, Service, config_map, get, limit, original

CALLS = 600
SEED = 1
DESCRIPTORS = (
    limit("user", 9, {"name": "user"}, metadata={"tier": {"name": "basic"}}),
    limit("user", 20, {"replaces": [{"name": "path"}]}, value="a", metadata={"tier": {"rank": 1}}),
    limit("user", 7, {"unit": "week"}, value="b*", share_threshold=True),
    {"key": "user", "value": "10.0.0.1", "rate_limit": {"unlimited": True}},
    limit(
        "path",
        12,
        {"name": "path", "unit": "month"},
        value="*/x*",
        descriptors=[limit("user", 4, detailed_metric=True)],
    ),
    {"key": "path", "value_to_metric": True, "descriptors": [limit("user", 3, shadow_mode=True)]},
    limit("model", 6, quota_mode=True),
    limit("model", 15, value="a", quota_mode=True),
)
VALUES = ("a", "b1", "b2", "/x", "/y/x:1", "10.0.0.1", "10.0.0.2", "")
SETTINGS: tuple[dict[str, str], ...] = (
    {"LIMIT_RESPONSE_HEADERS_ENABLED": "true"},
    {"STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT": "true", "RESPONSE_DYNAMIC_METADATA": "true"},
    {"QUOTA_MODE": "true", "NEAR_LIMIT_RATIO": "0.5"},
    {"SHADOW_MODE": "true"},
)


def run(report: Report) -> None:
    for settings in SETTINGS:
        name = ", ".join(settings)
        with config_map("edge", *DESCRIPTORS) as files:
            env = files.env | settings | {"USE_PROMETHEUS": "true", "STATS_FLUSH_INTERVAL": "100ms"}
            with original(Path(os.environ["ORIGINAL_BIN"]), env) as (theirs, _), Replica(env) as ours:
                ours.await_health()
                report.equal(f"{name}: /rlconfig", ours.rules(), theirs.rules())
                rng = random.Random(SEED)
                calls = [random_call(rng, index // 100) for index in range(CALLS)]
                answers = [(call, answer(ours, call), answer(theirs, call)) for call in calls]
                differing = [each for each in answers if each[1] != each[2]]
                report.check(f"{name}: {CALLS} answers", not differing, str(differing[0]) if differing else "")
                # There, the statistics of spared descriptors are computed from hits that were not added.
                if "STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT" not in settings:
                    compare_metrics(report, name, ours, theirs)


def random_call(rng: random.Random, generation: int) -> Json:
    """Keys differ within a call: the original reads duplicates before it counts any of them."""
    descriptors = []
    for keys in rng.sample([["user"], ["path"], ["path", "user"], ["model"], ["other"]], rng.randint(1, 3)):
        entries = [{"key": key, "value": rng.choice([*VALUES, f"c{generation}"])} for key in keys]
        descriptor: Json = {"entries": entries}
        if rng.random() < 0.3:
            descriptor["hitsAddend"] = rng.choice([0, 0, "2", 5])
        if rng.random() < 0.15:
            descriptor["limit"] = {"requestsPerUnit": rng.choice([3, 30]), "unit": "YEAR"}
        descriptors.append(descriptor)
    return {
        "domain": rng.choice(["edge"] * 30 + ["unknown", ""]),
        "descriptors": descriptors,
        "hits_addend": rng.choice([0, 1, 2]),
    }


def answer(service: Service, call: Json) -> tuple[int, object]:
    """Without the time to the reset, which may tick between two calls, and without Go's random spacing."""
    status, body = service.post(call)
    body = re.sub(r'(Reset":\s*"|Reset",\s*"value":\s*")\d+', r"\1", body).replace("  ", " ")
    return status, None if status == 400 else json.loads(body)


def compare_metrics(report: Report, name: str, ours: Service, theirs: Service) -> None:
    def page(service: Service) -> set[str]:
        return {
            line for line in get(service.prometheus, "/metrics").splitlines() if line.startswith("ratelimit_service")
        }

    # Weir has the response time before the first gRPC call.
    expected = {line for line in page(ours) if "response_time" not in line}
    with suppress(TimeoutError):
        wait_until("the original has flushed", lambda: page(theirs) == expected, 5)
    difference = sorted(page(theirs) ^ expected)
    report.check(
        f"{name}: {len(expected)} Prometheus series", not difference, str(difference[:8]) if difference else ""
    )
