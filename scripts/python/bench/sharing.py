"""The cost of a cluster-wide limit under heavy-tailed traffic, in Weir and with Redis: `scripts/bench-sharing`.

Each request also goes to a reference proxy that calls Redis, and to a Weir node and a reference proxy without a limit,
whose CPU time is subtracted. Other work on the machine therefore slows all four alike.
"""

import argparse
import asyncio
import math
import random
import statistics
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from processes import LOOPBACK, Address, Process, Weir, free_address, gateway_config, weir_binary, weir_echo

from .contestants import await_cluster, gossip_key, text_of

REQUESTS_PER_SECOND_AND_NODE = 100
WINDOW_SECONDS = 10
WINDOW = f"100/{WINDOW_SECONDS}s"
LIMITS: dict[str, dict[str, Any]] = {"window": {"windows": [WINDOW]}, "bucket": {"rate": "10/second", "burst": 20}}
# Half of the clients send up to two requests per window, and one in 200 sends more than 100.
LOG_OF_CLIENT_SIZE = statistics.NormalDist(mu=0.7, sigma=1.5)
MEAN_CLIENT_SIZE = 6.2
BASELINE_NODES = 3


class Request(NamedTuple):
    at: float
    client: str
    node: int


class Cost(NamedTuple):
    weir_micros: float
    redis_micros: float
    core_share: float
    datagrams: float
    waiting_share: float
    denied_share: float


@dataclass
class Fleet:
    """Proxies that get the same requests, and the processes whose CPU time counts for them."""

    addresses: list[Address]
    processes: Sequence[Process]
    statuses: list[int] = field(default_factory=list)
    idle: defaultdict[int, list[tuple[asyncio.StreamReader, asyncio.StreamWriter]]] = field(
        default_factory=lambda: defaultdict(list)
    )

    async def send(self, request: Request) -> None:
        idle = self.idle[request.node]
        # A server closes the connections that only a burst needed.
        while idle and idle[-1][0].at_eof():
            idle.pop()[1].close()
        reader, writer = idle.pop() if idle else await asyncio.open_connection(*self.addresses[request.node])
        writer.write(f"HEAD / HTTP/1.1\r\nHost: app\r\nX-Client: {request.client}\r\n\r\n".encode())
        self.statuses.append(int((await reader.readuntil(b"\r\n\r\n")).split()[1]))
        idle.append((reader, writer))

    def cpu_micros(self) -> float:
        """Reads the scheduler's clock, because clock ticks are too coarse for a nearly idle process."""
        files = (file for it in self.processes for file in Path(f"/proc/{it.pid}/task").glob("*/schedstat"))
        return sum(int(file.read_text().split()[0]) for file in files) / 1000

    def metric(self, name: str, label: str = "") -> float:
        return sum(it.metric(name, label) for it in self.processes if isinstance(it, Weir))


def start_weir(stack: ExitStack, upstream: Address, nodes: int, limit: dict[str, Any] | None) -> Fleet:
    """Starts a cluster or, without a limit, separate nodes."""
    key = gossip_key()
    rules = [{"name": "per-client", "by": "header:x-client", **limit}] if limit else []
    processes: list[Weir] = []
    for number in range(nodes):
        cluster = {"key_file": str(key), "seeds": [text_of(it.gossip) for it in processes if limit]}
        config = gateway_config(upstream, rules=rules, node_id=f"node-{number}", cluster=cluster, proxy={"workers": 1})
        processes.append(stack.enter_context(Weir(config)))
    if limit:
        await_cluster(processes)
    return Fleet([it.address for it in processes], processes)


def start_reference(stack: ExitStack, upstream: Address, nodes: int, *, has_limit: bool) -> Fleet:
    command: list[str | Path] = [weir_binary(), "reference", "--upstream", text_of(upstream)]
    servers = []
    if has_limit:
        redis = free_address()
        options = ["--bind", LOOPBACK, "--port", str(redis[1]), "--save", ""]
        servers.append(stack.enter_context(Process("redis", ["redis-server", *options])))
        servers[0].await_listening(redis)
        command += ["--redis", text_of(redis), "--limit", WINDOW]
    proxies = [stack.enter_context(Process("reference", command)) for _ in range(nodes)]
    addresses = [(LOOPBACK, int(it.await_output(r"listening on \S+:(\d+)\n").group(1))) for it in proxies]
    return Fleet(addresses, [*servers, *proxies])


