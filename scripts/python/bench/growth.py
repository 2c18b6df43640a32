"""What a request costs Weir as connections, routes, rules, clients and workers grow: one of them at a time."""

import argparse
import os
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from statistics import median

from processes import Address, Process, stopped_after, url

from . import footprint, loading
from .contestants import HOST, PATH, Contestant, scratch, start_upstream, start_weir
from .load import Case, measure
from .options import raise_file_limit

# Each request is of one of the clients, and for one of the routes, by chance.
SCRIPT = """
request = function()
  local route, client = math.random({routes}), math.random({clients})
  return "GET {path}/small/" .. route .. " HTTP/1.1\\r\\nHost: {host}\\r\\nX-Client: " .. client .. "\\r\\n\\r\\n"
end
"""
# Requests that are sent at once to make their clients known.
BATCH = 500


@dataclass(frozen=True)
class Load:
    connections: int = 64
    routes: int = 10
    rules: int = 1
    clients: int = 1_000
    workers: int = 1


STEPS = {
    "connections": [1, 1_000, 10_000],
    "routes": [1_000, 10_000],
    "rules": [3, 10],
    "clients": [100_000, 10_000_000],
    "workers": [2],
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench-growth", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3.0, help="of each round")
    parser.add_argument("--only", choices=list(STEPS))
    parser.add_argument("--memory", action="store_true", help="measure the memory of large configurations instead")
    parser.add_argument("--loading", action="store_true", help="measure the time of a reload instead")
    args = parser.parse_args()
    if args.loading:
        loading.print_table(args.rounds)
        return
    if args.memory:
        footprint.print_table()
        return
    raise_file_limit()
    upstream, address = start_upstream(max(os.sched_getaffinity(0)))
    print(f"Beside {Load()}, in rounds that alternate with it:\n")
    print("| what grows | µs/request | user part | of the base's cost | RSS MiB |\n|---|---|---|---|---|", flush=True)
    with stopped_after(upstream):
        for row in rows(upstream, address, args):
            print(row, flush=True)


def rows(upstream: Process, address: Address, args: argparse.Namespace) -> Iterator[str]:
    cpu = max(os.sched_getaffinity(0))
    steps = [(what, size) for what, sizes in STEPS.items() for size in sizes if args.only in (None, what)]
    base, base_case = start(Load(), address)
    with stopped_after(base.process):
        for title, load in [
            ("nothing", Load()),
            *((f"{what}: {size:,}", Load(**{what: size})) for what, size in steps),
        ]:
            weir, case = start(load, address)
            # So many take a while to connect.
            seconds = args.seconds * (3 if load.connections > 1_000 else 1)
            with stopped_after(weir.process):
                rounds = [
                    measure(case, [weir], upstream, seconds, cpu)
                    + measure(base_case, [base], upstream, args.seconds, cpu)
                    for _ in range(args.rounds)
                ]
            cost = median(grown.cost(case) for grown, _ in rounds)
            user = median(grown.user_cost(case) for grown, _ in rounds)
            ratio = median(grown.cost(case) / plain.cost(case) for grown, plain in rounds)
            memory = max(grown.resident_mib for grown, _ in rounds)
            yield f"| {title} | {cost:.1f} | {user:.1f} | {ratio:.2f} | {memory:,.0f} |"


def start(load: Load, upstream: Address) -> tuple[Contestant, Case]:
    """A node that knows all clients of `load`, and how it is asked."""
    routes: list[dict[str, object]] = [
        {"name": f"route-{number}", "hosts": [HOST], "path_prefix": f"{PATH}/small/{number}", "upstream": "app"}
        for number in range(1, load.routes + 1)
    ]
    is_crowded = load.clients > Load().clients
    if is_crowded:
        routes.append({"name": "greeting", "path": "/", "respond": {"body": "~"}})
    rule = {"by": "header:x-client", "windows": ["1000000000/year"]}
    pool = {"pending_max": load.connections, "pending_timeout": "30s"}
    weir = start_weir(
        upstream,
        min(os.sched_getaffinity(0)) if load.workers == 1 else None,
        routes=routes,
        rules=[{"name": f"rule-{number}", **rule} for number in range(load.rules)],
        upstreams=[{"name": "app", "targets": [url(upstream)], **pool}],
        limits={"max_keys": max(1_000_000, 2 * load.clients)},
        proxy={"workers": load.workers, "connections_max": 15_000},
    )
    if is_crowded:
        greet(weir.plain, load.clients)
    script = scratch() / "requests.lua"
    script.write_text(SCRIPT.format(routes=load.routes, clients=load.clients, path=PATH, host=HOST))
    return weir, Case("growth", "HTTP/1.1", load.connections, options=("--script", str(script)))


def greet(address: Address, clients: int) -> None:
    """Has each client counted once."""
    with socket.create_connection(address, timeout=30) as stream:
        for first in range(1, clients + 1, BATCH):
            numbers = range(first, min(first + BATCH, clients + 1))
            stream.sendall(b"".join(b"GET / HTTP/1.1\r\nHost: a\r\nX-Client: %d\r\n\r\n" % one for one in numbers))
            left = len(numbers)
            while left:
                if not (answers := stream.recv(1 << 20)):
                    raise ConnectionError("the node has closed the connection")
                left -= answers.count(b"~")


if __name__ == "__main__":
    main()
