"""A real Prometheus in front of nodes in which everything goes wrong that an alert is for, and of healthy ones."""

import json
import re
import signal
import socket
import tempfile
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from certificates import make_certificate
from processes import (
    Address,
    NodeProcess,
    Process,
    address_flags,
    faked_clock,
    free_address,
    http_status,
    log_file,
    metrics,
    root,
    url,
    wait_until,
    weir_echo,
)

# Long enough for the alerts that look at rates; everything that waits in production fires at once here.
RANGE = "20s"
SECONDS = 90.0
# More than the smallest table has room for.
CLIENTS = 2_500
# These need faults that this test cannot cause. deploy/prometheus/alerts.test.yaml covers them.
UNIT_TESTED = {
    "WeirAbsent",
    "WeirBansDropped",
    "WeirBurstProtectionDegraded",
    "WeirConnectionsFull",
    "WeirCredentialsDiffer",
    "WeirKeysOverflow",
    "WeirKubernetesForbidden",
    "WeirKubernetesStalled",
    "WeirLeaseTimeouts",
    "WeirMemoryPressure",
    "WeirPolicyNotEnforced",
    "WeirSnapshotFails",
    "WeirSnapshotUnreadable",
    "WeirUrgentFinding",
}
# This alert compares with an earlier hour, so it must not fire on a new Prometheus. alerts.test.yaml makes it fire.
NEEDS_HISTORY = {"WeirDeniesMore"}
# The clusters that are scraped, by the names of their namespaces.
TROUBLED, HEALTHY = "troubled", "healthy"
SERVICE = "weir-admin"


class Node(NodeProcess):
    """A node that need not become ready."""

    def __init__(self, name: str, config: dict[str, Any], *flags: str, env: dict[str, str] | None = None):
        self.config = log_file(f"{name}.", ".yaml")
        self.config.write_text(json.dumps(config))
        self.gossip, self.admin, self.listen = free_address(), free_address(), free_address()
        own = address_flags(gossip=self.gossip, admin=self.admin)
        if "listen" in config:
            config = {**config, "listen": [*config["listen"], "{}:{}".format(*self.listen)]}
            self.config.write_text(json.dumps(config))
        else:
            own += address_flags(listen=self.listen)
        super().__init__(name, "--config", self.config, "--node-id", name, *own, *flags, env=env)
        self.await_listening(self.admin)

    def await_metric(self, name: str, value: int) -> None:
        """Waits until a metric without labels has this value."""
        wait_until(f"{self.name} has {name} {value}", lambda: f"\n{name} {value}\n" in metrics(self.admin))


def configuration(upstream: Address) -> dict[str, Any]:
    """A limit that bursts exceed, one that nobody has shares of, and an upstream that is down."""
    return {
        "limits": {"max_keys": 1024},
        # Windows are judged soon after their end. Without leases, a burst on two nodes exceeds the limit.
        "sync": {"max_clock_skew": "5s", "confirmation_wait": "0s"},
        "bounded": {"min_roster": 5},
        "upstreams": [
            {"name": "app", "targets": [url(upstream)]},
            {
                "name": "down",
                "targets": [url(free_address())],
                "health": {"path": "/", "interval": "100ms", "unhealthy_after": 1},
            },
        ],
        "routes": [
            {"name": "app", "path_prefix": "/", "upstream": "app"},
            {"name": "down", "path_prefix": "/down", "upstream": "down"},
            {"name": "strict", "path_prefix": "/strict", "upstream": "app"},
        ],
        "rules": [
            {"name": "per-client", "route": "app", "by": "header:x-client", "windows": ["5/2s"]},
            {"name": "daily", "route": "app", "by": "header:x-client", "windows": ["1000000/day"]},
            {"name": "strict", "route": "strict", "by": "all", "windows": ["1000000/minute"], "mode": "bounded"},
            # Gives the panels of slots, queues and bans their series.
            {
                "name": "slots",
                "route": "down",
                "concurrent": 100,
                "queue": {"wait": "1s"},
                "ban": {"after": "100/minute", "for": "1m"},
            },
        ],
    }


