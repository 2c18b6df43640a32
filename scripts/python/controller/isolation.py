"""Neither an invalid object nor a condition of the pod blocks the updates of other objects."""

import os
import socket

from conformance.report import Report
from processes import wait_until

from . import objects
from .control_plane import ControlPlane
from .fixture import Pod, Site, await_reply, eventually, get


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "isolation") as site:
        api, namespace = site.api, site.namespace
        config = {"add": {"headers": ["x-a:b"]}}
        plugin = objects.kong("KongPlugin", namespace, "headers", plugin="request-transformer", config=config)
        validation = {"hostname": "green.test", "wellKnownCACertificates": "System"}
        target = {"group": "", "kind": "Service", "name": "green"}
        tls = objects.gateway_api("BackendTLSPolicy", namespace, "tls", targetRefs=[target], validation=validation)
        api.apply(plugin, objects.route(namespace, "broken", "missing", plugins="headers"), tls)
        api.apply(objects.route(namespace, "secure", "green"), objects.route(namespace, "app"))
        without_roots = {"SSL_CERT_FILE": os.devnull, "SSL_CERT_DIR": str(plane.folder / "none")}
        pod = site.pod(env=without_roots)
        address = site.address(pod)
        statuses = [get(address, path)[0] for path in ("/broken", "/secure", "/app")]
        report.equal("a missing Service and missing system CAs affect only their routes", statuses, [500, 503, 200])
        report.check("weir status names the missing CAs", "no system CA" in pod.cli("status"))
        api.delete(tls)
        conflicting_override(report, site, pod)
        pod.stop()

        with socket.create_server(address):
            pod = site.pod()
            name = "a Gateway moves away from an occupied pod port"
            eventually(report, name, lambda: site.address(pod) != address, True)
            report.equal("and is served there", get(site.address(pod), "/app"), (200, "blue"))


def conflicting_override(report: Report, site: Site, pod: Pod) -> None:
    api, namespace, address = site.api, site.namespace, site.address(pod)
    rule = f"{namespace}_app_0"
    api.apply(objects.limit_policy(namespace, "app", windows=["10/year"]))
    wait_until("the rule is active", lambda: rule in pod.cli("limits"))
    pod.cli("limits", "set", rule, "2/year")
    api.apply(objects.limit_policy(namespace, "app", windows=["10/year"], hits=5), objects.route(namespace, "later"))
    await_reply(address, "/later")
    statuses = [get(address, "/app")[0] for _ in range(3)]
    report.equal("a rule that conflicts with its runtime override is enforced as written", statuses, [200, 200, 429])
    report.check("weir status names the override", f"weir limits unset {rule}" in pod.cli("status"))
    api.delete(objects.limit_policy(namespace, "app"))
