"""Measures the resident anonymous memory of a node with a large configuration."""

import json
import re
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from processes import LOOPBACK, Weir, gateway_config, stopped_after

from .contestants import scratch

# Time for the node to free the previous configuration.
SETTLE_SECONDS = 2


def configurations() -> Iterator[tuple[str, dict[str, Any]]]:
    def consumers(count: int) -> list[dict[str, Any]]:
        return [{"name": f"c{n}", "groups": [f"g{n % 5}"], "keys": [f"sha256:{n:064x}"]} for n in range(count)]

    def routes(count: int, key: str, suffix: str = "") -> list[dict[str, Any]]:
        return [
            {"name": f"route-{n}", "hosts": ["a.test"], key: f"/api/{n}{suffix}", "upstream": "app"}
            for n in range(count)
        ]

    file = scratch() / "consumers.json"
    file.write_text(json.dumps({"consumers": consumers(100_000)}))
    auth = {"all_routes": {"auth": "on"}}
    yield "One route", {}
    yield "100,000 consumers in `consumers_file`", {**auth, "consumers_file": str(file)}
    yield "20,000 consumers inline", {**auth, "consumers": consumers(20_000)}
    yield "10,000 routes", {"routes": routes(10_000, "path_prefix")}
    yield "1,000 routes with `path_regex`", {"routes": routes(1_000, "path_regex", "(/[0-9]+)?")}


def usage(weir: Weir) -> tuple[float, float]:
    """Returns the current and the peak usage in MB."""
    time.sleep(SETTLE_SECONDS)
    status = Path(f"/proc/{weir.pid}/status").read_text()
    size = {name: int(kib) * 1024 / 1e6 for name, kib in re.findall(r"(\w+):\s*(\d+) kB", status)}
    return size["RssAnon"], size["VmHWM"] - size["RssFile"]


def print_table() -> None:
    print("| Configuration | After startup, MB | Peak | After a reload |\n|---|---|---|---|")
    for title, sections in configurations():
        weir = Weir(gateway_config((LOOPBACK, 9), proxy={"workers": 1}, **sections))
        with stopped_after(weir):
            started, _ = usage(weir)
            weir.signal(signal.SIGHUP)
            weir.await_output("configuration reloaded")
            reloaded, peak = usage(weir)
        print(f"| {title} | {started:.0f} | {peak:.0f} | {reloaded:.0f} |", flush=True)
