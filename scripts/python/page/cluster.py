"""Three nodes with some traffic, to be looked at."""

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from local_cluster import Cluster
from processes import Address, Process, log_file, url, wait_until, weir_binary, weir_echo

# What a client may call itself, to have a page run it.
HOSTILE = "<img src=x onerror=document.title='caught'>"
CUSTOMER = {"by": "header:x-customer", "missing": "skip"}


@dataclass
class Node:
    """A running node."""

    process: Process
    listen: Address
    admin: Address


@contextmanager
def cluster(*flags: str, sections: dict[str, Any] | None = None) -> Iterator[list[Node]]:
    """Three nodes that know one another, or one where `flags` say how it is to be. `sections` replace the defaults."""
    with ExitStack() as stack:
        upstream, upstream_address = weir_echo()
        stack.enter_context(upstream)
        config = log_file("page.", ".yaml")
        config.write_text(
            json.dumps(
                {
                    "upstreams": [{"name": "shop", "targets": [url(upstream_address)]}],
                    "routes": [
                        {"name": "checkout", "path_prefix": "/checkout", "upstream": "shop"},
                        {"name": "catalog", "path_prefix": "/", "upstream": "shop"},
                    ],
                    # Long enough not to end while somebody looks.
                    "rules": [
                        {"name": "per-customer", **CUSTOMER, "windows": ["20/day"], "report": True},
                        {"name": "checkout", "route": "checkout", "by": "all", "windows": ["1000/day"]},
                    ],
                    **(sections or {}),
                }
            )
        )
        names = ["berlin"] if flags else ["berlin", "paris", "tokyo"]
        nodes = stack.enter_context(Cluster(config, *flags, names=names))
        yield list(map(Node, nodes.processes, nodes.listen, nodes.admin, strict=True))


def ask(address: Address, path: str, **headers: str) -> int:
    """The status of one request."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    try:
        with urllib.request.urlopen(urllib.request.Request(url(address) + path, headers=named), timeout=10) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code


def weir(node: Node, *args: str) -> str:
    """The output of a command that is sent to `node`."""
    argv = [str(weir_binary()), *args, "--admin", "{}:{}".format(*node.admin)]
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


def traffic(nodes: list[Node], fourth: str) -> None:
    """Customers who use their limits to different degrees."""
    customers = {"acme": 24, "globex": 17, "initech": 11, fourth: 6, "umbrella": 3}
    for customer, count in customers.items():
        for number in range(count):
            path = "/checkout" if number % 5 == 0 else "/"
            ask(nodes[number % len(nodes)].listen, path, x_customer=customer)
    await_equal_counts([node.admin for node in nodes])


def await_equal_counts(admins: list[Address]) -> None:
    wait_until("every node has all counts", lambda: all(totals(admin) == totals(admins[0]) for admin in admins[1:]))


def totals(admin: Address) -> dict[tuple[str, str], int]:
    """The hits that the node at `admin` knows of, by rule and counter key."""
    with urllib.request.urlopen(url(admin) + "/v1/limits", timeout=10) as answer:
        return {(counter["rule"], counter["key"]): counter["total"] for counter in json.load(answer)["limits"]}
