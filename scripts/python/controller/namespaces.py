"""One namespace's mistakes and churn leave the routes of another alone, on a host that they share."""

import itertools

from conformance.report import Report
from processes import Address

from . import objects, releases
from .api import Object
from .control_plane import ControlPlane
from .faulty_api import POLICIES, FaultyApi
from .fixture import Site, await_reply, eventually, get, repeated

GUEST = "guest"


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with FaultyApi(plane) as proxy, Site(plane, "owner") as site, Site(plane, GUEST) as guest:
        site.gateway["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
        site.api.apply(site.gateway, _route(site, site.namespace, "api"), _route(site, GUEST, "blog"))
        site.config = releases.CONFIG
        address = site.address(site.pod(env={"KUBECONFIG": str(proxy.kubeconfig)}))
        _check_invalid_expression(report, site, address)
        with proxy.lists("slow", POLICIES):
            _check_churn(report, site, address)
        _check_rejected_service(report, guest)


def _route(site: Site, namespace: str, name: str) -> Object:
    route = objects.route(namespace, name)
    route["spec"]["parentRefs"][0]["namespace"] = site.namespace
    return route


def _check_invalid_expression(report: Report, site: Site, address: Address) -> None:
    drafts = objects.require_policy(_route(site, GUEST, "drafts"), "drafts")
    path = {"type": "RegularExpression", "value": "/(?!api/)[a-z]+/drafts"}
    drafts["spec"]["rules"][0]["matches"] = [{"path": path}]
    site.api.apply(objects.route_policy(GUEST, "drafts", auth="on"), drafts)

    def status(path: str) -> int:
        return get(address, path, **{"x-api-key": releases.KEY})[0]

    eventually(report, "an invalid protected rule closes its own paths", lambda: status("/blog/drafts"), 500)
    statuses = [status(path) for path in ("/api", "/api/drafts", "/api/a%40b", "/blog/a%40b/drafts")]
    report.equal("and only those, also if they are encoded", statuses, [200, 200, 200, 500])
    site.api.delete(drafts)
    await_reply(address, "/blog/drafts")


def _check_churn(report: Report, site: Site, address: Address) -> None:
    versions = itertools.count(1)

    def churn() -> list[int]:
        route, version = _route(site, GUEST, "blog"), next(versions)
        route["spec"]["rules"][0]["timeouts"] = {"request": f"{version}s"}
        site.api.apply(route, objects.limit_policy(GUEST, "blog", windows=[f"{version}/minute"]))
        return [get(address, "/api")[0]]

    with repeated(churn) as statuses:
        site.api.apply(_route(site, site.namespace, "new"))
        await_reply(address, "/new")
        site.api.delete(_route(site, site.namespace, "new"))
        eventually(report, "routes change while another namespace churns", lambda: get(address, "/new")[0], 404)
    report.equal("and the others keep serving", set(statuses), {200})


def _check_rejected_service(report: Report, site: Site) -> None:
    gateway = objects.gateway(site.namespace, "rejected")
    annotations = {"service.beta.kubernetes.io/load-balancer-source-ranges": "everyone"}
    gateway["spec"]["infrastructure"] = {"annotations": annotations}
    site.api.apply(gateway)

    def reported_objects() -> list[str]:
        events = site.api.items(f"/apis/events.k8s.io/v1/namespaces/{site.namespace}/events")
        return [one["regarding"]["name"] for one in events if "everyone" in one["note"]]

    eventually(report, "a Gateway shows why its Service is rejected", reported_objects, ["rejected"])
