"""The configuration of the nodes that are upgraded, and the commands and requests for either version."""

import json
import subprocess
from pathlib import Path

from local_cluster import NODES, Cluster
from page.cluster import ask, await_equal_counts
from processes import Address, address_flags, log_file, url


def config_file(upstream: Address, window: str, **sections: object) -> Path:
    """Has the rule `shared`, which counts by the header `X-Customer`."""
    file = log_file("upgrade.", ".yaml")
    rules = [{"name": "shared", "by": "header:x-customer", "windows": [window]}]
    upstreams = [{"name": "app", "targets": [url(upstream)]}]
    file.write_text(json.dumps({"rules": rules, "upstreams": upstreams, **sections}))
    return file


def command(binary: Path, admin: Address, *args: str) -> tuple[int, str]:
    argv = [str(binary), *args, *address_flags(admin=admin)]
    done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def admitted_in_turn(cluster: Cluster, customer: str, requests: int) -> int:
    """Sends requests to the nodes in turn, each after all nodes have counted the last one. Gossip is then exact."""
    admitted = 0
    for number in range(requests):
        if ask(cluster.listen[number % NODES], "/", x_customer=customer) == 200:
            admitted += 1
            await_equal_counts(cluster.admin)
    return admitted
