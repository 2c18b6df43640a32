"""Persistent storage: the snapshot settings that the chart accepts, and upgrades of running releases."""

import shutil
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

import helm_python
import yaml

from conformance.report import Report

from . import agreement, gateway
from .cluster import Cluster
from .objects import CHART, Object, Objects, chart, container, gateways, is_hook, named, of_kind, pod

Values = dict[str, Any]

ENABLED: Values = {"persistence": {"enabled": True}}
DEFAULT_PATH = "/var/lib/weir/counts"
CLAIM = {"persistentVolumeClaim": {"claimName": "shared"}}


def _snapshot(**section: str) -> Values:
    return {"config": {"limits": {"snapshot": section}}}


def _variable(path: str) -> Values:
    return {"extraEnv": [{"name": "WEIR_SNAPSHOT", "value": path}]}


def _volume(source: Values, **mount: bool) -> Values:
    return {
        "extraVolumes": [{"name": "data", **source}],
        "extraVolumeMounts": [{"name": "data", "mountPath": "/data/", **mount}],
    }


# Values, and the snapshot path of their pods.
ACCEPTED: dict[str, tuple[Values, str]] = {
    "persistence alone": (ENABLED, DEFAULT_PATH),
    "persistence with an interval": (ENABLED | _snapshot(interval="5s"), DEFAULT_PATH),
    "persistence with a path": (ENABLED | _snapshot(path="/var/lib/weir/other"), "/var/lib/weir/other"),
    "persistence with a variable": (ENABLED | _variable("/var/lib/weir/other"), "/var/lib/weir/other"),
    "a path on a claim": (_volume(CLAIM) | _snapshot(path="/data/counts"), "/data/counts"),
    "a variable on an emptyDir": (_volume({"emptyDir": {}}) | _variable("/data/counts"), "/data/counts"),
}
# Values, and a part of the remedy.
REFUSED: dict[str, tuple[Values, str]] = {
    "a path without a volume": (_snapshot(path=DEFAULT_PATH), "persistence.enabled=true"),
    "a variable without a volume": (_variable(DEFAULT_PATH), "persistence.enabled=true"),
    "an interval without a volume": (_snapshot(interval="5s"), "persistence.enabled=true"),
    "a relative path": (_snapshot(path="counts"), "persistence.enabled=true"),
    "a path next to a volume": (_volume(CLAIM) | _snapshot(path="/database/counts"), "extraVolumeMounts"),
    "a read-only mount": (_volume(CLAIM, readOnly=True) | _snapshot(path="/data/counts"), "writable"),
    "a path on a ConfigMap": (_volume({"configMap": {"name": "a"}}) | _snapshot(path="/data/counts"), "writable"),
    "a missing subdirectory": (_volume({"emptyDir": {}}) | _snapshot(path="/data/a/counts"), "writable"),
    "a path outside the persistent volume": (ENABLED | _snapshot(path="/data/counts"), DEFAULT_PATH),
    "a subdirectory of the persistent volume": (ENABLED | _snapshot(path="/var/lib/weir/a/counts"), DEFAULT_PATH),
    "a directory as the path": (ENABLED | _snapshot(path="/var/lib/weir/"), "Set it to a file"),
}


def check(report: Report) -> None:
    for name, (values, expected) in ACCEPTED.items():
        objects = chart(CHART, values)
        report.equal(f"snapshots: {name}", _writable_snapshot(objects, gateways(objects)), expected)
    for name, (values, remedy) in REFUSED.items():
        error = _error(partial(chart, CHART, values))
        report.check(f"the chart rejects {name}, with a remedy", remedy in error, error)
    with Cluster([]) as cluster:
        [secret] = of_kind(cluster.upgrade(CHART, ENABLED), "Secret")
    report.equal(
        "the Secret outlives the release", secret["metadata"]["annotations"]["helm.sh/resource-policy"], "keep"
    )
    _check_reused_values(report)
    _check_migration(report)
    _check_statefulset(report)


