"""What the chart makes of several releases, and of one that runs."""

import math
from typing import Any

import helm_python
import yaml

from conformance.report import Report
from processes import root

from . import agreement, gateway, instructions
from .cluster import Cluster
from .objects import CHART, Object, Objects, chart, container, data, gateways, is_hook, named, notes, of_kind, pod

# Values that running pods take up, and those that need new ones: docs/operations.md, Reload.
TAKEN_UP: tuple[dict[str, Any], ...] = (
    {"rules": [{"name": "other", "windows": ["9/minute"]}]},
    {"proxy": {"drain_timeout": "9s"}},
    {"listen": [{"address": "0.0.0.0:8000", "proxy_protocol": True}]},
    {"listen": [{"address": "0.0.0.0:9000"}]},
    {"ratelimit": {"domains": [{"domain": "other"}]}},
    {"log": {"filter": "debug"}},
    {"reload": {"interval": "9s"}},
    {"tracing": {}},
)
FIXED: tuple[dict[str, Any], ...] = (
    {"admin": {"listen": "0.0.0.0:9001"}},
    {"cluster": {"id": "other"}},
    {"sync": {"tick": "50ms"}},
    {"bounded": {"wait": "5ms"}},
    {"log": {"json": False}},
    {"tracing": {"endpoint": "http://collector:4318"}},
    {"tracing": {"sample": 0}},
    {"kubernetes": {"service": {"type": "NodePort"}}},
    {"limits": {"max_keys": 2000}},
    {"limits": {"snapshot": {"path": "/snapshots/weir"}}},
    {"ratelimit": {"listen": "0.0.0.0:8081"}},
    {"proxy": {"workers": 4}},
    {"proxy": {"connections_max": 4}},
    {"proxy": {"connections_per_client_max": 4}},
)
SNAPSHOT_VOLUME = {
    "extraVolumes": [{"name": "snapshots", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "snapshots", "mountPath": "/snapshots"}],
}
# More pods than any manifest asks for.
SCALED = 7
# Names as long as Helm and Kubernetes take them.
LONG, LONG_NAMESPACE = "n" * 53, "n" * 63


def check(report: Report) -> None:
    _check_identity(report)
    _check_changes(report)
    _check_min_roster(report)
    _check_secret(report)
    _check_grace_period(report)
    _check_mode_notes(report)
    _check_hooks(report)
    _check_ignored_findings(report)
    running = [found for found in chart(CHART, {"syncMode": "local"}) if not is_hook(found)]
    _workload(running, "Deployment")["spec"]["replicas"] = SCALED
    with Cluster(running) as cluster:
        _check_autoscaling(report, cluster)
        _check_way_to_bounded(report, cluster, running)


def _check_identity(report: Report) -> None:
    """Two releases with one Secret are two clusters, in one namespace or in two, however long their names."""
    ids = []
    installed = [("weir", "a"), ("weir", "b"), ("other", "b"), (LONG, LONG_NAMESPACE), ("n", LONG_NAMESPACE)]
    for name, namespace in installed:
        objects = chart(CHART, {}, name, namespace)
        ids.append(gateway.configuration(objects, gateways(objects))["cluster"]["id"])
    report.check("each release is a cluster of its own", len(set(ids)) == len(ids), ", ".join(ids))


def _check_changes(report: Report) -> None:
    """Pods are replaced for a changed configuration where running ones would refuse it, and only there."""

    def pods(config: dict[str, Any]) -> dict[str, Any]:
        return _pods(chart(CHART, {"config": config, **SNAPSHOT_VOLUME}), "Deployment")

    former = pods({})
    report.equal("running pods take up what they can", [of for of in TAKEN_UP if pods(of) != former], [])
    report.equal("new pods come for what needs a restart", [of for of in FIXED if pods(of) == former], [])
    static = {"reload": {"interval": "never"}}
    report.check("pods that do not poll the file restart for any change", pods(static) != pods(static | TAKEN_UP[0]))


def _check_min_roster(report: Report) -> None:
    def setting(**values: object) -> tuple[list[str], object]:
        """The values of the variable, and the value in the file."""
        objects = chart(CHART, {"syncMode": "bounded", **values})
        [file] = of_kind(objects, "ConfigMap")
        entries = [one for one in container(gateways(objects))["env"] if one["name"] == "WEIR_MIN_ROSTER"]
        found = [one.get("value") or data(file).get(one["valueFrom"]["configMapKeyRef"]["key"]) for one in entries]
        variables = [value for value in found if value]
        config = yaml.safe_load(data(file)["weir.yaml"])
        return variables, config["bounded"].get("min_roster")

    report.equal("pods wait for all others, with a file that older images accept", setting(), (["all"], None))
    report.equal("a configured min_roster applies", setting(config={"bounded": {"min_roster": 2}}), ([], 2))
    extra = [{"name": "WEIR_MIN_ROSTER", "value": "3"}]
    report.equal("so does a variable", setting(extraEnv=extra), (["3"], None))
    report.equal("a single pod resumes its window after a restart", setting(replicas=1), ([], None))
    one, three = (gateways(chart(CHART, {"syncMode": "bounded", "replicas": count})) for count in (1, 3))
    report.equal("scaling to one pod does not restart it", one["spec"]["template"], three["spec"]["template"])


