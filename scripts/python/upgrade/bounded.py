"""Balances of bounded windows through an upgrade and a rollback, before and after `weir mode gossip --now`."""

import time
from functools import partial
from pathlib import Path

from conformance.report import Report
from local_cluster import NODES, Cluster
from page.cluster import ask
from processes import Address, faked_clock, wait_until

from .nodes import admitted_in_turn, command, config_file

LIMIT, USED = 60, 36
HOUR_SECONDS = 3600
# A new cluster takes its first shares when a window starts, so the nodes start this long before an hour.
FORMATION_SECONDS = 20


def admitted(addresses: list[Address], customer: str, requests: int) -> int:
    return sum(ask(addresses[number % len(addresses)], "/", x_customer=customer) == 200 for number in range(requests))


def keeps_balances(report: Report, upstream: Address, old: Path, new: Path) -> None:
    config = config_file(upstream, f"{LIMIT}/hour", sync={"mode": "bounded"}, bounded={"min_roster": NODES})
    for is_suspended in (False, True):
        clock = faked_clock(f"+{int(-FORMATION_SECONDS - time.time()) % HOUR_SECONDS}s")
        with Cluster(config, binary=old, env=clock) as cluster:
            roll(report, cluster, [new] * NODES + [old] * NODES, is_suspended)


def roll(report: Report, cluster: Cluster, binaries: list[Path], is_suspended: bool) -> None:
    """Restarts the nodes in turn with `binaries`. After each restart, a customer spends the rest of its limit."""
    mode = "after --now" if is_suspended else "bounded"
    for node, address in enumerate(cluster.listen):
        wait_until("the node has a share", partial(admitted, [address], f"probe-{node}", 1))
    # One node admits more than its share, so that the rows have grants.
    used = [admitted(cluster.listen[-1:], f"customer-{step}", USED) for step in range(len(binaries))]
    report.equal(f"{mode}: one node gets the tokens of its peers", used, [USED] * len(binaries))
    if is_suspended:
        code, _ = command(binaries[-1], cluster.admin[0], "mode", "gossip", "--now")
        report.equal("the old version suspends the guarantee", code, 0)
    for step, binary in enumerate(binaries):
        cluster.restart(step % NODES, binary)
        customer = f"customer-{step}"
        # Only bounded mode is exact while the nodes' counts differ.
        left = admitted_in_turn(cluster, customer, LIMIT) if is_suspended else admitted(cluster.listen, customer, LIMIT)
        report.equal(f"{mode}, restart {step + 1} of {len(binaries)}: the balance is kept", left, LIMIT - USED)
