"""Three nodes with some traffic, to be looked at."""

from __future__ import annotations

import json
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from processes import (
    Address,
    Process,
    free_address,
    http_status,
    log_file,
    url,
    wait_until,
    weir_binary,
    weir_echo,
)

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
        gossip = [free_address() for _ in range(1 if flags else 3)]
        seeds = ",".join(f"{host}:{port}" for host, port in gossip)
        key = log_file("page.", ".key")
        key.write_bytes(subprocess.check_output([weir_binary(), "keygen"]))
        nodes = []
        for name, own in zip(("berlin", "paris", "tokyo"), gossip, strict=False):
            listen, admin = free_address(), free_address()
            argv = [str(weir_binary()), "run", "--config", str(config), "--node-id", name, "--seed", seeds]
            argv += ["--gossip-key-file", str(key)]
            for flag, address in (("--listen", listen), ("--admin", admin), ("--gossip", own)):
                argv += [flag, "{}:{}".format(*address)]
            process = stack.enter_context(Process(name, [*argv, "--drain-delay", "0s", *flags]))
            nodes.append(Node(process, listen, admin))
        for node in nodes:
            wait_until("the node is ready", partial(is_ready, node))
        yield nodes


def is_ready(node: Node) -> bool:
    return http_status(node.admin, "/readyz") == 200


def ask(address: Address, path: str, **headers: str) -> int:
    """The status of one request."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    try:
        with urllib.request.urlopen(urllib.request.Request(url(address) + path, headers=named), timeout=10) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code


def traffic(nodes: list[Node], fourth: str) -> None:
    """Customers who use their limits to different degrees."""
    customers = {"acme": 24, "globex": 17, "initech": 11, fourth: 6, "umbrella": 3}
    for customer, count in customers.items():
        for number in range(count):
            path = "/checkout" if number % 5 == 0 else "/"
            ask(nodes[number % len(nodes)].listen, path, x_customer=customer)
    # Until every node knows of it.
    time.sleep(1)
