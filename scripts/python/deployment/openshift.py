"""The chart under OpenShift's restricted profile, which rejects a pod that names its user or group."""

from typing import Any

from conformance.report import Report

from . import persistence
from .cluster import Cluster
from .objects import CHART, WORKLOADS, Objects, chart, gateways, of_kind, pod

IDS = ("runAsUser", "runAsGroup", "fsGroup")
SECURITY_API = {"security.openshift.io/v1": {"SecurityContextConstraints": "securitycontextconstraints"}}
# Together, they render every kind of pod.
VARIANTS: tuple[dict[str, Any], ...] = ({}, persistence.ENABLED, {"test": {"image": "curlimages/curl:8.16.0"}})


def check(report: Report) -> None:
    for is_openshift in (True, False):
        rendered = [one for values in VARIANTS for one in chart(CHART, values | {"openshift": is_openshift})]
        found = {(kind, _names_id(spec), spec["securityContext"]["runAsNonRoot"]) for kind, spec in _pods(rendered)}
        expected = {(kind, not is_openshift, True) for kind in (*WORKLOADS, "Job", "Pod")}
        report.equal(f"the IDs of all pods with `openshift: {is_openshift}`", found, expected)
    for resources, values, group in (
        ({}, {}, 65532),
        (SECURITY_API, {}, None),
        (SECURITY_API, {"openshift": False}, 65532),
    ):
        with Cluster([], resources) as cluster:
            security = pod(gateways(cluster.upgrade(CHART, persistence.ENABLED | values)))["securityContext"]
        name = f"the group of a volume with the APIs {list(resources)} and {values}"
        report.equal(name, (security.get("fsGroup"), security["fsGroupChangePolicy"]), (group, "OnRootMismatch"))


def _pods(objects: Objects) -> list[tuple[str, dict[str, Any]]]:
    templates = [(found["kind"], pod(found)) for found in of_kind(objects, *WORKLOADS, "Job")]
    return templates + [("Pod", found["spec"]) for found in of_kind(objects, "Pod")]


def _names_id(spec: dict[str, Any]) -> bool:
    return any(key in part["securityContext"] for part in (spec, *spec["containers"]) for key in IDS)
