"""Usage reports and runtime limits for many clients."""

import csv
import http.client
import json
import signal
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from processes import Address, Process, free_address, log_file, stopped_after, url, weir_binary

from .cluster import NODES, Cluster, cluster, text

CLIENTS = 100_000
CHANGES = 10_000
# Each wrk creates its third of the clients at full speed. It then slows down, to leave CPU time for the restarts,
# and alternates between a new client and one of any node.
LOAD = """
local node, clients, sent = %d, %d, 0
delay = function() return 3 * sent > clients and 80 or 0 end
request = function()
  local client = 3 * sent + node
  if client > clients + 2 and sent %% 2 == 0 then client = sent * 7919 %% clients end
  sent = sent + 1
  return wrk.format("GET", "/", {["x-customer"] = "customer-" .. client})
end
"""
NGINX = """
daemon off; master_process off; pid %(log)s.pid; error_log stderr; events {}
http {
  log_format customer $http_x_customer; access_log %(log)s customer; keepalive_requests 1000000000;
  server { listen %(address)s; return 200 ok; }
}
"""


def configuration(upstream: Address) -> str:
    rule = {"name": "plan", "by": "header:x-customer", "windows": "1000000/year", "report": True}
    return json.dumps({"upstreams": [{"name": "app", "targets": url(upstream)}], "rules": [rule]})


@contextmanager
def counting_upstream() -> Iterator[tuple[Address, Path]]:
    """Starts an nginx that logs the customer of each request."""
    address, log, config = free_address(), log_file("upstream.", ".log"), log_file("nginx.", ".conf")
    config.write_text(NGINX % {"log": log, "address": text(address)})
    with Process("nginx", ["nginx", "-e", "stderr", "-c", config]) as nginx:
        nginx.await_listening(address)
        yield address, log


def load(nodes: Cluster, node: int) -> Process:
    script = log_file("load.", ".lua")
    script.write_text(LOAD % (node, CLIENTS))
    return Process("wrk", ["wrk", "-t1", "-c8", "-d1h", "--timeout=30s", "-s", script, url(nodes.listen[node])])


def export(nodes: Cluster, node: int) -> Counter[str]:
    command = [str(weir_binary()), "usage", "--rule", "plan", "--admin", text(nodes.admin[node])]
    rows = csv.DictReader(subprocess.check_output(command, text=True).splitlines())
    return Counter({row["client"]: int(row["used"]) for row in rows})


def usage() -> bool:
    with counting_upstream() as (upstream, log), cluster(configuration(upstream)) as nodes:

        def served() -> Counter[str]:
            return Counter(log.read_text().split())

        def await_clients(count: int) -> None:
            while len(served()) < count:
                if not all(process.is_running() for process in loads):
                    raise RuntimeError("the load generator has stopped")
                time.sleep(5)

        loads = [load(nodes, node) for node in range(NODES)]
        with stopped_after(*loads):
            await_clients(CLIENTS)
            for node in range(NODES):
                before, started = served().total(), time.monotonic()
                nodes.restart(node)
                print(f"node-{node} restarted in {time.monotonic() - started:.1f} s", end=", ")
                print(f"while the upstream served {served().total() - before:,} requests", flush=True)
            # A request that the load generator abandons is counted, but may never reach the upstream.
            for process in loads:
                process.signal(signal.SIGSTOP)
            try:
                return all([compare(nodes, node, served) for node in range(NODES)])
            finally:
                for process in loads:
                    process.signal(signal.SIGCONT)


def compare(nodes: Cluster, node: int, served: Callable[[], Counter[str]]) -> bool:
    """Waits up to 30 s for the counts in transit."""
    deadline = time.monotonic() + 30
    while True:
        started = time.monotonic()
        exported = export(nodes, node)
        seconds, expected = time.monotonic() - started, served()
        if exported == expected or started > deadline:
            break
    wrong = sum(exported[client] != expected[client] for client in {*exported, *expected})
    print(f"node-{node} exports {exported.total():,} hits of {len(exported):,} clients in {seconds:.1f} s", end="; ")
    print(f"the upstream served {expected.total():,}; {wrong} clients differ", flush=True)
    return wrong == 0


def changes() -> bool:
    with counting_upstream() as (upstream, _), cluster(configuration(upstream)) as nodes:
        milliseconds, unconfirmed = [], 0
        for client in range(CHANGES):
            body = json.dumps({"client": f"customer-{client}", "windows": [f"{client + 1}/year"]})
            started, admin = time.monotonic(), http.client.HTTPConnection(*nodes.admin[client % NODES])
            admin.request("PUT", "/v1/limits/plan/client", body)
            unconfirmed += bool(json.load(admin.getresponse())["unaware"])
            milliseconds.append(1000 * (time.monotonic() - started))
            admin.close()
        percentiles = statistics.quantiles(milliseconds, n=100)
        print(f"{CHANGES:,} changes, {unconfirmed} unconfirmed: p50 {percentiles[49]:.1f} ms", end=", ")
        print(f"p99 {percentiles[98]:.1f} ms, maximum {max(milliseconds):.0f} ms", flush=True)
        for node in range(NODES):
            nodes.restart(node)
        kept = [nodes.get(node, "/v1/overrides?limit=1")["total"] for node in range(NODES)]
        print(f"after a rolling restart, the nodes have {kept}")
        return unconfirmed == 0 and kept == [CHANGES] * NODES
