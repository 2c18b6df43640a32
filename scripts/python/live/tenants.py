"""A team's routes change promptly while a second namespace churns, and a third denies Weir's lists."""

import itertools
import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from conformance.report import Report
from controller import objects
from controller.fixture import get, repeated
from processes import Address, wait_until

from .release import REPLICAS, TIMEOUT, CommandError, Json, Release, new_release

NAMESPACE = "weir-tenants"
TEAM, BUSY, DENIED = TENANTS = [f"{NAMESPACE}-{name}" for name in ("team", "busy", "denied")]
VALUES = {
    "gatewayApi": {"enabled": True, "className": NAMESPACE, "namespaces": [NAMESPACE, *TENANTS]},
    "service": {"externalTrafficPolicy": "Cluster"},
    "config": {"proxy": {"drain_delay": "0s"}},
}
CHANGES = 10
SECONDS_MAX = 2


def run(report: Report) -> None:
    with new_release(NAMESPACE, VALUES) as release, _tenants(release):
        release.chart("install")
        release.wait_for_rollout("deployment")
        address = _create_gateway(release)
        for tenant in TENANTS:
            _apply(tenant, _route(tenant, tenant), objects.limit_policy(tenant, tenant, windows=["9999/second"]))
            wait_until(f"{tenant} is served", partial(_has_status, address, tenant, 302))
        Release(DENIED, {}).kubectl("delete", "rolebindings", "--all")
        _apply(DENIED, _route(DENIED, "waiting"))
        versions = itertools.count(1)
        with repeated(lambda: _churn(address, next(versions))) as statuses:
            status = ("exec", "deployment/weir", "--", "weir", "status", "--json")
            wait_until("the denied namespace stalls", lambda: "kubernetes-stalled" in _output(release, *status))
            seconds = [_change_route(address, f"new-{number}") for number in range(CHANGES)]
        detail = f"{', '.join(f'{one:.2f}' for one in seconds)} s, during {next(versions)} changes"
        report.check(f"each route applies within {SECONDS_MAX} s", max(seconds) <= SECONDS_MAX, detail)
        report.equal("the team's other route keeps serving", set(statuses), {302})
        report.equal("the denied namespace's route still waits", get(address, "/waiting")[0], 404)


@contextmanager
def _tenants(release: Release) -> Iterator[None]:
    try:
        for tenant in TENANTS:
            release.kubectl("create", "namespace", tenant)
        yield
    finally:
        release.kubectl("delete", "namespace", *TENANTS, "--ignore-not-found", "--wait=false")


def _create_gateway(release: Release) -> Address:
    gateway = objects.gateway(NAMESPACE)
    gateway["spec"]["gatewayClassName"] = NAMESPACE
    gateway["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    _apply(NAMESPACE, gateway)
    release.kubectl("wait", "gateway/web", "--for=condition=Programmed", TIMEOUT)
    return release.get("gateway/web")["status"]["addresses"][0]["value"], 80


def _route(namespace: str, name: str, host: str = "example.com") -> Json:
    """A route that redirects `/NAME`, and so needs no backend."""
    route = objects.route(namespace, name)
    route["spec"]["parentRefs"][0]["namespace"] = NAMESPACE
    [rule] = route["spec"]["rules"]
    rule |= {"backendRefs": [], "filters": [{"type": "RequestRedirect", "requestRedirect": {"hostname": host}}]}
    return route


def _apply(namespace: str, *items: Json) -> None:
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    Release(namespace, {}).kubectl("apply", "--server-side", "--validate=false", "--filename=-", stdin=manifest)


def _output(release: Release, *args: str) -> str:
    """`weir status` fails if it has a finding."""
    try:
        return release.kubectl(*args)
    except CommandError as error:
        return str(error)


def _churn(address: Address, version: int) -> list[int]:
    policy = objects.limit_policy(BUSY, BUSY, windows=[f"{version}/second"])
    _apply(BUSY, _route(BUSY, BUSY, f"v{version}.example.com"), policy)
    return [get(address, f"/{TEAM}")[0]]


def _has_status(address: Address, name: str, status: int) -> bool:
    """Asks often enough to reach every pod."""
    return all(get(address, f"/{name}")[0] == status for _ in range(5 * REPLICAS))


def _change_route(address: Address, name: str) -> float:
    """Returns the seconds from the API server's answer until the new route `name` is served."""
    _apply(TEAM, _route(TEAM, name))
    start = time.monotonic()
    wait_until(f"{name} is served", partial(_has_status, address, name, 302))
    return time.monotonic() - start
