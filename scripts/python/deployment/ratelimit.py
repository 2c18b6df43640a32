"""The image as a replacement for that of envoyproxy/ratelimit."""

import json
import tempfile
from functools import partial
from pathlib import Path

from conformance.report import Report
from processes import wait_until

from .podman import Podman

NETWORK = "ratelimit"
CONFIG = "domain: edge\ndescriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: 2}}]\n"
# The options and arguments of each way to start the original.
STARTS: dict[str, tuple[list[str], list[str]]] = {
    "no-command": ([], []),
    "compose-command": (["--user=nonroot"], ["/bin/ratelimit"]),
    "ignored-arguments": ([], ["-config=ignored"]),
    "kubernetes-command": (["--entrypoint=/bin/ratelimit", "--read-only", "--user=65534"], []),
}


def check(report: Report, podman: Podman, image: str) -> None:
    """Replicas share the name `ratelimit`. Two other containers on their network must stay apart."""
    podman("network", "create", NETWORK)
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        (Path(directory) / "config.yaml").write_text(CONFIG)
        (Path(directory) / "config.yaml").chmod(0o644)
        variables = ["RUNTIME_ROOT=/data", "RUNTIME_SUBDIRECTORY=app", "USE_STATSD=false"]
        common = [f"--volume={directory}:/data/app:ro", *(f"--env={variable}" for variable in variables)]

        def start(name: str, alias: str, options: list[str], arguments: list[str]) -> None:
            network = f"--network={NETWORK}:alias={alias}"
            podman("run", "--detach", f"--name={name}", network, *common, *options, image, *arguments)
            started = wait_until(f"{name} starts", partial(podman, "logs", name))
            report.check(f"ratelimit, {name}: the service starts", "listening on gRPC" in started, started)

        for name, (options, arguments) in STARTS.items():
            start(name, "ratelimit", options, arguments)
        start("on-path", "other", ["--entrypoint=ratelimit"], [])
        start("unix-socket", "sidecar", ["--env=GRPC_UDS=/tmp/ratelimit.sock"], ["ratelimit"])
        wait_until("the replicas have met", lambda: _nodes(podman, "no-command") >= len(STARTS))
        sizes = [_nodes(podman, name) for name in ("no-command", "on-path")]
        report.equal("ratelimit: only containers behind the name form a cluster", sizes, [len(STARTS), 1])
        limits = podman("exec", "no-command", "weir", "limits")
        report.check("ratelimit: the configuration is loaded", "edge/user" in limits, limits)
        podman.remove_all()


def _nodes(podman: Podman, container: str) -> int:
    """`weir status` exits with 3 if it finds a problem, such as unencrypted gossip."""
    status = podman.command("sh", "-c", 'podman exec "$0" weir status --json || [ $? -eq 3 ]', container)
    return len(json.loads(status)["nodes"])