@contextmanager
def troubled_nodes() -> Iterator[tuple[list[Node], list[Address]]]:
    """The nodes that get traffic, and the admin addresses of all that is scraped."""
    with ExitStack() as stack, tempfile.TemporaryDirectory() as directory:
        echo, upstream = weir_echo()
        stack.enter_context(echo)
        config = configuration(upstream)
        certificate = make_certificate(Path(directory), "localhost", days=90, age_days=87)
        first = Node("a", config)
        seeds = ["--seed", "{}:{}".format(*first.gossip)]
        nodes = [
            stack.enter_context(first),
            # Its clock is ahead.
            stack.enter_context(Node("b", config, *seeds, env=faked_clock("+2s"))),
            # It has a certificate that ends soon, and a rule more than the others.
            stack.enter_context(
                Node(
                    "c",
                    {
                        **config,
                        "listen": [certificate.listener()],
                        "rules": [*config["rules"], {"name": "more", "windows": ["1000000/hour"]}],
                    },
                    *seeds,
                )
            ),
        ]
        # One that sees nobody and is not ready for minutes, and one that has crashed and is still counted.
        alone = Node("d", config, "--cluster-id", "other", "--seed", "127.0.0.1:9", "--join-grace", "5m")
        stack.enter_context(alone)
        # Its mode is not what its configuration says.
        mode = urllib.request.Request(f"{url(alone.admin)}/v1/mode", data=b"local", method="PUT")
        urllib.request.urlopen(mode, timeout=10).close()
        crashed = stack.enter_context(Node("e", config, *seeds))
        first.await_metric("weir_roster_members", len(nodes) + 1)
        crashed.signal(signal.SIGKILL)
        # The key that belongs to the certificate of the third is replaced by what is none.
        certificate.key.write_text("no key")
        # A full table evicts ended windows before their audit, so the many clients get a node outside the cluster.
        nodes.append(stack.enter_context(Node("f", config, "--cluster-id", "flooded")))
        yield nodes, [*(node.admin for node in nodes), alone.admin, crashed.admin]


@contextmanager
def healthy_nodes() -> Iterator[list[Address]]:
    """The admin addresses of a cluster of its own that nothing is wrong with."""
    with ExitStack() as stack:
        config = {"upstreams": [{"name": "app", "targets": [url(free_address())]}]}
        first = stack.enter_context(Node("a", config, "--cluster-id", HEALTHY))
        seed = "{}:{}".format(*first.gossip)
        nodes = [first, stack.enter_context(Node("b", config, "--cluster-id", HEALTHY, "--seed", seed))]
        for node in nodes:
            node.await_metric("weir_peers_live", len(nodes) - 1)
            node.await_metric("weir_ready", 1)
        yield [node.admin for node in nodes]


def trouble(nodes: list[Node], stop: threading.Event) -> None:
    """Bursts, many clients, failing requests and foreign datagrams, until it is told to stop."""
    first = nodes[0]
    first.config.write_text("rules: nonsense")
    stranger = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    # The second node has windows of its own.
    burst = [HTTPConnection(*node.listen, timeout=10) for _ in range(20) for node in (first, nodes[2])]
    flood = HTTPConnection(*nodes[-1].listen, timeout=10)
    others = [(burst[0], "/down")] * 20 + [(burst[0], "/strict")] + [(flood, "/")] * (CLIENTS // 20)
    client = 0
    while not stop.is_set():
        first.signal(signal.SIGHUP)
        for connection in burst:
            connection.request("GET", "/", headers={"x-client": "burst"})
        for connection in burst:
            connection.getresponse().read()
        for connection, path in others:
            client += 1
            connection.request("GET", path, headers={"x-client": f"client-{client}"})
            connection.getresponse().read()
        for _ in range(50):
            stranger.sendto(b"not for you", first.gossip)
        time.sleep(0.2)


def impatient(rules: str) -> str:
    """The alerts as they are, but that they wait for nothing."""
    rules = re.sub(r"^ +for: .*\n", "", rules, flags=re.MULTILINE)
    return re.sub(r"\[\d+m\]", f"[{RANGE}]", rules)


@contextmanager
def prometheus(clusters: dict[str, list[Address]]) -> Iterator[Address]:
    """Scrapes the nodes of `clusters`, by namespace, every second, with the labels that the operator gives them."""
    address = free_address()
    with tempfile.TemporaryDirectory() as directory:
        files = Path(directory)
        alerts = (root() / "deploy/prometheus/alerts.yaml").read_text()
        (files / "alerts.yaml").write_text(impatient(alerts))
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [
                {
                    "job_name": "weir",
                    "static_configs": [
                        {
                            "targets": ["{}:{}".format(*target) for target in targets],
                            "labels": {"namespace": namespace, "service": SERVICE},
                        }
                        for namespace, targets in clusters.items()
                    ],
                }
            ],
        }
        # JSON is YAML.
        (files / "prometheus.yaml").write_text(json.dumps(config))
        flags = {
            "config.file": files / "prometheus.yaml",
            "storage.tsdb.path": files / "data",
            "web.listen-address": "{}:{}".format(*address),
        }
        argv = ["prometheus", *(f"--{flag}={value}" for flag, value in flags.items())]
        with Process("prometheus", argv) as process:
            process.await_listening(address)
            wait_until("prometheus is ready", lambda: http_status(address, "/-/ready") == 200)
            yield address


