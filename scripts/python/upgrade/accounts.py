"""Bans and client limits of login names with accents and spaces, through a rolling upgrade and a rollback."""

from functools import partial
from pathlib import Path
from urllib.parse import quote

from conformance.report import Report
from local_cluster import NODES, Cluster
from page.cluster import ask
from processes import Address, wait_until

from .nodes import command, config_file

LIMIT, OWN_LIMIT = 2, 4
# The last name is too long to be stored whole.
BANNED = ("ann", "josé", "mary jane", "é" * 150)


def admitted(address: Address, name: str) -> int:
    return sum(ask(address, f"/?email={quote(name)}") == 401 for _ in range(OWN_LIMIT + 1))


def lists_bans(cluster: Cluster, node: int, count: int) -> bool:
    return bool(cluster.get(node, "/v1/bans")["total"] >= count)


def keep_their_effect(report: Report, upstream: Address, old: Path, new: Path) -> None:
    routes = [{"name": "signin", "read_body": "1KiB", "respond": {"status": 401}}]
    rules = [{"name": "account", "by": "body:email", "windows": f"{LIMIT}/year", "hits": {"statuses": [401]}}]
    binaries = [new] * NODES + [old] * NODES
    with Cluster(config_file(upstream, "", routes=routes, rules=rules), binary=old) as cluster:
        limits = partial(command, new, cluster.admin[0], "limits")
        changes = [("ban", "account", name, "--for", "1h") for name in (*BANNED, "zoé")]
        changes += [("set", "account", f"{OWN_LIMIT}/year", "--client", f"renée {at}") for at in range(len(binaries))]
        report.equal("the old version stores bans and client limits", {limits(*it)[0] for it in changes}, {0})
        for step, binary in enumerate(binaries):
            node, label = step % NODES, f"accounts, restart {step + 1} of {len(binaries)}"
            cluster.restart(node, binary)
            wait_until("the node has the bans", partial(lists_bans, cluster, node, len(BANNED)))
            found = {admitted(address, name) for address in cluster.listen for name in BANNED}
            report.equal(f"{label}: the bans apply on all nodes", found, {0})
            allowed = [admitted(cluster.listen[node], f"{name} {step}") for name in ("renée", "andré")]
            report.equal(f"{label}: a client limit applies to its client", allowed, [OWN_LIMIT, LIMIT])
            if step == NODES - 1:
                report.equal("after the upgrade, a ban covers other spellings", admitted(cluster.listen[0], "zoe"), 0)
                report.equal("a ban is lifted by its name", limits("unban", "account", "zoé")[0], 0)
        report.equal("it stays lifted after the rollback", admitted(cluster.listen[0], "zoé"), LIMIT)
