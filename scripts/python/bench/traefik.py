"""Traefik with Weir, beside Traefik with its own Redis limiter. All servers of a contestant share one core."""

import argparse
import json
import os
import re
import statistics
import subprocess
from dataclasses import dataclass

from processes import NEVER_DENIES, Address, Process, free_address, url
from proxy_examples import NODES, Deployment, await_serving, examples

from .load import SECONDS_PER_UNIT, LoadError, cpu_time, pinned

REDIS = "Traefik with its Redis limiter"
UPSTREAM = "events {} http { server { listen 0.0.0.0:8080; keepalive_requests 1000000000; return 200 ok; } }"
BUSY_CONNECTIONS = 32


@dataclass
class Stack:
    address: Address
    processes: list[Process]


def traefik(deployed: Deployment, name: str, config: str, *others: Process) -> Stack:
    proxy, address = deployed.proxy(name, config)
    await_serving(proxy, address)
    return Stack(address, [proxy, *others])


def with_middlewares(middlewares: dict[str, object]) -> str:
    router = {"rule": "PathPrefix(`/`)", "middlewares": list(middlewares), "service": "app"}
    service = {"loadBalancer": {"servers": [{"url": "http://10.0.0.20:9000"}]}}
    http = {"routers": {"app": router}, "services": {"app": service}}
    return json.dumps({"http": http | ({"middlewares": middlewares} if middlewares else {})})


def start(deployed: Deployment) -> dict[str, Stack]:
    """Each limiter counts every request of the one client, and denies none."""
    page, (host, port) = examples(), free_address()
    redis = deployed.start("redis", ["redis-server", "--bind", host, "--port", str(port), "--save", ""])
    redis.await_listening((host, port))
    limit = {"average": 1_000_000, "burst": 1_000_000, "redis": {"endpoints": [f"{host}:{port}"]}}
    nodes = deployed.weir(page["weir.yaml"].replace("100/minute", NEVER_DENIES), NODES)
    stacks = {
        "Traefik without a limit": traefik(deployed, "routes.yaml", with_middlewares({})),
        REDIS: traefik(deployed, "routes.yaml", with_middlewares({"limit": {"rateLimit": limit}}), redis),
        "Traefik with Weir, forward auth": traefik(deployed, "routes.yaml", page["traefik-auth.yaml"], *nodes),
        "Traefik with Weir as a hop": traefik(deployed, "routes.yaml", page["traefik-hop.yaml"], *nodes),
    }
    commands = subprocess.check_output(["redis-cli", "-h", host, "-p", str(port), "info", "commandstats"])
    assert b"cmdstat_eval" in commands, "Traefik does not use Redis"
    return stacks


def load(stack: Stack, connections: int, seconds: int, cpu: int) -> tuple[float, float, float]:
    """Returns the p50 and p99 in milliseconds, and the CPU microseconds per request."""
    before = cpu_time(stack.processes)
    output = pinned(["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--latency", url(stack.address)], cpu)
    used = cpu_time(stack.processes) - before
    if "Non-2xx" in output or "Socket errors" in output:
        raise LoadError(output)
    found = re.findall(r"^\s+(?:50|99)%\s+([\d.]+)([um]?s)", output, re.MULTILINE)
    p50, p99 = (1e3 * float(number) * SECONDS_PER_UNIT[unit] for number, unit in found)
    return p50, p99, used.total * 1e6 / int(re.findall(r"(\d+) requests in", output)[0])


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench-ratelimit traefik", description=__doc__)
    parser.add_argument("--seconds", type=int, default=3, help="of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    server_cpu, load_cpu, *_ = sorted(os.sched_getaffinity(0))
    with Deployment(free_address(), load_cpu) as origin:
        upstream, app = origin.proxy("nginx.conf", UPSTREAM)
        await_serving(upstream, app)
        with Deployment(app, server_cpu) as deployed:
            stacks = start(deployed)
            rounds: dict[str, list[tuple[float, float, float]]] = {name: [] for name in stacks}
            for stack in stacks.values():
                load(stack, BUSY_CONNECTIONS, 1, load_cpu)
            for _round in range(args.rounds):
                for name, stack in stacks.items():
                    p50, p99, _cpu = load(stack, 1, args.seconds, load_cpu)
                    rounds[name].append((p50, p99, load(stack, BUSY_CONNECTIONS, args.seconds, load_cpu)[2]))
    medians = {name: [statistics.median(one) for one in zip(*found, strict=True)] for name, found in rounds.items()}
    print(f"Medians of {args.rounds} rounds of {args.seconds} s, with the ratio to Redis in parentheses\n")
    print("| Stack | p50 | p99 | CPU per request |\n|---|---:|---:|---:|")
    for name, values in medians.items():
        forms = zip(("{:.2f} ms", "{:.2f} ms", "{:.0f} µs"), values, medians[REDIS], strict=True)
        cells = (f"{form.format(value)} ({value / redis:.2f})" for form, value, redis in forms)
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
