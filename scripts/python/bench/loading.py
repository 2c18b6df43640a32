"""Measures how the time to load a configuration grows with its size."""

import signal
import time
from collections.abc import Callable
from statistics import median
from typing import Any

from processes import LOOPBACK, Weir, gateway_config, stopped_after, url

Sections = dict[str, Any]

# Each shape is measured at its full size, and at this fraction of it.
DIVISOR = 8
UNUSED_ADDRESS = (LOOPBACK, 9)


def rule_per_route(count: int) -> Sections:
    route = {"upstream": "app", "auth": {"from": "header:x-api-key"}}
    rule = {"by": "consumer", "windows": "100/minute"}
    return {
        "consumers": [{"name": "acme", "keys": [f"sha256:{1:064x}"]}],
        "routes": [{"name": f"route-{n}", "path_prefix": f"/api/{n}", **route} for n in range(count)],
        "rules": [{"name": f"rule-{n}", "route": f"route-{n}", **rule} for n in range(count)],
    }


def upstream_per_route(count: int) -> Sections:
    upstream = {"targets": [url(UNUSED_ADDRESS)], "health": {"path": "/", "interval": "1h"}}
    return {
        "upstreams": [{"name": f"app-{n}", **upstream} for n in range(count)],
        "routes": [{"name": f"route-{n}", "path_prefix": f"/api/{n}", "upstream": f"app-{n}"} for n in range(count)],
    }


SHAPES: list[tuple[str, Callable[[int], Sections], int]] = [
    ("routes, each with a rule by consumer", rule_per_route, 8_000),
    ("upstreams with health checks", upstream_per_route, 1_000),
]


def reload_seconds(sections: Sections, rounds: int) -> float:
    """Returns the median time from the signal to the log line of a reload."""
    weir = Weir(gateway_config(UNUSED_ADDRESS, proxy={"workers": 1}, **sections))
    times = []
    with stopped_after(weir):
        for done in range(rounds):
            started = time.monotonic()
            weir.signal(signal.SIGHUP)
            while weir.log.read_text().count("configuration reloaded") == done:
                if time.monotonic() > started + 120:
                    raise TimeoutError("the node does not reload")
                time.sleep(0.002)
            times.append(time.monotonic() - started)
    return median(times)


def print_table(rounds: int) -> None:
    print(f"| Configuration | Reload, ms | Relative to 1/{DIVISOR} of the size |\n|---|---|---|")
    for title, shape, size in SHAPES:
        small, large = (reload_seconds(shape(count), rounds) for count in (size // DIVISOR, size))
        print(f"| {size:,} {title} | {large * 1000:,.0f} | {large / small:.1f} |", flush=True)
