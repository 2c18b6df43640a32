"""Limits and authentication hold across pods, and do not disappear because of an error."""

from conformance.report import Report
from processes import wait_until

from . import objects
from .api import ApiError, conditions
from .control_plane import ControlPlane
from .fixture import Pod, Site, await_reply, eventually, get


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "protection") as site:
        pods = [site.pod(1), site.pod(2)]
        limits(report, site, pods)
        consumers(report, site, pods[0])
        permissions(report, site)


def limits(report: Report, site: Site, pods: list[Pod]) -> None:
    api, namespace = site.api, site.namespace
    policy = objects.limit_policy(namespace, "limited", by="all", windows=["5/year", "9/fortnight"])
    api.apply(policy, objects.route(namespace, "limited"))
    addresses = [site.address(pod) for pod in pods]
    for pod in pods:
        wait_until("the rule is active", lambda: "5/year" in pod.cli("limits"))  # noqa: B023
        wait_until("the pods are peers", lambda: pod.metric("weir_peers_live") == 1)  # noqa: B023
    statuses = [get(addresses[number % 2], "/limited")[0] for number in range(10)]
    report.equal("the valid window of a LimitPolicy holds across two pods", statuses, [200] * 5 + [429] * 5)
    eventually(report, "its status says so", lambda: conditions(api.status(policy)).get("PartiallyInvalid"), "True")
    report.equal("and so does a metric", pods[0].metric("weir_kubernetes_unenforced"), 1)
    refusal = None
    try:
        api.apply(objects.limit_policy(namespace, "typo", windows=["5/minute"], mode="typo"))
    except ApiError as error:
        refusal = error.status
    report.equal("the CRD rejects an unknown mode", refusal, 422)


def consumers(report: Report, site: Site, pod: Pod) -> None:
    api, namespace, address = site.api, site.namespace, site.address(pod)
    labels = {"konghq.com/credential": "key-auth"}
    secret = objects.make("v1", "Secret", namespace, "key", labels=labels, stringData={"key": "first"})
    consumer = objects.kong("KongConsumer", namespace, "alex", username="alex", credentials=["key"])
    plugin = objects.kong("KongPlugin", namespace, "auth", plugin="key-auth")
    api.apply(secret, consumer, plugin, objects.route(namespace, "private", plugins="auth"))
    await_reply(address, "/private", apikey="first")
    report.equal("a KongPlugin requires a key", get(address, "/private")[0], 401)

    def statuses() -> list[int]:
        return [get(address, "/private", apikey=key)[0] for key in ("first", "second")]

    api.apply(secret | {"stringData": {"key": "second"}})
    eventually(report, "a changed Secret replaces the key", statuses, [401, 200])
    consumer["metadata"]["annotations"] = {"konghq.com/plugins": "missing"}
    api.apply(consumer)
    eventually(report, "a consumer with a missing plugin cannot authenticate", statuses, [401, 401])
    api.delete(plugin)
    eventually(report, "a route with a missing plugin is closed", statuses, [503, 503])


def permissions(report: Report, site: Site) -> None:
    with Pod(site, 3, user="stranger") as pod:
        pod.await_listening(pod.admin)
        wait_until("the pod is refused", lambda: pod.metric("weir_kubernetes_forbidden") > 0)
        report.check("a pod without permissions is not ready", not pod.is_ready())