def _writable_snapshot(objects: Objects, workload: Object) -> str | None:
    """Returns the snapshot path of a pod, if it is on a writable mount."""
    path: str = gateway.configuration(objects, workload)["limits"]["snapshot"]["path"]
    mounts = [PurePosixPath(of["mountPath"]) for of in container(workload)["volumeMounts"] if not of.get("readOnly")]
    return path if PurePosixPath(path).parent in mounts else None


def _error(render: Callable[[], Objects]) -> str:
    try:
        render()
    except helm_python.HelmError as error:
        return " ".join(str(error).split())
    return ""


def _installed(values: Values) -> Objects:
    return [found for found in chart(CHART, values) if not is_hook(found)]


def _check_reused_values(report: Report) -> None:
    """`helm upgrade --reuse-values` replaces the chart's defaults with those of the installed version."""
    with tempfile.TemporaryDirectory() as directory:
        old = Path(shutil.copytree(CHART, directory, dirs_exist_ok=True))
        defaults = yaml.safe_load((old / "values.yaml").read_text())
        del defaults["persistence"], defaults["forwardAuth"], defaults["openshift"], defaults["autoscaling"]["behavior"]
        (old / "values.yaml").write_text(yaml.safe_dump(defaults))
        for values in ({"autoscaling": {"enabled": True}}, ENABLED):
            found = agreement.differences(
                agreement.essence(chart(old, values)), agreement.essence(chart(CHART, values))
            )
            report.equal(f"the values of 0.4.0 work with {values}", found, [])


def _check_migration(report: Report) -> None:
    """The pods of a Deployment keep running until those with volumes have their counts."""
    running = _installed({})
    with Cluster(running) as cluster:
        error = _error(partial(cluster.upgrade, CHART, ENABLED))
        report.check("persistence does not replace all pods at once", "keepDeployment=true" in error, error)
        both = cluster.upgrade(CHART, ENABLED | {"keepDeployment": True})
        kept = named(both, "Deployment", "weir")
        assert kept
        changes = agreement.differences(gateways(running)["spec"]["template"], kept["spec"]["template"])
        report.equal("the old pods keep running", (changes, len(of_kind(both, "StatefulSet"))), ([], 1))
        both = cluster.upgrade(CHART, ENABLED | _snapshot(interval="5s") | {"keepDeployment": True})
        paths = [_writable_snapshot(both, workload) for workload in of_kind(both, "Deployment", "StatefulSet")]
        report.equal("both workloads accept a shared snapshot setting", paths, [DEFAULT_PATH] * 2)
        last = gateways(cluster.upgrade(CHART, ENABLED | {"keepDeployment": False}))
        volumes = [volume["name"] for volume in pod(last)["volumes"]]
        report.equal("only pods with claims remain", (last["kind"], volumes), ("StatefulSet", ["config", "secret"]))
    for installed, is_refused in ((ENABLED, True), (ENABLED | {"keepDeployment": True}, False)):
        with Cluster(_installed(installed)) as cluster:
            error = _error(partial(cluster.upgrade, CHART, {"keepDeployment": False}))
            is_right = "keepDeployment=true" in error if is_refused else not error
            report.check(f"disabling persistence after {installed}", is_right, error)


def _check_statefulset(report: Report) -> None:
    """The volume claim templates of a StatefulSet are immutable."""
    variants: dict[str, Values] = {"without": {"syncMode": "bounded"}, "with": {"syncMode": "bounded", **ENABLED}}
    for before, installed in variants.items():
        with Cluster(_installed(installed)) as cluster:
            for after, values in variants.items():
                error = _error(partial(cluster.upgrade, CHART, values))
                is_right = not error if before == after else "--cascade=orphan" in error
                report.check(f"upgrade of a StatefulSet {before} volumes to one {after}", is_right, error)
