"""What happens to the cluster. Each event checks that it took effect."""

import math
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from urllib.error import HTTPError
from urllib.parse import urlencode

from processes import Address

from .cluster import ObservedCluster
from .preload import Preload
from .report import Event
from .tables import Table
from .traffic import Traffic

# The counters that a node gets at once, and that the cluster gets per second. At twice this rate, three nodes and their
# clients saturate two cores, which the nodes report as lag.
FILL_BATCH = 1_000
FILLED_PER_SECOND = 50_000
PAGE_PATHS = ("/v1/status", "/v1/traffic", "/v1/limits?limit=100&sort=share")
PAGE_REFRESH_SECONDS = 2
SWEEP_DELAY_SECONDS = 10
# Covers the work that an event defers, and the timeout after which peers would report it.
AFTERMATH_SECONDS = 1


@dataclass
class Run:
    table: Table
    cluster: ObservedCluster
    traffic: Traffic
    preload: Preload
    seconds_min: float
    events: list[Event] = field(default_factory=list)

    @contextmanager
    def measure(self, name: str) -> Iterator[Event]:
        """Events adjoin, so that every request and gap belongs to one."""
        began = time.monotonic()
        event = Event(name, self.events[-1].ended if self.events else began, min(self.counters()))
        self.events.append(event)
        try:
            try:
                yield event
            except HTTPError as error:
                event.faults.add(f"{error.url}: {error.code} {error.read().decode().strip()}")
            event.seconds = event.seconds or time.monotonic() - began
            self.observe(max(AFTERMATH_SECONDS, began + self.seconds_min * event.has_traffic - time.monotonic()))
            event.resident_bytes = max(process.resident_bytes() for process in self.cluster.processes)
            event.faults |= self.cluster.take_faults()
        finally:
            event.ended = time.monotonic()

    def observe(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        self.cluster.wait_until("the observation ends", lambda: time.monotonic() >= end, math.inf)

    def counters(self) -> list[float]:
        return self.cluster.metric("weir_keys_live")

    def await_counters(self, count: float) -> None:
        self.cluster.wait_until(f"all nodes have {count:,.0f} counters", lambda: min(self.counters()) >= count)


def fill(run: Run) -> None:
    table, nodes = run.table, run.cluster.listen
    step = max(1, int(FILL_BATCH * table.kind.capacity_share) // table.counters_per_client)
    with run.measure("fill") as event:
        event.has_traffic = False
        began = time.monotonic()
        for batch, first in enumerate(range(0, table.clients, step)):
            time.sleep(max(0, began + batch * FILL_BATCH / FILLED_PER_SECOND - time.monotonic()))
            count_once(nodes[batch % len(nodes)], range(first, min(first + step, table.clients)))
        run.await_counters(table.counters)
        event.counters = min(run.counters())
    run.traffic.send_to(nodes)


def count_once(node: Address, clients: range) -> None:
    with socket.create_connection(node, timeout=30) as stream:
        stream.sendall(b"".join(b"GET / HTTP/1.1\r\nHost: a\r\nX-Client: %d\r\n\r\n" % one for one in clients))
        received = b""
        while received.count(b"\r\n\r\n") < len(clients) and (data := stream.recv(1 << 20)):
            received += data
    if (admitted := received.count(b"HTTP/1.1 200")) != len(clients):
        raise RuntimeError(f"only {admitted} of {len(clients)} new clients were admitted")


def scrape(run: Run) -> None:
    # Scrapes run during all events. This one has nothing else, and so serves as the control.
    with run.measure("scrape"):
        run.counters()


def page(run: Run) -> None:
    with run.measure("page") as event, ThreadPoolExecutor() as browser:
        for pause in (PAGE_REFRESH_SECONDS, 0):
            began = time.monotonic()
            *_, ranking = browser.map(lambda path: run.cluster.get(1, path), PAGE_PATHS)
            event.seconds = max(event.seconds, time.monotonic() - began)
            if not ranking["limits"]:
                raise RuntimeError("the admin page lists no clients")
            run.observe(pause)


def snapshot(run: Run) -> None:
    cluster = run.cluster
    with run.measure("snapshot"):
        began = int(run.preload.now())
        # A node saves a snapshot soon after a reset, which spares waiting for the interval.
        for node in range(len(cluster.admin)):
            cluster.change("POST", "/v1/limits/steady/reset", {"client": "absent"}, node)
        cluster.wait_until(
            "all nodes have saved their counters",
            lambda: (
                min(cluster.metric("weir_snapshot_timestamp_seconds")) >= began
                and min(cluster.metric("weir_snapshot_counts")) >= run.table.counters
            ),
        )


def export(run: Run) -> None:
    if "report" not in run.table.kind.options:
        return
    with run.measure("export"):
        query, used = {"rule": run.table.rules[0], "limit": 10_000}, 0
        while True:
            report = run.cluster.get(0, f"/v1/usage?{urlencode(query)}")
            used += sum(row["used"] for row in report["usage"])
            if not report.get("next"):
                break
            query["cursor"] = report["next"]
        if used != run.table.clients:
            raise RuntimeError(f"the export has {used:,} of {run.table.clients:,} hits")


def change_limit(run: Run) -> None:
    with run.measure("limit"):
        run.cluster.reload_with_doubled_limits()
        # Only one rule gets a runtime change, because each of those waits for a snapshot.
        limit = "300/hour" if run.table.kind.has_windows else "60/day burst 60"
        run.cluster.change("PUT", f"/v1/limits/{run.table.rules[0]}", {"windows": [limit]})
        run.cluster.wait_until("all nodes have the change", lambda: all(run.cluster.metric("weir_limits_changed")))


def change_mode(run: Run) -> None:
    def switch(mode: str) -> None:
        run.cluster.change("PUT", "/v1/mode", {"mode": mode})
        run.cluster.wait_until(f"the mode is {mode}", lambda: all(run.cluster.metric("weir_sync_mode", mode)))

    other, configured = run.table.kind.modes
    with run.measure("mode"):
        switch(other)
        run.observe(AFTERMATH_SECONDS)
        switch(configured)


def join_and_leave(run: Run) -> None:
    with run.measure("join"):
        run.cluster.add("node-3")
        run.traffic.send_to(run.cluster.listen)
        run.await_counters(run.table.counters)
    with run.measure("leave"):
        run.traffic.send_to(run.cluster.listen[:-1])
        run.cluster.remove_last()


def restart(run: Run, name: str, node: int) -> None:
    nodes = run.cluster.listen
    with run.measure(name):
        run.traffic.send_to([address for address in nodes if address != nodes[node]])
        run.cluster.restart(node)
        run.traffic.send_to(nodes)
        run.await_counters(run.table.counters)


def end_window(run: Run) -> None:
    end = run.preload.midnight + run.table.period
    with run.measure("window"):
        if run.preload.now() > end:
            raise RuntimeError("the window ended before the table was full; raise --window-seconds")
        run.observe(end + 1 - run.preload.now())
    removal = end + run.table.period * run.table.kind.retained_periods + SWEEP_DELAY_SECONDS
    with run.measure("sweep") as event:
        run.observe(removal - run.preload.now())
        run.cluster.wait_until("the counters are removed", lambda: max(run.counters()) <= run.traffic.clients_max())
        event.seconds = run.preload.now() - removal


# The events within one window, in the order in which they run.
EVENTS: dict[str, Callable[[Run], None]] = {
    "scrape": scrape,
    "page": page,
    "snapshot": snapshot,
    "export": export,
    "limit": change_limit,
    "mode": change_mode,
    "join": join_and_leave,
    "restart": lambda run: restart(run, "restart", run.cluster.by_age()[-1]),
    "arbiter": lambda run: restart(run, "arbiter", run.cluster.by_age()[0]),
}
