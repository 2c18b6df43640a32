"""The chart's pods with an arbitrary user ID and group 0, as OpenShift assigns them. This is not OpenShift itself."""

import re

from conformance.report import Report

from .release import TIMEOUT, Release, new_release

ID = 1_000_680_000
VALUES = {"persistence": {"enabled": True}, "config": {"proxy": {"drain_delay": "0s"}}}


def run(report: Report) -> None:
    with new_release("weir-openshift", VALUES) as release:
        release.kubectl("label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=restricted")
        # The Job creates the Secret as the arbitrary user, and the pods fill their volumes as user 65532.
        manifests = _with_assigned_ids(release.chart("template", "--skip-tests", "--set=openshift=true,replicas=0"))
        release.kubectl("apply", "--filename=-", stdin=manifests)
        release.kubectl("wait", "--for=condition=Complete", "job", "--all", TIMEOUT)
        _deploy(release, release.chart("template", "--no-hooks"))
        _ban(release, "192.0.2.7")
        assigned = _with_assigned_ids(release.chart("template", "--no-hooks", "--set=openshift=true"))
        _deploy(release, assigned)
        user = release.get("pod/weir-0")["spec"]["securityContext"]["runAsUser"]
        report.equal("an arbitrary user reads the existing volumes", (user, "192.0.2.7" in _bans(release)), (ID, True))
        _ban(release, "192.0.2.8")
        _deploy(release, assigned)
        report.check("and writes to them", "192.0.2.8" in _bans(release))


def _with_assigned_ids(manifests: str) -> str:
    assert not re.search(r"runAsUser|runAsGroup|fsGroup:", manifests), "a pod names an ID"
    ids = rf"\g<0>\1runAsUser: {ID}\n\1runAsGroup: 0\n\1fsGroup: {ID}\n"
    return re.sub(r"(?<=securityContext:\n)( +)runAsNonRoot: true\n", ids, manifests)


def _deploy(release: Release, manifests: str) -> None:
    """Stops all pods first, so that the new ones have only their volumes to restore from."""
    release.kubectl("scale", "statefulset/weir", "--replicas=0")
    release.kubectl("wait", "--for=delete", "pod/weir-0", "pod/weir-1", TIMEOUT)
    release.kubectl("apply", "--filename=-", stdin=manifests)
    release.wait_for_rollout("statefulset")


def _ban(release: Release, client: str) -> None:
    release.kubectl("exec", "weir-0", "--", "weir", "limits", "ban", "per-client", client, "--for=1h")


def _bans(release: Release) -> str:
    return release.kubectl("exec", "weir-0", "--", "weir", "limits", "bans")
