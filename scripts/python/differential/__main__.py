"""Compares each scenario's results with the fault table of docs/reliability.md."""

import argparse
import asyncio
import itertools
import random
import sys
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from differential.run import Player, Result
from differential.scenario import FAULT_AT, RECOVERY_SECONDS, Fault, Kind, Scenario, generate
from processes import weir_binary

# On the other nodes, from a second after a node is throttled.
WAIT_MAX = 0.3


def bounds(scenario: Scenario, cluster: Result, client: str) -> tuple[int, int]:
    """Returns the least and the most that a client over its limit gets."""
    size = scenario.size
    first = min(request.at for request in scenario.requests if request.client == client)
    fault = Fault.NONE if first >= scenario.fault_ends_at + RECOVERY_SECONDS else scenario.fault
    denied = [one.request.cost for one in cluster.answers if one.request.client == client and one.status == 429]
    # A remainder that no denied request fits.
    unusable = min(denied, default=1) - 1
    most = size + max(size // 4, scenario.nodes * scenario.cost_max)
    if fault in (Fault.NONE, Fault.REWRITE):
        return size * 9 // 10 - unusable, size
    # A fault permits early denials for three seconds.
    return 1, most


def differences(scenario: Scenario, single: Result, cluster: Result) -> Iterator[str]:
    def usage(result: Result) -> Counter[str]:
        return result.peaks if scenario.kind is Kind.CONCURRENCY else result.failures

    for client, expected in usage(single).items():
        least, most = bounds(scenario, cluster, client)
        used = usage(cluster)[client]
        if expected > scenario.size or not min(least, expected) <= used <= most:
            yield f"{client} got {used}, and {expected} on one node"
        elif used > scenario.size and not cluster.is_reported:
            yield f"{client} got {used}, which no node reported"
    for answer in single.answers + cluster.answers:
        request = answer.request
        if answer.status not in (request.status, 429):
            yield f"{request} got status {answer.status}"
        elif request.status == 200 and answer.status == 429 and scenario.fault is not Fault.SLOW_CLUSTER:
            yield f"{request.client} was denied within its limit"
    if scenario.fault is Fault.SLOW_NODE and scenario.kind is not Kind.FAILED_LOGINS:
        late = [answer for answer in cluster.answers if answer.request.at >= FAULT_AT + 1]
        longest = max(answer.waited for answer in late if answer.request.node != scenario.faulty_node)
        if longest > WAIT_MAX:
            yield f"a request to a healthy node waited {longest:.2f} s"


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/differential")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--crowd", type=int, default=2000)
    parser.add_argument("--peer", type=Path)
    args = parser.parse_args()
    faults = [Fault.NONE] if args.peer else list(Fault)
    ends_at, played, failed = time.monotonic() + 60 * args.minutes, 0, 0
    for seed in itertools.count(args.seed):
        scenario = generate(seed, faults)
        binaries = [args.peer if args.peer and (seed + at) % 2 else weir_binary() for at in range(scenario.nodes)]
        single, cluster = (asyncio.run(Player(scenario, of, args.crowd).play()) for of in ([weir_binary()], binaries))
        found = sorted(set(differences(scenario, single, cluster)))
        print(f"{'FAILED' if found else 'passed'}: {scenario}", *found, sep="\n    ", flush=True)
        played, failed = played + 1, failed + bool(found)
        if time.monotonic() >= ends_at:
            break
    print(f"differential: {played - failed} passed, {failed} failed")
    return int(failed > 0)


sys.exit(main())
