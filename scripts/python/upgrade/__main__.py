"""Replaces the nodes of a cluster one by one by those of another version: `python -m upgrade OLD_BINARY NEW_BINARY`.

Clients go on asking meanwhile, and have to get what their limit says, from nodes of both versions together.
"""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from conformance.report import Report, summary
from local_cluster import NODES, Cluster
from page.cluster import ask
from processes import Address, wait_until, weir_echo

from . import accounts, bounded
from .nodes import admitted_in_turn, command, config_file

LIMIT = 30


def burst(cluster: Cluster, customer: str) -> int:
    """Sends three times the limit to all nodes at once, and returns how many requests were admitted."""
    addresses = cluster.listen * LIMIT
    with ThreadPoolExecutor(len(addresses)) as pool:
        statuses = list(pool.map(lambda address: ask(address, "/", x_customer=customer), addresses))
    return statuses.count(200)


def minor_version(binary: Path) -> tuple[int, ...]:
    version = subprocess.check_output([str(binary), "--version"], text=True).split()[1]
    return tuple(map(int, version.split(".")[:2]))


def reports_old_leases(binary: Path, admin: Address, expected: bool) -> bool:
    """Returns whether the status of the node at `admin` has the finding for peers of version 0.3.0 as `expected`."""
    return ("burst-protection-old-version" in command(binary, admin, "status", "--json")[1]) == expected


def roll(report: Report, cluster: Cluster, way: str, to: Path, newest: Path, released: tuple[int, ...]) -> None:
    """Replaces all nodes by those of the version `to`."""
    all_have_leases = released >= (0, 3)
    customer, admitted = f"customer-{way}", 0

    for step, admin in enumerate(cluster.admin):
        admitted += admitted_in_turn(cluster, customer, 9)
        cluster.restart(step, to)
        _, told = command(newest, admin, "status")
        sees_all = "3 nodes" in told
        report.check(f"{way}, {step + 1} of 3: `weir status` sees all", sees_all, "" if sees_all else told)
        is_mixed = step < NODES - 1
        if to == newest:
            reports = partial(reports_old_leases, newest, admin, is_mixed and released == (0, 3))
            wait_until("`weir status` reports peers of version 0.3.0, and no others", reports)
        # Nodes without leases share counts, but not burst protection. Version 0.1.0 has none.
        passed = burst(cluster, f"burst-{way}-{step}")
        is_upgraded = to == newest and not is_mixed
        most = LIMIT if all_have_leases or is_upgraded else NODES * LIMIT - 1
        report.check(f"{way}, {step + 1} of 3: a burst is limited", LIMIT <= passed <= most, str(passed))
    admitted += admitted_in_turn(cluster, customer, 12)
    report.equal(f"{way}: the limit held through the update", admitted, LIMIT)


def update_and_roll_back(report: Report, cluster: Cluster, old: Path, new: Path) -> None:
    roll(report, cluster, "update", new, new, minor_version(old))

    # One old node again: it hears of what is changed on new ones.
    first, last = cluster.admin[0], cluster.admin[-1]
    cluster.restart(NODES - 1, old)
    code, told = command(new, first, "limits", "set", "shared", "40/year", "--for", "3s")
    report.equal("a limit set for a time is known on both", code, 0)
    windows = partial(lambda node: cluster.get(node, "/v1/limits/shared")["windows"], NODES - 1)
    report.equal("the old node has it", windows(), ["40/year"])
    wait_until("it is taken back on the old node too", lambda: windows() == [f"{LIMIT}/year"])
    report.equal("`weir mode` switches both", command(new, first, "mode", "local")[0], 0)
    report.equal("and the old one switches back", command(old, last, "mode", "gossip")[0], 0)
    code, told = command(new, last, "status")
    sees_all = code in (0, 3) and "3 nodes" in told
    report.check("`weir status` asks an old node", sees_all, "" if sees_all else told)
    code, told = command(new, last, "limits", "top")
    has_rows = code == 0 and " shared " in told
    report.check("`weir limits top` asks an old node", has_rows, "" if has_rows else told)

    cluster.restart(NODES - 1, new)
    roll(report, cluster, "way back", old, new, minor_version(old))


def main() -> None:
    old, new = (Path(binary).resolve() for binary in sys.argv[1:])
    report = Report("upgrade")
    echo, upstream = weir_echo()
    with echo:
        with Cluster(config_file(upstream, f"{LIMIT}/year"), binary=old) as cluster:
            update_and_roll_back(report, cluster, old, new)
        if minor_version(old) >= (0, 6):
            accounts.keep_their_effect(report, upstream, old, new)
            bounded.keeps_balances(report, upstream, old, new)
    print(summary([report], "upgrade"))
    sys.exit(1 if report.failed else 0)


if __name__ == "__main__":
    main()
