"""The compose file and the manifests, run in containers by Podman, with one limit across them."""

import json
import re
import tempfile
import time
import urllib.request
from collections.abc import Callable
from itertools import cycle, islice
from pathlib import Path
from typing import Any

import yaml

from conformance.report import Report
from processes import Address, free_address, http_status, metrics, root, url, wait_until

from . import ratelimit
from .manifests import render_overlays
from .objects import DEPLOY, Objects, container, pod
from .objects import gateways as workload
from .playable import Gateway, playable
from .podman import Podman

REPLICAS = 3
# What one client may do, as the manifests have it; in a window that does not end during a test.
LIMIT, WINDOWS = 5, "5/day"
# Calls that are more than all gateways may admit if each counts alone.
CALLS = (LIMIT + 1) * REPLICAS
IMAGE = "weir:0.9.0"
NETWORK = "weir"
START_SECONDS = 60.0
# Long enough for all calls to fit into one window.
BOUNDED_SECONDS = 30


def run(report: Report) -> None:
    with Podman() as podman:
        image = podman.command(root() / "scripts" / "build-image").splitlines()[-1]
        ratelimit.check(report, podman, image)
        compose = yaml.safe_load((DEPLOY / "compose.yaml").read_text())
        check_compose(report, podman, compose, lambda file: podman.compose(file, "up", "--detach"))
        overlays = render_overlays()
        for mode, admitted in (("local", LIMIT * REPLICAS), ("gossip", LIMIT)):
            podman.remove_all()
            _check_pods(report, podman, mode, overlays[mode], admitted)
        podman.remove_all()
        _check_bounded_pods(report, podman, overlays["bounded"])


def check_compose(report: Report, podman: Podman, compose: dict[str, Any], up: Callable[[Path], object]) -> None:
    """Three containers that share a name, as on a laptop. `up` starts the services of a Compose file."""
    gateways, upstream = _free_gateways(), free_address()
    services = compose["services"]
    names = [name for name in services if name != "echo"]
    for name, gateway in zip(names, gateways, strict=True):
        services[name]["ports"] = [_published(gateway.clients, 8000), _published(gateway.admin, 8001)]
        watched = {"WEIR_ADMIN": "0.0.0.0:8001", "WEIR_ADMIN_TOKEN": "of-a-test"}
        services[name]["environment"] = {**services[name]["environment"], **watched, "WEIR_LIMIT": WINDOWS}
    services["echo"]["ports"] = [_published(upstream, 9000)]
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "compose.yaml"
        file.write_text(yaml.safe_dump(compose))
        up(file)
    _await_cluster(gateways)
    _check_limit(report, "compose", gateways, upstream, LIMIT)
    echo = podman("ps", "--quiet", "--filter", "label=com.docker.compose.service=echo")
    podman("stop", "--time", "5", echo)
    report.equal("compose: the upstream stops in order", podman.inspect(echo)["State"]["ExitCode"], 0)


def _check_pods(report: Report, podman: Podman, mode: str, objects: Objects, admitted: int) -> None:
    """The pods of an overlay: they share a limit as the mode says, obey an operator, and hand on what they counted."""
    name = f"pods, {mode}"
    gateways, upstream = _play(podman, objects, WINDOWS)
    _await_cluster(gateways)
    probes = container(workload(objects))
    for path in (probes[probe]["httpGet"]["path"] for probe in ("livenessProbe", "readinessProbe")):
        statuses = [http_status(gateway.admin, path) for gateway in gateways]
        report.equal(f"{name}: {path} answers probes", statuses, [200] * REPLICAS)
    said = podman("exec", "weir-0-weir", "weir", "mode", mode)
    report.check(f"{name}: an operator can speak to one", f"on {REPLICAS} nodes" in said, said)
    _check_limit(report, name, gateways, upstream, admitted)

    podman("kill", "--signal", "TERM", "weir-0-weir")
    wait_until("a gateway says that it stops", lambda: http_status(gateways[0].admin, "/readyz") == 503)
    # Or Kubernetes drops what load balancers still send to its machine.
    path = probes["readinessProbe"]["httpGet"]["path"]
    report.equal(f"{name}: {path} answers while one serves on", http_status(gateways[0].admin, path), 200)
    # Told again, it waits for load balancers no longer.
    podman("stop", "--time", str(pod(workload(objects))["terminationGracePeriodSeconds"]), "weir-0-weir")
    report.equal(f"{name}: one stops in order", podman.inspect("weir-0-weir")["State"]["ExitCode"], 0)
    report.equal(f"{name}: what was admitted stays counted", http_status(gateways[1].clients, "/"), 429)


