"""Helm's own operations: test, upgrade and rollback."""

from collections.abc import Callable

from conformance.report import Report

from .release import REPLICAS, TIMEOUT, CommandError, Release, new_release

VALUES = {
    "forwardAuth": {"enabled": True},
    "config": {
        "proxy": {"drain_delay": "0s", "trusted_proxies": ["10.0.0.0/8"]},
        "upstreams": [{"name": "app", "targets": ["http://127.0.0.1:9000"]}],
    },
}


def run(report: Report) -> None:
    with new_release("weir-helm", VALUES) as release:
        release.chart("install", "--set=persistence.enabled=true")
        release.wait_for_rollout("statefulset")
        keys = release.get("secret/weir")["data"]
        report.equal("helm test passes", _error(release.helm, "test"), "")
        _check_disabling_persistence(report, release)
        release.chart("upgrade", "--set=config.limits.max_kyes=1")
        error = _error(release.helm, "test")
        report.check("helm test fails for an invalid configuration, and names the key", "max_kyes" in error)
        release.helm("rollback")
        _check_autoscaling(report, release)
        report.check("the Secret is unchanged", release.get("secret/weir")["data"] == keys)


def _error(command: Callable[..., str], *args: str) -> str:
    try:
        command(*args)
    except CommandError as error:
        return str(error)
    return ""


def _check_disabling_persistence(report: Report, release: Release) -> None:
    release.kubectl("exec", "weir-0", "--", "weir", "limits", "ban", "per-client", "192.0.2.7", "--for=1h")
    report.check("persistence is not disabled in one step", "keepDeployment=true" in _error(release.chart, "upgrade"))
    release.chart("upgrade", "--set=persistence.enabled=true,keepDeployment=true")
    release.wait_for_rollout("deployment")
    release.chart("upgrade")
    release.kubectl("wait", "--for=delete", "pod/weir-0", "pod/weir-1", TIMEOUT)
    bans = release.kubectl("exec", "deployment/weir", "--", "weir", "limits", "bans")
    report.check("the printed steps keep a ban", "192.0.2.7" in bans)


def _check_autoscaling(report: Report, release: Release) -> None:
    def replicas() -> int:
        return int(release.get("deployment/weir")["spec"]["replicas"])

    # With a minimum of 1 and no scaling down, the autoscaler neither causes nor hides a reset of the count.
    enabled = "--set=autoscaling.enabled=true,autoscaling.behavior.scaleDown.selectPolicy=Disabled"
    release.chart("upgrade", enabled, "--set=autoscaling.minReplicas=1")
    report.equal("enabling the autoscaler keeps the pods", replicas(), REPLICAS)
    release.chart("upgrade", enabled, f"--set=autoscaling.minReplicas={REPLICAS + 1}")
    release.kubectl("wait", "deployment/weir", f"--for=jsonpath={{.spec.replicas}}={REPLICAS + 1}", TIMEOUT)
    result = _error(release.helm, "rollback"), replicas()
    report.equal("a rollback keeps the autoscaler's count", result, ("", REPLICAS + 1))
