"""The memory of the authentication cache under a million valid keys."""

import json
import time

from processes import Process, free_address, log_file, metric, stopped_after, url

from .cluster import NODES, Cluster, cluster, text

KEYS = 1_000_000
CACHE_MIB = 32
LOAD = """
local sent = 0
request = function()
  sent = sent + 1
  return wrk.format("GET", "/", {["x-api-key"] = "%s-" .. wrk.port .. "-" .. sent})
end
"""
NGINX = """
daemon off; master_process off; pid %s.pid; error_log stderr; events {}
http {
  access_log off; keepalive_requests 1000000000;
  server {
    listen %s; add_header x-customer $http_x_api_key; add_header x-plan free;
    if ($http_x_api_key ~ ^denied) { return 401; }
    return 204;
  }
}
"""


def send(nodes: Cluster, outcome: str, keys: int) -> list[int]:
    """Sends at least `keys` distinct keys with this `outcome`, and returns the memory of each node."""
    script = log_file("load.", ".lua")
    script.write_text(LOAD % outcome)
    loads = [Process("wrk", ["wrk", "-t1", "-c8", "-d1h", "-s", script, url(address)]) for address in nodes.listen]
    with stopped_after(*loads):
        while min(metric(admin, "weir_external_auth_requests_total", outcome) for admin in nodes.admin) < keys / NODES:
            if not all(process.is_running() for process in loads):
                raise RuntimeError("the load generator has stopped")
            time.sleep(1)
    return [process.anonymous_bytes() for process in nodes.processes]


def run() -> bool:
    address = free_address()
    file = log_file("nginx.", ".conf")
    file.write_text(NGINX % (file, text(address)))
    cache = {"headers": "x-api-key", "ttl": "1h"}
    auth = {"upstream": "backend", "copy_headers": ["x-customer", "x-plan"], "cache": cache}
    config = {
        "upstreams": [{"name": "backend", "targets": url(address)}],
        "routes": [{"name": "api", "respond": {"body": "ok"}, "external_auth": auth}],
    }
    with Process("nginx", ["nginx", "-e", "stderr", "-c", file]) as nginx, cluster(json.dumps(config)) as nodes:
        nginx.await_listening(address)
        before = send(nodes, "denied", 10_000)
        after = send(nodes, "allowed", KEYS)
    grown = max(end - start for start, end in zip(before, after, strict=True)) / 2**20
    print(f"{KEYS:,} valid keys added at most {grown:.1f} MiB to a node; the bound is {CACHE_MIB} MiB")
    return grown <= CACHE_MIB
