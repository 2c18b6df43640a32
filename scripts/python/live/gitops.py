"""An API plan and an LLM budget on HTTPRoutes, through rounds of `helm template | kubectl apply` with rollouts."""

import asyncio
import csv
import hashlib
import json
import os
import time
from collections.abc import Callable
from datetime import datetime
from http.client import HTTPConnection, HTTPResponse

from conformance.report import Report
from llm_mock import CHAT, EMBEDDINGS, Call, Mock
from processes import accepts, wait_until

from .release import REPLICAS, TIMEOUT, Json, Release, new_release, released_chart

NAMESPACE = "weir-gitops"
GROUP = "gateway.networking.k8s.io"
# The commit of 0.5.0, whose chart rendered the keys, and killed pods after 50 s.
OLD_CHART_COMMIT = "c554eb2f"
OLD_GRACE_SECONDS = 50
CONSUMERS = [
    {"name": name, "keys": f"sha256:{hashlib.sha256(name.encode()).hexdigest()}", "groups": [group]}
    for name, group in {"acme": "free", "globex": "paid", "banned": "paid", "search": "free"}.items()
]
VALUES = {
    "persistence": {"enabled": True},
    "gatewayApi": {"enabled": True, "className": NAMESPACE, "namespaces": [NAMESPACE]},
    "service": {"externalTrafficPolicy": "Cluster"},
    "config": {"consumers": CONSUMERS, "proxy": {"drain_delay": "5s", "drain_timeout": "10m"}},
}
PAID = {"name": "paid", "for": "group:paid", "windows": "1000/month", "counters": "shared"}
COST = {"usage": "cost", "all": "$0.05", "prices": {"large": {"input": 2, "output": 10}}}
# The path, RoutePolicy and rule of each route. The budget fits the holds of two requests.
ROUTES: dict[str, tuple[str, Json, Json]] = {
    "api": (EMBEDDINGS, {"auth": "on"}, {"windows": "3/month", "overrides": [PAID]}),
    "llm": (CHAT, {"auth": "on", "llm": "on"}, {"windows": "$0.12/month", "hits": COST}),
}


def run(report: Report) -> None:
    with new_release(NAMESPACE, VALUES) as release:
        asyncio.run(_run_with_upstream(report, release))
    _check_upgrade(report)


def _check_upgrade(report: Report) -> None:
    with new_release(f"{NAMESPACE}-old", {"replicas": 0}) as release, released_chart(OLD_CHART_COMMIT) as directory:
        manifests = release.chart("template", directory=directory)
        release.kubectl("apply", "--filename=-", stdin=manifests)
        keys = release.get("secret/weir")["data"]
        _sync(release, 1)
        report.check("a release of chart 0.5.0 keeps its keys", release.get("secret/weir")["data"] == keys)


async def _run_with_upstream(report: Report, release: Release) -> None:
    mock = Mock(os.environ["WEIR_TEST_HOST"])
    gate = mock.gates["streams"] = asyncio.Semaphore(0)
    loop = asyncio.get_running_loop()

    def finish_streams() -> None:
        for _ in range(100):
            loop.call_soon_threadsafe(gate.release)

    async with await mock.start():
        await asyncio.to_thread(_check_rollouts, report, release, mock, finish_streams)


