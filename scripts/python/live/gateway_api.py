"""The official conformance suite, with the features that the GatewayClass advertises."""

import json
import os
import subprocess
import tomllib
from contextlib import suppress

from conformance.report import Report
from processes import root

from .release import TIMEOUT, CommandError, Release, new_release

CLASS = "weir-conformance"
VALUES = {"replicas": 3, "gatewayApi": {"enabled": True, "className": CLASS}}


def run(report: Report) -> None:
    package = tomllib.loads((root() / "Cargo.toml").read_text())["workspace"]["package"]
    address = os.environ["WEIR_STATIC_ADDRESS"]
    output = root() / "target" / "cluster"
    output.mkdir(parents=True, exist_ok=True)
    flags = {
        "test.run": "^TestConformance$",
        "gateway-class": CLASS,
        "conformance-profiles": "GATEWAY-HTTP,GATEWAY-GRPC",
        "usable-address": address,
        "unusable-address": "192.0.2.1",
        "organization": "weir-gateway",
        "project": "weir",
        "url": package["repository"],
        "contact": f"{package['repository']}/issues",
        "version": package["version"],
        "report-output": output / "gateway-api.yaml",
    }
    command = [os.environ["WEIR_GATEWAY_SUITE"], "-test.v", *(f"-{key}={value}" for key, value in flags.items())]
    with new_release(CLASS, VALUES) as release, (output / "gateway-api.log").open("w") as log:
        release.chart("install")
        release.wait_for_rollout("deployment")
        release.kubectl("wait", f"gatewayclass/{CLASS}", "--for=condition=Accepted", TIMEOUT)
        with subprocess.Popen(command, stdout=log, stderr=log) as suite:
            while suite.poll() is None:
                with suppress(subprocess.TimeoutExpired, CommandError):
                    _assign_address(release, address)
                    suite.wait(5)
        report.check("the conformance suite passes", suite.returncode == 0, log.name)


def _assign_address(release: Release, address: str) -> None:
    """Gives `address` to the Service that requests it, because local load balancers may ignore `loadBalancerIP`."""
    patch = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
    for service in release.get("services")["items"]:
        if service["spec"].get("loadBalancerIP") == address:
            release.kubectl("patch", "service", service["metadata"]["name"], "--subresource=status", f"--patch={patch}")
