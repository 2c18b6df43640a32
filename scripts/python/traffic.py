"""Runs the Go clients and servers of scripts/go."""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from conformance.report import Report
from processes import Address, Process, free_address


def command(*args: str | Path | Address) -> list[str]:
    words = ["{}:{}".format(*arg) if isinstance(arg, tuple) else str(arg) for arg in args]
    return [os.environ["TRAFFIC_BIN"], *words]


@contextmanager
def servers() -> Iterator[tuple[Address, Address]]:
    """Starts the HTTP/1.1 server and the gRPC server, and yields their addresses."""
    addresses = free_address(), free_address()
    with Process("traffic-servers", command("serve", *addresses)) as process:
        for address in addresses:
            process.await_listening(address)
        yield addresses


def record(report: Report, output: str, prefix: str = "") -> None:
    """Records the results that a client printed. Other lines describe its failures."""
    results = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    if not results:
        report.check(f"{prefix}the client reported results", False, output[-1000:])
    for result in results:
        report.check(prefix + result["name"], result["passed"], result["detail"])
