"""Latency and CPU time per call at a fixed rate. All server processes share one core, and the load has another."""

import argparse
import os
import statistics
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from pathlib import Path

from processes import Address, Process

from . import protobuf
from .load import generate
from .service import Replica, config_map, original

CLIENTS = 10_000
CONNECTIONS = 3
WARM_UP_SECONDS = 1
ROUTE = "httproute/default/app/rule/0/match/0/www_example_com"
# Envoy Gateway's descriptors for a limit per client address. No client reaches it.
RULE = {"key": "remote_address", "rate_limit": {"unit": "minute", "requests_per_unit": 1_000}}

Running = tuple[list[Address], list[Process]]


@contextmanager
def weir(replicas: int, env: dict[str, str], cpu: int) -> Iterator[Running]:
    with ExitStack() as stack:
        started: list[Replica] = []
        for _ in range(replicas):
            started.append(stack.enter_context(Replica(env | (started[0].joining() if started else {}), cpu)))
            started[-1].await_health()
        assert started[-1].live_peers() == replicas - 1
        yield [started[index % replicas].grpc for index in range(CONNECTIONS)], list(started)


@contextmanager
def with_redis(binary: Path, env: dict[str, str], cpu: int) -> Iterator[Running]:
    with original(binary, env, cpu) as (service, redis):
        service.await_listening(service.grpc)
        yield [service.grpc] * CONNECTIONS, [service, redis]


def measure(running: Running, requests: list[bytes], rate: int, seconds: float) -> list[float]:
    """Calls per second, p50, p99 and the p99 of the send delay in milliseconds, and CPU microseconds per call."""
    addresses, processes = running
    generate(addresses, requests, rate, WARM_UP_SECONDS)
    before = sum(process.cpu_time().total for process in processes)
    latencies, delays = generate(addresses, requests, rate, seconds)
    used = sum(process.cpu_time().total for process in processes) - before
    percentiles, delay = statistics.quantiles(latencies, n=100), statistics.quantiles(delays, n=100)[98]
    times = (1e3 * time for time in (percentiles[49], percentiles[98], delay))
    return [len(latencies) / seconds, *times, used * 1e6 / len(latencies)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench-ratelimit", description=__doc__)
    parser.add_argument("--original", type=Path, metavar="PATH", help="the envoyproxy/ratelimit binary")
    parser.add_argument("--rate", type=int, default=10_000, help="calls per second")
    parser.add_argument("--seconds", type=float, default=8, help="of each round")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    server_cpu, load_cpu, *_ = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, {load_cpu})
    clients = (f"10.0.{index // 256}.{index % 256}" for index in range(CLIENTS))
    requests = [protobuf.request("edge", [(ROUTE, ROUTE), ("remote_address", client)]) for client in clients]
    with config_map("edge", {"key": ROUTE, "value": ROUTE, "descriptors": [RULE]}) as files:
        env = files.env | {"USE_PROMETHEUS": "true"}
        contestants: dict[str, Callable[[], AbstractContextManager[Running]]] = {
            "Weir, 1 replica": partial(weir, 1, env, server_cpu),
            "Weir, 3 replicas": partial(weir, 3, env, server_cpu),
        }
        if args.original:
            contestants["envoyproxy/ratelimit and Redis"] = partial(with_redis, args.original, env, server_cpu)
        rounds: dict[str, list[list[float]]] = {name: [] for name in contestants}
        for _ in range(args.rounds):
            for name, start in contestants.items():
                with start() as running:
                    rounds[name].append(measure(running, requests, args.rate, args.seconds))
    print(f"{args.rate:,} calls per second offered; medians of {args.rounds} rounds of {args.seconds:g} s\n")
    print("| Service | Calls per second | p50 | p99 | p99 send delay | CPU per call |\n|---|---|---|---|---|---|")
    for name, results in rounds.items():
        rate, p50, p99, delay, cpu = map(statistics.median, zip(*results, strict=True))
        print(f"| {name} | {rate:,.0f} | {p50:.2f} ms | {p99:.2f} ms | {delay:.2f} ms | {cpu:.0f} µs |")


if __name__ == "__main__":
    main()