def ask(address: Address, path: str, **parameters: str) -> Any:
    """The data that Prometheus answers with."""
    query = f"?{urllib.parse.urlencode(parameters)}" if parameters else ""
    with urllib.request.urlopen(f"{url(address)}/api/v1/{path}{query}", timeout=10) as response:
        return json.load(response)["data"]


def panels() -> Iterator[tuple[str, str]]:
    """The title and each query of every panel."""
    chosen = {"$job": "weir", "$namespace": TROUBLED, "$service": SERVICE, "$__rate_interval": RANGE}
    dashboard = json.loads((root() / "deploy/grafana/weir.json").read_text())
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            query = target["expr"]
            for variable, value in chosen.items():
                query = query.replace(variable, value)
            yield panel["title"], query


def main() -> None:
    """Fails if an alert does not fire, or not for the troubled cluster alone, or if a panel stays empty."""
    names = set(re.findall(r"- alert: (\w+)", (root() / "deploy/prometheus/alerts.yaml").read_text())) - UNIT_TESTED
    names -= NEEDS_HISTORY
    premature: set[str] = set()
    stop = threading.Event()
    with (
        troubled_nodes() as (nodes, troubled),
        healthy_nodes() as healthy,
        prometheus({TROUBLED: troubled, HEALTHY: healthy}) as address,
    ):
        troubling = threading.Thread(target=trouble, args=(nodes, stop))
        troubling.start()
        try:
            silent, empty = names, list(panels())
            mistaken: set[str] = set()
            deadline = time.monotonic() + SECONDS
            while (silent or empty) and time.monotonic() < deadline:
                if not troubling.is_alive():
                    raise RuntimeError("the requests have ended by themselves")
                alerts = [alert["labels"] for alert in ask(address, "alerts")["alerts"]]
                silent = silent - {labels["alertname"] for labels in alerts}
                premature |= NEEDS_HISTORY & {labels["alertname"] for labels in alerts}
                # Those of the last look: a healthy node may be slow for a moment.
                mistaken = {labels["alertname"] for labels in alerts if labels.get("namespace") != TROUBLED}
                empty = [panel for panel in empty if not ask(address, "query", query=panel[1])["result"]]
                time.sleep(1)
        finally:
            stop.set()
            troubling.join()
    for name in sorted(names):
        print(f"{'silent' if name in silent else 'fires '}  {name}")
    for name in sorted(mistaken):
        print(f"wrong   {name}: of the healthy cluster, or of both")
    for name in sorted(premature):
        print(f"wrong   {name}: without history")
    for title, query in empty:
        print(f"empty   {title}: {query}")
    failed = len(silent | mistaken | premature) + len(empty)
    print(f"{len(names | NEEDS_HISTORY) + len(list(panels())) - failed} passed, {failed} failed")
    if failed:
        raise SystemExit(1)


if __name__ == "__main__":
    main()
