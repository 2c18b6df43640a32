"""Runs one node under mixed long-lived traffic and reloads. The workloads are in scripts/go/workloads.go."""

import argparse
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import traffic
from certificates import Certificate, make_certificate
from conformance.report import Report, summary
from processes import LOOPBACK, Address, Process, Weir, url, wait_until

MIB = 1 << 20
MEMORY_LIMIT = 512 * MIB
RELOAD_SECONDS = 15


def config(http: Address, grpc: Address, certificate: Certificate, generation: int) -> dict[str, Any]:
    """Each generation changes a limit and a route; every fourth also changes the upstreams."""
    changed = {"connect_timeout": f"{10 + generation // 4 % 2}s"}
    return {
        "listen": [f"{LOOPBACK}:0", certificate.listener()],
        # The default budget in a container with that limit.
        "proxy": {"memory_bytes_max": MEMORY_LIMIT * 85 // 100},
        "rules": [{"name": "per-client", "by": "ip", "windows": [f"{1_000_000 + generation}/minute"]}],
        "upstreams": [
            {"name": "http", "targets": [url(http)], **changed},
            {"name": "grpc", "targets": [url(grpc)], "protocol": "h2", **changed},
        ],
        "routes": [
            {"name": "grpc", "path_prefix": "/weir.Probe/", "upstream": "grpc"},
            {"name": f"http-{generation % 3}", "path_prefix": "/", "upstream": "http"},
        ],
    }


def soak(report: Report, seconds: float, certificate: Certificate) -> None:
    with traffic.servers() as (http, grpc), Weir(config(http, grpc, certificate, 0)) as weir:
        command = traffic.command("soak", f"{seconds:g}", *weir.addresses, certificate.cert)
        with Process("traffic-clients", command) as clients:
            print(f"Client errors are logged in {clients.log}", flush=True)
            reloads = 0
            time.sleep(RELOAD_SECONDS)
            while clients.is_running():
                reloads += 1
                weir.reload(config(http, grpc, certificate, reloads))
                if reloads % 4 == 0:
                    memory, connections = weir.resident_bytes() / MIB, weir.metric("weir_connections")
                    print(f"  {reloads} reloads: {memory:.0f} MiB, {connections:.0f} connections", flush=True)
                time.sleep(RELOAD_SECONDS)
            report.equal("the clients ran to their end", clients.stop(), 0)
        traffic.record(report, clients.log.read_text())
        applied = weir.metric("weir_config_reloads_total", 'outcome="applied"')
        report.check("every reload was applied", applied == reloads, f"{applied:.0f} of {reloads}")
        peak = weir.peak_resident_bytes()
        report.check("peak resident memory is under 512 MiB", peak < MEMORY_LIMIT, f"{peak / MIB:.0f} MiB")
        with suppress(TimeoutError):
            wait_until("the connections are closed", lambda: weir.metric("weir_connections") == 0, seconds=120)
        report.equal("no client connection is left", weir.metric("weir_connections"), 0)
        print(f"The node used {weir.cpu_time().total:.0f} s of CPU time.")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=30)
    minutes = parser.parse_args().minutes
    if not minutes >= 1:
        parser.error("--minutes must be at least 1, so that every workload runs")
    report = Report("soak")
    with tempfile.TemporaryDirectory(prefix="soak.") as directory:
        soak(report, minutes * 60, make_certificate(Path(directory), "localhost"))
    report.end()
    print(summary([report], "soak"))
    return 1 if report.failed else 0


if __name__ == "__main__":
    sys.exit(main())