def _check_secret(report: Report) -> None:
    report.check("two renders without cluster access are equal", chart(CHART, {}) == chart(CHART, {}))
    old_image = of_kind(chart(CHART, {"image": {"tag": "0.4.0-arm64"}}), "Secret", "Job")
    report.equal("an image without the Job's command gets keys", [one["kind"] for one in old_image], ["Secret"])
    with Cluster([]) as cluster:
        [secret] = of_kind(cluster.upgrade(CHART, {}), "Secret", "Job")
    report.equal("Helm generates the same keys as Kustomize", set(data(secret)), set(instructions.SECRETS))
    with Cluster([secret]) as cluster:
        report.check("an upgrade keeps them", of_kind(cluster.upgrade(CHART, {}), "Secret", "Job") == [secret])


def _check_grace_period(report: Report) -> None:
    """The chart must read durations as Weir does."""
    texts = ("10m", "1h", "2m30s", "1min 5 sec", "90000ms", "1.5m", "3 minutes", "45s 500ms")
    cases: list[dict[str, Any]] = [{"config": {"proxy": {"drain_timeout": text}}} for text in texts]
    cases.append({"extraEnv": [{"name": "WEIR_DRAIN_DELAY", "value": "2m"}]})
    cases.append(cases[0] | {"terminationGracePeriodSeconds": 50})
    for values in cases:
        objects = chart(CHART, values)
        proxy = gateway.configuration(objects, gateways(objects))["proxy"]
        needed = math.ceil(gateway.seconds(proxy["drain_delay"]) + gateway.seconds(proxy["drain_timeout"])) + 10
        report.equal(f"grace period with {values}", pod(gateways(objects))["terminationGracePeriodSeconds"], needed)
    explicit = gateways(chart(CHART, cases[0] | {"terminationGracePeriodSeconds": 25}))
    report.equal("an explicit grace period is kept", pod(explicit)["terminationGracePeriodSeconds"], 25)


def _check_mode_notes(report: Report) -> None:
    """Helm cannot know whether `weir mode` has overridden the value."""
    for mode, workload in (("local", "deployment"), ("gossip", "deployment"), ("bounded", "statefulset")):
        text, command = notes({"syncMode": mode}), f"exec {workload}/weir -- weir mode"
        wanted = (f"configured for {mode} mode", f"{command}\n", f"{command} {mode} ")
        report.equal(f"the notes say how to see and select {mode} mode", [one for one in wanted if one not in text], [])


def _check_hooks(report: Report) -> None:
    values = {"gatewayApi": {"enabled": True}, "resources": {"requests": {"cpu": "4"}, "limits": {"cpu": "8"}}}
    objects = chart(CHART, values)
    hooks = of_kind(objects, "Job", "Pod")
    report.equal("every hook has a deadline", ["activeDeadlineSeconds" in one["spec"] for one in hooks], [True] * 3)
    [job] = of_kind(objects, "Job")
    wanted = {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}}
    report.equal(
        "the Job needs little of a quota, and has the limits that it asks for", container(job)["resources"], wanted
    )
    report.check("the notes have the CRD step", f"-f {CHART.relative_to(root())}/crds/" in notes(values))


def _check_ignored_findings(report: Report) -> None:
    def ignored(values: dict[str, Any]) -> list[str]:
        tests = (test["spec"]["containers"][0] for test in of_kind(chart(CHART, values), "Pod"))
        variables = (one for test in tests for one in test.get("env", []))
        return [one["value"] for one in variables if one["name"] == "WEIR_HELM_TEST_IGNORE"]

    tenants = {"gatewayApi": {"enabled": True}}
    rule = {"name": "tokens", "by": "ip", "windows": "1000/minute", "hits": {"usage": "tokens"}}
    report.equal("without tenants, helm test ignores no finding", ignored({}), [])
    wanted = ["policy-not-enforced,price-missing,cost-unreadable"]
    report.equal("it ignores the findings of their policies", ignored(tenants), wanted)
    own = ignored(tenants | {"config": {"rules": [rule]}})
    report.equal("but none that the gateway's own rules can cause", own, ["policy-not-enforced"])


def _check_autoscaling(report: Report, cluster: Cluster) -> None:
    scaled = cluster.upgrade(CHART, {"syncMode": "local", "autoscaling": {"enabled": True}})
    replicas = _workload(scaled, "Deployment")["spec"].get("replicas")
    report.equal("the autoscaler begins with the pods that run", replicas, SCALED)


def _check_way_to_bounded(report: Report, cluster: Cluster, running: Objects) -> None:
    bounded = {"syncMode": "bounded", "autoscaling": {"enabled": True}}
    refusal = ""
    try:
        cluster.upgrade(CHART, bounded)
    except helm_python.HelmError as error:
        refusal = str(error)
    says_how = "weir mode bounded" in refusal and "keepDeployment=true" in refusal
    report.check("the chart does not replace all gateways at once", says_how, refusal.partition("\n")[0])

    both = cluster.upgrade(CHART, {**bounded, "keepDeployment": True})
    changes = agreement.differences(_pods(running, "Deployment"), _pods(both, "Deployment"))
    report.equal("bounded pods start beside the others, which stay", changes, [])
    report.equal("there are as many of them", _workload(both, "StatefulSet")["spec"].get("replicas"), SCALED)

    last = cluster.upgrade(CHART, {**bounded, "keepDeployment": False})
    report.equal("then they are alone", container(gateways(last))["args"][1], "--sync-mode=bounded")


def _workload(objects: Objects, kind: str) -> Object:
    found = named(objects, kind, "weir")
    assert found, f"no {kind}"
    return found


def _pods(objects: Objects, kind: str) -> dict[str, Any]:
    """What the pods of a workload are made from: others come when it changes."""
    template: dict[str, Any] = _workload(objects, kind)["spec"]["template"]
    return template
