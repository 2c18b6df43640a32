"""The cluster under test, and the faults that it reports."""

import json
import signal
import time
import urllib.request
from collections.abc import Callable

from local_cluster import Cluster
from processes import Address, Process, metric, metrics, url

from ..contestants import scratch
from .preload import Preload
from .tables import Table

FAULT_METRICS = (
    "weir_problems",
    "weir_burst_protection_degraded",
    "weir_lease_stalls_total",
    "weir_gossip_lags_total",
    "weir_confirmation_waits_overdue_total",
    "weir_capacity_losses_total",
    "weir_bucket_levels_dropped_total",
    "weir_rule_overflow_denied_total",
    "weir_excess_hits_total",
)
# These only state what the operator did: a runtime change, and a reload or switch that has not reached all nodes.
EXPECTED_FINDINGS = ('"limits-changed"', '"configuration-differs"', '"modes-differ"')
WAIT_SECONDS_MAX = 120
# Each look costs the nodes a scrape.
POLL_SECONDS = 0.1
SCRAPE_INTERVAL_SECONDS = 1


class ObservedCluster(Cluster):
    """Nodes with snapshots and the preloaded library."""

    def __init__(self, table: Table, upstream: Address, preload: Preload):
        self._directory = scratch()
        config = self._directory / "weir.yaml"
        config.write_text(json.dumps(table.config(upstream)))
        super().__init__(config, env=preload.env)
        self._table, self._upstream = table, upstream
        self._scraped_at = 0.0
        self.names_by_pid: dict[int, str] = {}
        self._samples: dict[int, dict[str, float]] = {}
        self._faults: set[str] = set()

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        for snapshot in self._directory.glob("*.snapshot*"):
            snapshot.unlink()

    def metric(self, name: str, label: str = "") -> list[float]:
        return [metric(admin, name, label) for admin in self.admin]

    def change(self, method: str, path: str, body: object, node: int = 0) -> None:
        data = json.dumps(body).encode()
        request = urllib.request.Request(url(self.admin[node]) + path, data, method=method)
        urllib.request.urlopen(request, timeout=30).close()

    def reload_with_doubled_limits(self) -> None:
        self._config.write_text(json.dumps(self._table.config(self._upstream, limit_factor=2)))
        for process in self.processes:
            process.signal(signal.SIGHUP)
        self.wait_until("all nodes have reloaded", lambda: all(self.metric("weir_config_reloads_total", "applied")))

    def by_age(self) -> list[int]:
        """Returns the nodes from the oldest, which is the arbiter."""
        return sorted(range(len(self.admin)), key=lambda node: self.get(node, "/v1/peers")["self"]["generation"])

    def wait_until(self, what: str, condition: Callable[[], bool], seconds: float = WAIT_SECONDS_MAX) -> None:
        """Watches for faults while it waits."""
        deadline = time.monotonic() + seconds
        while not condition():
            if time.monotonic() > deadline:
                raise TimeoutError(f"{what}: not within {seconds:g} s; counters: {self.metric('weir_keys_live')}")
            if time.monotonic() > self._scraped_at + SCRAPE_INTERVAL_SECONDS:
                self._read_faults()
            time.sleep(POLL_SECONDS)

    def take_faults(self) -> set[str]:
        """Returns the fault metrics that have risen since the last call."""
        self._read_faults()
        faults, self._faults = self._faults, set()
        return faults

    def _read_faults(self) -> None:
        self._scraped_at = time.monotonic()
        for process, admin in zip(self.processes, self.admin, strict=True):
            lines = (line.rpartition(" ") for line in metrics(admin).splitlines() if line.startswith(FAULT_METRICS))
            samples = {series: float(value) for series, _, value in lines}
            before = self._samples.get(process.pid, {})
            self._samples[process.pid] = samples
            for series, value in samples.items():
                if value > before.get(series, 0) and not any(code in series for code in EXPECTED_FINDINGS):
                    self._faults.add(series.split('"')[1] if series.startswith("weir_problems") else series)

    def _node_flags(self, node: int) -> dict[str, object]:
        return {**super()._node_flags(node), "--snapshot": self._directory / f"{node}.snapshot"}

    def _start(self, node: int) -> Process:
        process = super()._start(node)
        self.names_by_pid[process.pid] = process.name
        return process

    def _stop(self, node: int) -> None:
        self._read_faults()
        super()._stop(node)
