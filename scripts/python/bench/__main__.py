"""Compares Weir with nginx (limit_req), HAProxy (stick table) and optionally Envoy (envoyproxy/ratelimit and Redis).

All contestants run at the same time on one CPU, so a change in the host's speed affects them equally. Each has its own
load generator, and those share another CPU with the upstream. In the cases `throughput` and `latency`, contestants take
turns, and the results require an idle machine.
"""

import argparse
import json
import math
import os
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median

from processes import Address, Process, root, stopped_after

from .contestants import BASELINE, OTHER, Contestant, start_haproxy, start_nginx, start_upstream, start_weir_nodes
from .features import Features
from .idle import idle_verdict, measure_idle
from .load import Case, measure
from .memory import MEMORY_CASES, MemoryCase, kib_per_connection
from .options import CONTESTANTS, names, raise_file_limit
from .probe import probe, probe_replication
from .report import Figures, memory_table, summary, tables
from .workloads import cases

# On a busy machine, Envoy needs several seconds to answer the first requests of 1,000 new connections.
WARM_UP_CONNECTIONS_PER_SECOND = 200
# Memory varies little between rounds.
MEMORY_ROUNDS_MAX = 3


@dataclass
class Bench:
    args: argparse.Namespace
    upstream: Process
    address: Address
    proxy_cpu: int
    load_cpu: int
    versions: dict[str, str] = field(default_factory=dict)

    def start(self, stack: ExitStack, features: Features) -> list[Contestant]:
        """Starts the chosen contestants that have `features`, until `stack` ends."""
        chosen, place = self.args.contestants, (stack, self.address, self.proxy_cpu, features)
        started = []
        if "weir" in chosen:
            started.append(start_weir_nodes(*place))
        if features.baseline:
            baseline = start_weir_nodes(stack, self.address, self.proxy_cpu, Features(weir=features.baseline))
            return [*started, replace(baseline, name=BASELINE)]
        if "nginx" in chosen and features.nginx is not None:
            started.append(start_nginx(*place))
        if "haproxy" in chosen:
            started.append(start_haproxy(*place))
        if self.args.original and features.envoy is not None:
            # Only this contestant needs Python packages.
            from .envoy import start_envoy

            started.append(start_envoy(*place, self.args.original.resolve()))
        if self.args.beside:
            started.append(start_weir_nodes(*place, other=self.args.beside.resolve()))
        self.versions.update((contestant.name, contestant.version) for contestant in started)
        return started

    def cpu(self, case: Case) -> list[Figures]:
        """Runs all rounds of a case."""
        print(f"{case.title}:", flush=True)
        with ExitStack() as stack:
            contestants = self.start(stack, case.features)
            if not contestants:
                return []
            figures = {one.name: Figures(case, one.name) for one in contestants}
            for contestant in contestants:
                if contestant.peers:
                    probe_replication(contestant)
            warm_up_seconds = math.ceil(case.connections / WARM_UP_CONNECTIONS_PER_SECOND)
            measure(case, contestants, self.upstream, warm_up_seconds, self.load_cpu)
            for number in range(self.args.rounds):
                for group in [[one] for one in contestants] if case.alone else [contestants]:
                    # Lets the proxies close the connections of the previous round.
                    time.sleep(0.2)
                    samples = measure(case, group, self.upstream, self.args.seconds, self.load_cpu)
                    for contestant, sample in zip(group, samples, strict=True):
                        figures[contestant.name].samples.append(sample)
                        print(
                            f"  round {number + 1}, {contestant.name}: {sample.cost(case):.1f} {case.unit},"
                            f" {sample.requests} requests, {sample.others:.2f} background CPUs",
                            flush=True,
                        )
        return list(figures.values())

    def memory(self, case: MemoryCase) -> dict[str, float]:
        """The median KiB per connection of each contestant."""
        print(f"{case.title}:", flush=True)
        rounds: dict[str, list[float]] = {}
        for number in range(min(self.args.rounds, MEMORY_ROUNDS_MAX)):
            with ExitStack() as stack:
                for contestant in self.start(stack, Features(nginx="" if case.has_nginx else None)):
                    kib = kib_per_connection(case, contestant)
                    rounds.setdefault(contestant.name, []).append(kib)
                    print(f"  round {number + 1}, {contestant.name}: {kib:.1f} KiB", flush=True)
        return {name: round(median(values), 1) for name, values in rounds.items()}


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="scripts/bench",
        description=__doc__,
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    cpu_cases = cases()
    known = [*(case.name for case in cpu_cases), *(case.name for case in MEMORY_CASES), "idle"]
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=5, help="of each round")
    parser.add_argument("--cases", type=names(known), default=known, help=f"of {','.join(known)}")
    parser.add_argument("--contestants", type=names(CONTESTANTS), default=CONTESTANTS)
    parser.add_argument("--beside", type=Path, metavar="BINARY", help=f"another build, shown as `{OTHER}`")
    parser.add_argument(
        "--original", type=Path, metavar="PATH", help="the envoyproxy/ratelimit binary; adds it with Envoy and Redis"
    )
    args = parser.parse_args()
    for binary in (args.beside, args.original):
        if binary and not (binary.is_file() and os.access(binary, os.X_OK)):
            parser.error(f"`{binary}` is not an executable file")
    if args.rounds < 1 or args.seconds < 1:
        parser.error("--rounds and --seconds must be at least 1")
    cpus = sorted(os.sched_getaffinity(0))
    if len(cpus) < 2:
        parser.error("needs two CPUs: one for the proxies, one for their load")
    raise_file_limit()
    server, load = cpus[:2]
    print(f"proxies on CPU {server}, load and upstream on {load}, {len(cpus)} in all; load {load_average()}")
    upstream, address = start_upstream(load)
    bench = Bench(args, upstream, address, server, load)
    with stopped_after(upstream):
        with ExitStack() as stack:
            for contestant in bench.start(stack, Features()):
                probe(contestant)
                print(f"{contestant.name}: {contestant.version}")
        figures = [figure for case in cpu_cases if case.name in args.cases for figure in bench.cpu(case)]
        memory = {case: bench.memory(case) for case in MEMORY_CASES if case.name in args.cases}
        idle = measure_idle(address, args.rounds * args.seconds) if "idle" in args.cases else None
    print(tables(figures), summary(figures), memory_table(memory), sep="\n")
    if idle:
        print(idle_verdict(idle))
    found = {
        "load_average": load_average(),
        "rounds": args.rounds,
        "seconds": args.seconds,
        "versions": bench.versions,
        "idle": idle,
        "figures": [figure.as_json() for figure in figures],
        "kib_per_connection": {case.name: values for case, values in memory.items()},
    }
    path = root() / "target" / "bench.json"
    path.write_text(json.dumps(found, ensure_ascii=False) + "\n")
    print(f"\n{json.dumps(found, ensure_ascii=False)}")
    return 0


def load_average() -> str:
    return " ".join(Path("/proc/loadavg").read_text().split()[:3])


sys.exit(main())
