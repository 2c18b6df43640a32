"""Counts the user-space instructions and simulated cache misses of a proxy's worker per request.

Each load runs twice, the second time with twice the requests. The difference excludes opening and closing connections.
"""

import argparse
import itertools
import json
import math
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from processes import NEVER_DENIES, Address, log_directory, root, stopped_after

from . import callgrind
from .contestants import (
    HOST,
    PATH,
    Contestant,
    scratch,
    start_haproxy,
    start_nginx,
    start_upstream,
    start_weir,
    text_of,
)
from .features import DENYING, Features, access_log
from .load import LoadError
from .options import CONTESTANTS, names, raise_file_limit
from .workloads import BROWSER_HEADERS, headers

WINDOWS = [NEVER_DENIES, "100000000000/hour"]
# These run on a timer and once per window, so their cost per request would depend on the speed of the machine.
PERIODIC_FUNCTIONS = ["MemorySampler::sample", "CounterTable*::sweep_ended_rows"]
# With fewer, the varying cost of opening connections is visible in the difference.
REQUESTS_PER_CONNECTION_MIN = 30


@dataclass(frozen=True)
class Load:
    title: str
    connections: int = 1
    http2: bool = False
    options: tuple[str, ...] = ()
    """More for h2load."""
    upload_bytes: int = 0
    features: Callable[[], Features] = Features
    status: str = "2xx"


def matching_rules(count: int) -> Features:
    """Each rule tests the method, the path and a regular expression. Only the last one applies. Weir only."""
    agents = [*(f"(?i).*bot{n}.*" for n in range(1, count)), "h2load.*"]
    matches = [{"methods": ["GET"], "path_prefix": PATH, "headers": {"user-agent": {"regex": one}}} for one in agents]
    rules = [{"name": f"r{n}", "matches": [one], "windows": WINDOWS} for n, one in enumerate(matches)]
    return Features(weir={"rules": rules})


CASES = {
    "h1": Load("HTTP/1.1, 1 connection"),
    "h2": Load("HTTP/2 over TLS 1.3, 1 connection", http2=True),
    # The state of one connection fits in the cache, so only the following cases show the size of the working set.
    "h1-64": Load("HTTP/1.1, 64 connections", connections=64),
    "browser": Load(
        "15 browser headers, access log on, 64 connections",
        connections=64,
        options=headers(*BROWSER_HEADERS),
        features=lambda: access_log(scratch()),
    ),
    "post": Load("4 KiB POST, 64 connections", connections=64, upload_bytes=4096),
    "denied": Load("Denied requests, 64 connections", connections=64, features=lambda: DENYING, status="4xx"),
    "close": Load("A connection per request, 64 at a time", connections=64, options=headers("Connection: close")),
    "matches-10": Load("10 rules with `matches`, 1 connection", features=lambda: matching_rules(10)),
    "matches-100": Load("100 rules with `matches`, 1 connection", features=lambda: matching_rules(100)),
}

# For each metric, the cost of each function per request.
Costs = dict[str, dict[str, float]]


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="scripts/benches/instructions", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--requests",
        type=int,
        default=400,
        help=f"of the shorter run; at least {REQUESTS_PER_CONNECTION_MIN} per connection",
    )
    parser.add_argument("--cases", type=names(list(CASES)), default=list(CASES), help=f"of {','.join(CASES)}")
    parser.add_argument("--contestants", type=names(CONTESTANTS), default=["weir"], help=f"of {','.join(CONTESTANTS)}")
    parser.add_argument("--functions", type=int, default=0, help="the number of functions to list for each metric")
    args = parser.parse_args()
    raise_file_limit()
    cpu = min(os.sched_getaffinity(0))
    upstream, address = start_upstream(cpu)
    totals: dict[str, dict[str, dict[str, int]]] = {}
    with stopped_after(upstream):
        for name, case in itertools.product(args.contestants, args.cases):
            if name != "weir" and case.startswith("matches-"):
                continue
            directory = Path(tempfile.mkdtemp(prefix=f"callgrind.{name}.", dir=log_directory()))
            with ExitStack() as stack:
                contestant = start(stack, name, address, cpu, CASES[case].features(), callgrind.command(directory))
                costs = count(contestant, CASES[case], args.requests, directory)
            if args.functions:
                print(costliest(costs, args.functions), flush=True)
            sums = {metric: round(sum(functions.values())) for metric, functions in costs.items()}
            totals.setdefault(case, {})[contestant.name] = sums
    print(table(totals), json.dumps(totals), sep="\n\n")
    return 0


def start(stack: ExitStack, name: str, upstream: Address, cpu: int, features: Features, tool: list[str]) -> Contestant:
    if name != "weir":
        return (start_nginx if name == "nginx" else start_haproxy)(stack, upstream, cpu, features, tool)
    excluded = [f"--toggle-collect=*{function}" for function in PERIODIC_FUNCTIONS]
    weir = start_weir(upstream, cpu, WINDOWS, [*tool, *excluded, "--collect-atstart=yes"], **features.weir)
    stack.enter_context(weir.process)
    return weir


def count(contestant: Contestant, load: Load, requests: int, directory: Path) -> Costs:
    requests = load.connections * max(math.ceil(requests / load.connections), REQUESTS_PER_CONNECTION_MIN)
    profiles = []
    # The first run grows the tables and opens the upstream connections.
    for number in (requests // 2, requests, 2 * requests):
        send(contestant, load, number)
        profiles.append(callgrind.dump(contestant.process, directory))
    _, once, twice = profiles
    print(f"{contestant.name}, {load.title}: {twice.path.relative_to(root())}", flush=True)
    for metric, functions in twice.costs.items():
        functions.subtract(once.costs[metric])
    return {
        metric: {name: cost / requests for name, cost in functions.items()} for metric, functions in twice.costs.items()
    }


def send(contestant: Contestant, load: Load, requests: int) -> None:
    """Each connection has one request in flight."""
    address, scheme, protocol = (contestant.tls, "https", []) if load.http2 else (contestant.plain, "http", ["--h1"])
    options = [f"--requests={requests}", f"--clients={load.connections}", "--max-concurrent-streams=1"]
    if load.upload_bytes:
        body = scratch() / "body"
        body.write_bytes(b"x" * load.upload_bytes)
        options.append(f"--data={body}")
    target = [f"--connect-to={text_of(address)}", f"{scheme}://{HOST}{PATH}/small"]
    output = subprocess.check_output(["h2load", *protocol, *options, *load.options, *target], text=True)
    found = re.search(rf"(\d+) {load.status}", output)
    # A limit of one request per minute still admits that one.
    if not found or int(found[1]) < requests - (load.status != "2xx"):
        raise LoadError(f"{contestant.name}: {output}")


def costliest(costs: Costs, number: int) -> str:
    lines = []
    for metric, functions in costs.items():
        ordered = sorted(functions.items(), key=lambda entry: -entry[1])
        lines += [f"  {label(metric)} per request:", *(f"  {cost:11,.1f}  {name}" for name, cost in ordered[:number])]
    return "\n".join(lines)


def table(totals: dict[str, dict[str, dict[str, int]]]) -> str:
    heading = ["per request", "proxy", *map(label, callgrind.METRICS)]
    rows = [
        [CASES[case].title, name, *(f"{value:,}" for value in sums.values())]
        for case, contestants in totals.items()
        for name, sums in contestants.items()
    ]
    return "".join(f"\n| {' | '.join(row)} |" for row in [heading, ["---"] * len(heading), *rows])


def label(metric: str) -> str:
    return metric.replace("_", " ").replace("l1", "L1")


if __name__ == "__main__":
    sys.exit(main())
