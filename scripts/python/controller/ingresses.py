"""Ingresses of ingress-nginx keep their limits and their protection while other objects come and go."""

from conformance.report import Report
from processes import wait_until

from . import objects
from .control_plane import ControlPlane
from .fixture import Pod, Site, await_reply, eventually, get

TAKE_OVER = {"WEIR_KUBERNETES_TAKE_OVER": "nginx"}
GATEWAY = "weir/ingress_"


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "ingresses") as site:
        pod = site.pod(env=TAKE_OVER)
        service_limit(report, site, pod)
        deleted_config_map(report, site, pod)


def service_limit(report: Report, site: Site, pod: Pod) -> None:
    api, namespace = site.api, site.namespace
    policy = objects.limit_policy(namespace, "blue", by="upstream+ip", windows=["4/year"])
    policy["spec"]["targetRefs"] = [{"kind": "Service", "name": "blue"}]
    api.apply(policy, objects.ingress(namespace, "first"))
    address = site.address(pod, GATEWAY)
    wait_until("the rule is active", lambda: "4/year" in pod.cli("limits"))
    await_reply(address, "/", Host="first.test")
    api.apply(objects.ingress(namespace, "second", proxy_read_timeout="300"))
    await_reply(address, "/", Host="second.test")
    statuses = [get(address, "/", Host=host)[0] for host in ("first.test", "second.test") * 2]
    report.equal("an Ingress with other timeouts neither resets nor doubles a limit", statuses, [200, 200, 429, 429])
    api.delete(policy)


def deleted_config_map(report: Report, site: Site, pod: Pod) -> None:
    api, data = site.api, {"whitelist-source-range": "198.51.100.0/24"}
    config_map = objects.make("v1", "ConfigMap", "ingress-nginx", "ingress-nginx-controller", data=data)
    api.apply(objects.make("v1", "Namespace", None, "ingress-nginx"), config_map)

    def status(pod: Pod) -> int:
        return get(site.address(pod, GATEWAY), "/", Host="first.test")[0]

    eventually(report, "the allowlist of the ConfigMap applies", lambda: status(pod), 403)
    wait_until("the settings are copied", lambda: "198.51.100.0/24" in str(site.service_of(GATEWAY)["metadata"]))
    api.delete(config_map)
    wait_until("weir status reports the deletion", lambda: "was deleted" in pod.cli("status"))
    statuses = [status(one) for one in (pod, site.pod(2, env=TAKE_OVER))]
    report.equal("it stays in force without the ConfigMap, also on a new pod", statuses, [403, 403])
    api.apply(config_map | {"data": {}})
    eventually(report, "an empty ConfigMap removes it", lambda: status(pod), 200)