def _check_rollouts(report: Report, release: Release, mock: Mock, finish_streams: Callable[[], None]) -> None:
    _sync(release, 0)
    release.wait_for_rollout("statefulset")
    address = _create_routes(release, mock)
    _weir(release, "limits", "ban", f"{NAMESPACE}_api_plan", "banned", "--for=24h")
    report.equal("the free plan admits 3", [_status(address, "acme") for _ in range(4)], [200, 200, 200, 429])
    report.equal("the paid plan admits more", [_status(address, "globex") for _ in range(4)], [200] * 4)
    streams = [_send(address, CHAT, "search", Call(gate="streams")) for _ in range(6)]
    report.equal("the budget admits 2 streams", [one.status for one in streams], [200] * 2 + [429] * 4)

    def check_state(when: str) -> None:
        release.wait_for_rollout("statefulset")
        wait_until("the Gateway accepts connections", lambda: accepts((address, 80)))
        statuses = [_status(address, key) for key in ("acme", "banned", "unknown", "globex")]
        report.equal(f"{when}: quota, ban and authentication apply", statuses, [429, 429, 401, 200])
        calls = {name: mock.tokens[name] // Call().tokens() for name in ("acme", "globex")}
        report.equal(f"{when}: usage is the upstream's count", _usage(release, "api"), calls)
        report.equal(f"{when}: spending is the upstream's", _usage(release, "llm"), {"search": mock.cost["search"]})

    _sync(release, 1)
    wait_until("a pod drains for longer than the old grace period", lambda: _is_draining(release), seconds=300)
    finish_streams()
    report.check("the streams outlast the rollout", all(one.read().endswith(b"[DONE]\n\n") for one in streams[:2]))
    check_state("first rollout")
    _sync(release, 2)
    check_state("second rollout")
    release.kubectl("scale", "statefulset/weir", "--replicas=0")
    release.kubectl("wait", "--for=delete", *(f"pod/weir-{index}" for index in range(REPLICAS)), TIMEOUT)
    _sync(release, 3)
    check_state("restart of all pods")


def _sync(release: Release, revision: int) -> None:
    release.kubectl("delete", "jobs", "--all")
    manifests = release.chart("template", f"--set-string=podAnnotations.revision={revision}")
    release.kubectl("apply", "--filename=-", stdin=manifests)
    release.kubectl("wait", "jobs", "--all", "--for=condition=Complete", TIMEOUT)


def _is_draining(release: Release) -> bool:
    time.sleep(3)
    pods = [pod["metadata"] for pod in release.get("pods")["items"] if "deletionTimestamp" in pod["metadata"]]
    starts = (
        datetime.fromisoformat(pod["deletionTimestamp"]).timestamp() - pod["deletionGracePeriodSeconds"] for pod in pods
    )
    return any(time.time() - start > OLD_GRACE_SECONDS + 5 for start in starts)


def _create_routes(release: Release, mock: Mock) -> str:
    """Returns the address of the Gateway."""
    host, port = mock.address
    release.apply("v1", "Service", "app", spec={"ports": [{"name": "http", "port": 80}]})
    endpoints = {"addressType": "IPv4", "ports": [{"name": "http", "port": port}], "endpoints": [{"addresses": [host]}]}
    release.apply("discovery.k8s.io/v1", "EndpointSlice", "app", {"kubernetes.io/service-name": "app"}, **endpoints)
    for name, (path, settings, limit) in ROUTES.items():
        rule = {
            "matches": [{"path": {"value": path}}],
            "backendRefs": [{"name": "app", "port": 80}],
            "timeouts": {"request": "10m"},
        }
        release.apply(f"{GROUP}/v1", "HTTPRoute", name, spec={"parentRefs": [{"name": "public"}], "rules": [rule]})
        target = {"targetRefs": [{"group": GROUP, "kind": "HTTPRoute", "name": name}]}
        limits = {"rules": [{"name": "plan", "by": "consumer", "report": True, **limit}]}
        for kind, spec in (("RoutePolicy", settings), ("LimitPolicy", limits)):
            release.apply("weir-gateway.github.io/v1alpha1", kind, name, spec=target | spec)
    listener = {"name": "http", "port": 80, "protocol": "HTTP"}
    release.apply(f"{GROUP}/v1", "Gateway", "public", spec={"gatewayClassName": NAMESPACE, "listeners": [listener]})
    release.kubectl("wait", "gateway/public", "--for=condition=Programmed", TIMEOUT)
    address: str = release.get("gateway/public")["status"]["addresses"][0]["value"]
    wait_until("the Gateway accepts connections", lambda: accepts((address, 80)))
    return address


def _send(address: str, path: str, key: str, call: Call) -> HTTPResponse:
    connection = HTTPConnection(address, timeout=60)
    body = json.dumps({"model": call.model, "stream": bool(call.gate)})
    headers = {"content-type": "application/json", "x-api-key": key, "x-team": key, "x-call": call.header()}
    connection.request("POST", path, body, headers)
    return connection.getresponse()


def _status(address: str, key: str) -> int:
    with _send(address, EMBEDDINGS, key, Call()) as response:
        return response.status


def _weir(release: Release, *args: str) -> str:
    return release.kubectl("exec", "weir-0", "--", "weir", *args)


def _usage(release: Release, route: str) -> dict[str, int]:
    text = _weir(release, "usage", f"--rule={NAMESPACE}_{route}_plan")
    return {row["client"]: int(row["used"]) for row in csv.DictReader(text.splitlines())}