def _check_bounded_pods(report: Report, podman: Podman, objects: Objects) -> None:
    """In bounded mode, each window has at most the limit, and soon all of it."""
    gateways, _ = _play(podman, objects, f"{LIMIT}/{BOUNDED_SECONDS}s")
    _await_cluster(gateways)
    admitted: list[int] = []
    # Shares are of the first window that begins after the pods know each other; two more to be sure.
    while len(admitted) < 3 and LIMIT not in admitted:
        _await_next_window()
        admitted.append(_statuses(gateways).count(200))
    report.check("pods, bounded: never more than the limit", max(admitted) <= LIMIT, f"{admitted} in a row")
    report.equal("pods, bounded: all of the limit once they know each other", admitted[-1], LIMIT)


def _await_next_window() -> None:
    """Waits until a window of bounded mode begins: they are aligned to the clock."""
    begins = (time.time() // BOUNDED_SECONDS + 1) * BOUNDED_SECONDS
    wait_until("a window begins", lambda: time.time() >= begins, 2 * BOUNDED_SECONDS)


def _play(podman: Podman, objects: Objects, windows: str) -> tuple[list[Gateway], Address]:
    """Starts an upstream and the pods of a manifest. Where they are."""
    gateways, upstream = _free_gateways(), free_address()
    podman("network", "create", NETWORK)
    # As Docker and Kubernetes do, lets anybody listen on port 80.
    options = ["--sysctl=net.ipv4.ip_unprivileged_port_start=0", f"--publish={_published(upstream, 80)}"]
    podman("run", "--detach", f"--network={NETWORK}:alias=echo", *options, IMAGE, "echo", "--listen=0.0.0.0:80")
    manifest = yaml.safe_dump_all(playable(objects, gateways, windows))
    podman.play(manifest, f"--network={NETWORK}:alias=weir-peers")
    return gateways, upstream


def _free_gateways() -> list[Gateway]:
    return [Gateway(free_address(), free_address()) for _ in range(REPLICAS)]


def _published(address: Address, port: int) -> str:
    return f"{address[0]}:{address[1]}:{port}"


def _await_cluster(gateways: list[Gateway]) -> None:
    """Waits until each gateway is ready, and knows its upstream and all its peers."""

    def is_complete(gateway: Gateway) -> bool:
        if http_status(gateway.admin, "/readyz") != 200:
            return False
        text = metrics(gateway.admin)
        return f"\nweir_peers_live {REPLICAS - 1}\n" in text and "\nweir_upstream_endpoint{" in text

    wait_until("every gateway knows all", lambda: all(map(is_complete, gateways)), START_SECONDS)


def _await_agreement(gateways: list[Gateway]) -> None:
    """Waits until each gateway holds what the others have counted."""

    def is_heard(gateway: Gateway) -> bool:
        unheard = re.findall(r"^weir_peer_unacknowledged_changes{.*} (\S+)$", metrics(gateway.admin), re.MULTILINE)
        return len(unheard) == REPLICAS - 1 and not any(map(float, unheard))

    wait_until("every gateway has heard of each call", lambda: all(map(is_heard, gateways)))


def _check_limit(report: Report, name: str, gateways: list[Gateway], upstream: Address, admitted: int) -> None:
    """Calls one gateway after the other. All hear of each call before the next one, so that what is admitted does not
    depend on how the machine schedules them. What is admitted is for the upstream to say."""
    statuses = []
    for gateway in islice(cycle(gateways), CALLS):
        statuses.append(http_status(gateway.clients, "/"))
        _await_agreement(gateways)
    report.equal(f"{name}: of {CALLS} calls {admitted} are admitted", statuses.count(200), admitted)
    report.equal(f"{name}: the others are denied", statuses.count(429), CALLS - admitted)
    with urllib.request.urlopen(f"{url(upstream)}/_echo/count", timeout=5) as response:
        report.equal(f"{name}: that many reached the upstream", json.load(response)["requests"], admitted)


def _statuses(gateways: list[Gateway]) -> list[int | None]:
    return [http_status(gateway.clients, "/") for gateway in islice(cycle(gateways), CALLS)]
