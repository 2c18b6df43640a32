"""Three pods with Envoy Gateway's settings keep one limit through a rollout.

Needs `kubectl` for a disposable cluster with LoadBalancer Services, and these variables:

    WEIR_IMAGE      an image with /bin/ratelimit that the nodes have
    HOST_ADDRESS    an address of this machine that pods reach; the xDS server listens there
"""

import json
import os
import subprocess
import time
from collections import Counter

from conformance.report import Report
from conformance.services import get
from processes import Address, accepts, wait_until

from . import protobuf
from .gateway import NODE_ID, POD_ENVIRONMENT, SERVER_NAME, XdsServer, certificates
from .proxy import by_user, envoy
from .service import Json, finding_codes

NAMESPACE = "weir-ratelimit-test"
LIMIT = 100
LABELS = {
    "app.kubernetes.io/component": "ratelimit",
    "app.kubernetes.io/managed-by": "envoy-gateway",
    "app.kubernetes.io/name": NODE_ID,
}


def kubectl(*args: str, stdin: str | None = None, check: bool = True) -> str:
    command = ["kubectl", "--namespace", NAMESPACE, *args]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=check).stdout


def resource(kind: str, name: str, api: str = "v1", **fields: object) -> Json:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def probe(period: int, failures: int) -> Json:
    request = {"path": "/healthcheck", "port": 8080}
    return {"httpGet": request, "periodSeconds": period, "failureThreshold": failures, "timeoutSeconds": 1}


def pod(image: str) -> Json:
    """As in testdata/deployments/default.yaml of Envoy Gateway's rate limit infrastructure."""
    container = {
        "name": NODE_ID,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/bin/ratelimit"],
        "env": [{"name": name, "value": value} for name, value in POD_ENVIRONMENT.items()],
        "ports": [{"name": "grpc", "containerPort": 8081}, {"name": "metrics", "containerPort": 19001}],
        "startupProbe": probe(10, 30),
        "livenessProbe": probe(10, 3),
        "readinessProbe": probe(5, 1),
        "resources": {"requests": {"cpu": "100m", "memory": "512Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "privileged": False,
            "readOnlyRootFilesystem": True,
            "runAsGroup": 65534,
            "runAsNonRoot": True,
            "runAsUser": 65534,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "volumeMounts": [
            {"name": "certs", "mountPath": "/certs", "readOnly": True},
            {"name": "statsd-exporter-config", "mountPath": "/etc/statsd-exporter", "readOnly": True},
        ],
    }
    return {
        "automountServiceAccountToken": False,
        "serviceAccountName": NODE_ID,
        "terminationGracePeriodSeconds": 300,
        "containers": [container],
        "volumes": [
            {"name": "certs", "secret": {"secretName": "envoy-rate-limit", "defaultMode": 420}},
            {"name": "statsd-exporter-config", "configMap": {"name": "statsd-exporter-config", "optional": True}},
        ],
    }


def resources(xds: Address, secret: dict[str, str]) -> list[Json]:
    template = {"metadata": {"labels": LABELS}, "spec": pod(os.environ["WEIR_IMAGE"])}
    grpc = {"name": "http", "port": 8081}
    return [
        resource("ServiceAccount", NODE_ID),
        resource("Secret", "envoy-rate-limit", stringData=secret),
        resource("Service", SERVER_NAME, spec={"ports": [{"port": xds[1]}]}),
        resource("Endpoints", SERVER_NAME, subsets=[{"addresses": [{"ip": xds[0]}], "ports": [{"port": xds[1]}]}]),
        resource("Service", NODE_ID, spec={"selector": LABELS, "ports": [grpc, {"name": "metrics", "port": 19001}]}),
        # Only for Envoy, which runs outside the cluster here.
        resource("Service", "outside", spec={"selector": LABELS, "ports": [grpc], "type": "LoadBalancer"}),
        resource(
            "Deployment",
            NODE_ID,
            "apps/v1",
            spec={"replicas": 3, "selector": {"matchLabels": LABELS}, "template": template},
        ),
    ]


def run(report: Report) -> None:
    xds = (os.environ["HOST_ADDRESS"], 18001)
    rules = protobuf.config("edge", protobuf.descriptor("user", unit="year", requests=LIMIT))
    kubectl("create", "namespace", NAMESPACE)
    try:
        with certificates() as tls, XdsServer(xds, tls, rules):
            secret = {file.name: file.read_text() for file in tls.issue(NODE_ID)[0].parent.iterdir()}
            items = {"apiVersion": "v1", "kind": "List", "items": resources(xds, secret)}
            kubectl("apply", "--filename", "-", stdin=json.dumps(items))
            kubectl("rollout", "status", f"deployment/{NODE_ID}", "--timeout", "5m")
            wait_until("the replicas have met", lambda: all(live_nodes(name) == 3 for name in pods()))
            path = "jsonpath={.status.loadBalancer.ingress[0].ip}"
            service = (wait_until("an address", lambda: kubectl("get", "service/outside", "--output", path)), 8081)
            wait_until("the load balancer accepts", lambda: accepts(service))
            with envoy([service], {"/": [by_user("user")]}, tls, calls_per_connection=10) as front:
                rollout(report, front)
    finally:
        kubectl("delete", "namespace", NAMESPACE, "--wait=false")


def rollout(report: Report, front: Address) -> None:
    def send(user: str, count: int) -> Counter[int]:
        return Counter(get(front, x_user=user)[0] for _ in range(count))

    before = pods()
    report.equal("three pods keep one limit", send("early", 2 * LIMIT), {200: LIMIT, 429: LIMIT})
    kubectl("rollout", "restart", f"deployment/{NODE_ID}")
    early, throughout, deadline = Counter[int](), send("throughout", 1), time.monotonic() + 300
    while before & pods() and time.monotonic() < deadline:
        early += send("early", 20)
        throughout += send("throughout", 1)
    report.equal("all pods were replaced", (before & pods(), len(pods())), (set(), 3))
    report.check("a spent limit stays spent, and no call fails", set(early) == {429}, str(dict(early)))
    throughout += send("throughout", LIMIT)
    is_exact = throughout[200] == LIMIT and set(throughout) == {200, 429}
    report.check("a limit that is spent during the rollout is exact", is_exact, str(dict(throughout)))
    report.equal(
        "`weir status` reports at most slow peers", [finding_codes(status(name)) for name in pods()], [set()] * 3
    )


def pods() -> set[str]:
    return set(kubectl("get", "pods", "--output", "name").split())


def status(name: str) -> Json:
    return dict(json.loads(kubectl("exec", name, "--", "weir", "status", "--json", check=False)))


def live_nodes(name: str) -> int:
    return sum(node["state"] == "live" for node in status(name)["nodes"])