def plan_window(nodes: int, seed: int) -> list[Request]:
    """Returns the requests of one window. Client sizes are quantiles, so that every round has the same mix."""
    rng = random.Random(seed)
    clients = round(REQUESTS_PER_SECOND_AND_NODE * nodes * WINDOW_SECONDS / MEAN_CLIENT_SIZE)
    requests = []
    for rank, log_size in enumerate(LOG_OF_CLIENT_SIZE.quantiles(clients + 1)):
        for _ in range(int(math.exp(log_size) + rng.random())):
            requests.append(Request(rng.uniform(0, WINDOW_SECONDS), f"{seed}-{rank}", rng.randrange(nodes)))
    return sorted(requests)


async def send_all(fleets: list[Fleet], requests: list[Request]) -> None:
    start = time.monotonic()
    async with asyncio.TaskGroup() as tasks:
        for request in requests:
            await asyncio.sleep(start + request.at - time.monotonic())
            for fleet in fleets:
                if request.node < len(fleet.addresses):
                    tasks.create_task(fleet.send(request))


async def measure(fleets: list[Fleet], requests: list[Request]) -> Cost:
    weir = fleets[0]

    def totals() -> list[float]:
        sent = weir.metric("weir_gossip_datagrams_total", 'direction="sent"')
        return [*(it.cpu_micros() for it in fleets), sent, weir.metric("weir_confirmation_wait_seconds_count")]

    for fleet in fleets:
        fleet.statuses.clear()
    before = totals()
    await send_all(fleets, requests)
    *cpu, datagrams, waits = (total - earlier for total, earlier in zip(totals(), before, strict=True))
    if unexpected := {status for fleet in fleets for status in fleet.statuses} - {200, 429}:
        raise RuntimeError(f"unexpected statuses: {unexpected}")
    limited, unlimited, with_redis, without_redis = (
        micros / len(fleet.statuses) for micros, fleet in zip(cpu, fleets, strict=True)
    )
    return Cost(
        weir_micros=limited - unlimited,
        redis_micros=with_redis - without_redis,
        core_share=(limited - unlimited) * REQUESTS_PER_SECOND_AND_NODE / 1e6,
        datagrams=datagrams / len(requests),
        waiting_share=waits / len(requests),
        denied_share=weir.statuses.count(429) / len(requests),
    )


async def measure_rounds(nodes: int, limit: dict[str, Any], rounds: int) -> Cost:
    """Returns the medians of the rounds."""
    with ExitStack() as stack:
        echo, upstream = weir_echo()
        stack.enter_context(echo)
        fleets = [
            start_weir(stack, upstream, nodes, limit),
            start_weir(stack, upstream, min(nodes, BASELINE_NODES), None),
            start_reference(stack, upstream, nodes, has_limit=True),
            start_reference(stack, upstream, min(nodes, BASELINE_NODES), has_limit=False),
        ]
        # Each round fills one window. The first opens the connections, and outlasts the gossip of a new cluster.
        plans = [plan_window(nodes, seed) for seed in range(rounds + 1)]
        await asyncio.sleep(-time.time() % WINDOW_SECONDS)
        costs = [await measure(fleets, plan) for plan in plans][1:]
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", default="3,10,20", help="cluster sizes")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    print("| Nodes | Limit | Weir | Redis | Ratio | Core per node | Datagrams per request | Waiting | Denied |")
    print("|---:|---|---:|---:|---:|---:|---:|---:|---:|")
    for nodes in map(int, args.nodes.split(",")):
        for name, limit in LIMITS.items():
            it = asyncio.run(measure_rounds(nodes, limit, args.rounds))
            print(
                f"| {nodes} | {name} | {it.weir_micros:.0f} µs | {it.redis_micros:.0f} µs "
                f"| {it.weir_micros / it.redis_micros:.1f} | {it.core_share:.1%} | {it.datagrams:.2f} "
                f"| {it.waiting_share:.1%} | {it.denied_share:.1%} |",
                flush=True,
            )


if __name__ == "__main__":
    main()
