"""Holds each proxy of docs/keep-your-proxy.md at a fixed rate. Fails on an error, or if the cost per request grows."""

import argparse
import os
import re
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from conformance.report import Report
from processes import NEVER_DENIES, Process, free_address, url
from proxy_examples import FORWARD_AUTH, HOP, Deployment, await_serving, examples

from .load import cpu_time

EXAMPLES = ("traefik-auth.yaml", "traefik-hop.yaml", "Caddyfile", "haproxy.cfg", "nginx.conf")
# Linux reuses ports in TIME_WAIT for 127.0.0.0/8, which would hide their exhaustion.
NETWORK = 'ip link set lo up && ip address add 10.0.0.1/24 dev lo && exec "$@"'
NODES, APP = ("10.0.0.11", "10.0.0.12", "10.0.0.13"), "10.0.0.20"
UPSTREAM = "events {} http { server { listen 8080; keepalive_requests 1000000000; return 200 ok; } }"
CONNECTIONS = 50
# A search for a free port multiplies the cost, and noise does not.
GROWTH_MAX = 1.5
TIME_WAIT = "06"


@dataclass(frozen=True)
class Sample:
    """The state at one time of the run."""

    unix_micros: float
    cpu_seconds: float
    """Of the proxy and the nodes."""
    time_wait: int
    time_wait_to_weir: int
    time_wait_to_app: int


def sample(processes: list[Process], deployed: Deployment) -> Sample:
    micros, cpu = time.time() * 1e6, cpu_time(processes).total
    tables = (path.read_text() for path in Path("/proc/net").glob("tcp*"))
    sockets = [line.split() for table in tables for line in table.splitlines()]
    remote_ports = [int(fields[2].partition(":")[2], 16) for fields in sockets if fields[3] == TIME_WAIT]
    to_weir = sum(remote_ports.count(deployed.ports[port]) for port in (FORWARD_AUTH, HOP))
    return Sample(micros, cpu, len(remote_ports), to_weir, remote_ports.count(deployed.app[1]))


def hold(name: str, rate: int, seconds: int) -> bool:
    """Compares the second tenth of the run with the ninth."""
    page = examples()
    with Deployment(free_address(), keeps_addresses=True) as deployed:
        upstream, address = deployed.proxy("nginx.conf", UPSTREAM)
        await_serving(upstream, address)
        deployed.app = (APP, address[1])
        nodes = deployed.weir(page["weir.yaml"].replace("100/minute", NEVER_DENIES), NODES)
        # nginx closes a client's connection after 1,000 requests, and h2load does not open another.
        proxy, address = deployed.proxy(name, page[name].replace("\nhttp {", "\nhttp { keepalive_requests 1000000000;"))
        await_serving(proxy, address)
        log = deployed.directory / "requests.tsv"
        argv = ["h2load", "--h1", f"--clients={CONNECTIONS}", f"--rps={rate / CONNECTIONS}", f"--duration={seconds}"]
        samples, began = [], time.monotonic()
        with subprocess.Popen([*argv, f"--log-file={log}", url(address)], stdout=subprocess.PIPE, text=True) as load:
            for tenth in (1, 2, 8, 9):
                time.sleep(max(0, began + seconds * tenth / 10 - time.monotonic()))
                samples.append(sample([proxy, *nodes], deployed))
            output = load.communicate()[0]
        starts = [int(line.split()[0]) for line in log.read_text().splitlines()]
        # The examples fail open, so a 200 does not show that Weir was asked.
        unchecked = max(0, len(starts) - deployed.decisions(NODES))
    errors = int(re.findall(r"(\d+) failed", output)[0])
    costs, lines = [], [f"{len(starts) / seconds:.0f} requests/s, {errors} errors, {unchecked} not checked by Weir"]
    for when, before, after in zip(("start", "end"), samples[::2], samples[1::2], strict=True):
        requests = sum(before.unix_micros <= start < after.unix_micros for start in starts)
        costs.append((after.cpu_seconds - before.cpu_seconds) * 1e6 / max(1, requests))
        sockets = f"{after.time_wait} sockets in TIME_WAIT ({after.time_wait_to_weir} to Weir, "
        sockets += f"{after.time_wait_to_app} to the application)"
        lines.append(f"{when}: {costs[-1]:.0f} µs of CPU per request, {sockets}")
    passed = bool(starts) and not errors and not unchecked and costs[1] <= GROWTH_MAX * costs[0]
    return Report("proxies").check(name, passed, "\n         ".join(lines))


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/bench-ratelimit proxies", description=__doc__)
    parser.add_argument("examples", nargs="*", metavar="EXAMPLE", help=f"any of {', '.join(EXAMPLES)}; default: all")
    parser.add_argument("--rate", type=int, default=2000, help="requests per second")
    parser.add_argument("--seconds", type=int, default=90, help="for each example")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if unknown := set(args.examples) - set(EXAMPLES):
        parser.error(f"no example `{unknown.pop()}`: choose from {', '.join(EXAMPLES)}")
    if args.isolated:
        return 0 if hold(args.examples[0], args.rate, args.seconds) else 1
    # Each example has its own network namespace, so that it does not inherit sockets in TIME_WAIT.
    argv = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else []), "sh", "-c", NETWORK, "sh"]
    argv += [sys.executable, "-B", "-m", "bench.proxies", "--isolated", f"--rate={args.rate}"]
    codes = [subprocess.call([*argv, f"--seconds={args.seconds}", name]) for name in args.examples or EXAMPLES]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
