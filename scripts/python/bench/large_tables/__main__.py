"""Fills the counter tables of three nodes, and checks accuracy and latency during each event."""

import argparse
import math
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace

from processes import log_directory

from ..contestants import scratch, start_haproxy, start_upstream
from ..features import Features
from ..options import names, raise_file_limit
from .cluster import ObservedCluster
from .events import EVENTS, FILLED_PER_SECOND, Run, end_window, fill
from .preload import Preload
from .report import Result, print_header, print_row
from .tables import KINDS, Table
from .traffic import Traffic

# The clients that are judged must be few in comparison.
SIZE_MIN = 20_000
# Bounded mode has shares only in windows that start after its nodes have met.
BOUNDED_START_SECONDS = 4
RULES_MAX = 100


def sizes(text: str) -> list[int]:
    chosen = [int(size) for size in text.split(",")]
    if min(chosen) < SIZE_MIN:
        raise argparse.ArgumentTypeError(f"a size must be at least {SIZE_MIN}")
    return chosen


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/benches/large-tables", description=__doc__)
    for flag, known in (("--tables", list(KINDS)), ("--events", [*EVENTS, "window"])):
        parser.add_argument(flag, type=names(known), default=known, help=f"default: {','.join(known)}")
    parser.add_argument(
        "--sizes",
        type=sizes,
        default="100000,950000",
        help="counters, or a quarter as many buckets; larger sizes raise max_keys (default: %(default)s)",
    )
    parser.add_argument(
        "--rules",
        type=int,
        choices=range(1, RULES_MAX + 1),
        metavar="N",
        default=10,
        help="rules that share the counters; fewer take longer to fill (default: %(default)s)",
    )
    parser.add_argument("--seconds", type=float, default=2, help="minimum for each event (default: %(default)s)")
    parser.add_argument("--window-seconds", type=int, help="of the window that ends (default: enough to fill it)")
    args = parser.parse_args()
    raise_file_limit()
    began = time.monotonic()
    print_header()
    tables = [Table(name, size, args.rules) for size in args.sizes for name in args.tables]
    results = [result for table in tables for result in measure_table(table, args)]
    missed = sum(bool(result.misses()) for result in results)
    print(f"\n{missed} of {len(results)} events missed a target ({time.monotonic() - began:.0f} s).")
    print(f"Logs: {log_directory()}")
    return 1 if missed else 0


def measure_table(table: Table, args: argparse.Namespace) -> Iterator[Result]:
    """Snapshots need a long window, so the short one that ends gets a cluster of its own."""
    fill_seconds = table.counters / FILLED_PER_SECOND
    if events := [event for name, event in EVENTS.items() if name in args.events]:
        results = measure(table, events, args.seconds)
        fill_seconds = max(fill_seconds, 1.1 * results[0].event.seconds)
        yield from results
    if "window" in args.events and table.kind.has_windows:
        period = args.window_seconds or math.ceil(fill_seconds) + 3
        yield from measure(replace(table, period=period), [end_window], args.seconds)


def measure(table: Table, events: list[Callable[[Run], None]], seconds: float) -> list[Result]:
    """Runs the events on a new cluster, and prints their rows."""
    clients = scratch() / "clients.log"
    with ExitStack() as stack:
        upstream, address = start_upstream(None, clients)
        stack.enter_context(upstream)
        haproxy = start_haproxy(stack, address, None, Features())
        traffic = stack.enter_context(Traffic(haproxy.plain, table.kind.probes))
        preload = Preload(table.period, BOUNDED_START_SECONDS if table.kind.is_bounded else 0)
        cluster = stack.enter_context(ObservedCluster(table, address, preload))
        cluster.wait_until(
            "the day starts",
            lambda: preload.now() > preload.midnight and not any(cluster.metric("weir_shares_blocked")),
        )
        cluster.take_faults()
        run = Run(table, cluster, traffic, preload, seconds)
        try:
            fill(run)
            for event in events:
                event(run)
        except (OSError, RuntimeError) as error:
            run.events[-1].faults.add(f"aborted: {error}")
        responses = traffic.finish()
    counts, results = Counter(clients.read_text().split()), []
    for one in run.events:
        during = [response for response in responses if one.began <= response.request.due_at < one.ended]
        results.append(Result(one, during, counts, preload.gaps(one.began, one.ended), cluster.names_by_pid))
        print_row([table.name, *results[-1].cells()])
    return results


if __name__ == "__main__":
    sys.exit(main())
