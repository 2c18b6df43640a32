"""Scenarios modeled on github.com/howardjohn/gateway-api-bench, and startup with many Kong plugins."""

import statistics
import time
from collections import Counter

from conformance.report import Report
from processes import free_address, wait_until

from . import objects
from .control_plane import ControlPlane
from .fixture import Backend, Site, await_reply, get, traffic
from .memory import MIB

ROUTES = 1_000
PROBES = 50
LISTENER_SETS = 500
PLUGINS = 1_100


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    for scenario in (routes, listener_sets, failover, plugins):
        with Site(plane, scenario.__name__.replace("_", "-")) as site:
            scenario(report, site)


def routes(report: Report, site: Site) -> None:
    """Attached routes, route scale and route propagation. Each route has its own Service."""
    api, namespace, port = site.api, site.namespace, site.backends["blue"].server_port
    names = [f"r{number}" for number in range(ROUTES)]
    api.create_all(objects.service(namespace, name) for name in names)
    api.create_all(objects.endpoint_slice(namespace, name, port) for name in names)
    pod = site.pod()
    address = site.address(pod)

    def await_attached(count: int) -> None:
        start = time.monotonic()
        wait_until("attachedRoutes", lambda: attached(site) == count, 300)
        report.check(f"attachedRoutes reaches {count}", True, f"{time.monotonic() - start:.1f} s after the last change")

    api.create_all(objects.route(namespace, name, name) for name in names)
    await_attached(ROUTES)
    wait_until("all statuses", lambda: pod.metric("weir_kubernetes_statuses_written_total") >= ROUTES, 300)
    seconds = []
    statuses: Counter[int] = Counter()
    for number in range(PROBES):
        start = time.monotonic()
        api.apply(objects.route(namespace, f"new{number}"))

        def is_served(number: int = number) -> bool:
            status = get(address, f"/new{number}")[0]
            statuses[status] += 1
            return status == 200

        wait_until("the new route is served", is_served)
        seconds.append(time.monotonic() - start)
    peak = pod.peak_resident_bytes()
    detail = f"median {statistics.median(seconds):.2f} s, most {max(seconds):.2f} s, peak {peak / MIB:.0f} MiB"
    report.check("a new route goes from 404 to 200 without another status", set(statuses) <= {200, 404}, detail)

    with traffic(address, "/r0") as statuses:
        for name in names[1 : PROBES + 1]:
            api.apply(objects.endpoint_slice(namespace, name, site.backends["green"].server_port))
            await_reply(address, f"/{name}", "green")
    report.check("endpoint changes fail no request", set(statuses) == {200}, str(dict(statuses)))
    api.delete_all_like(objects.route(namespace, ""))
    await_attached(0)
    api.delete_all_like(objects.endpoint_slice(namespace, "", 0))
    api.delete_all_like(objects.service(namespace, ""))


def attached(site: Site) -> int:
    return sum(listener["attachedRoutes"] for listener in site.api.status(site.gateway).get("listeners", []))


def listener_sets(report: Report, site: Site) -> None:
    pod = site.pod()
    address = site.address(pod)
    names = [f"s{number}" for number in range(LISTENER_SETS)]
    site.api.create_all(one for name in names for one in objects.listener_set(site.namespace, name))
    start = time.monotonic()
    for name in reversed(names):
        await_reply(address, f"/{name}", Host=f"{name}.test")
    detail = f"{time.monotonic() - start:.1f} s after the last change, peak {pod.peak_resident_bytes() / MIB:.0f} MiB"
    report.check(f"{LISTENER_SETS} ListenerSets are served", True, detail)


def failover(report: Report, site: Site) -> None:
    """One of four endpoints refuses connections, and its EndpointSlice still says that it is ready."""
    ports = [site.enter_context(Backend("blue")).server_port for _ in range(2)] + [free_address()[1]]
    site.api.apply(*(objects.endpoint_slice(site.namespace, "blue", port, f"-{port}") for port in ports))
    site.api.apply(objects.route(site.namespace, "app"))
    address = site.address(site.pod())
    statuses = Counter(get(address, "/app")[0] for _ in range(1_000))
    report.equal("a dead endpoint fails none of 1000 requests", dict(statuses), {200: 1_000})


def plugins(report: Report, site: Site) -> None:
    names, namespace = [f"p{number}" for number in range(PLUGINS)], site.namespace
    limit = {"plugin": "rate-limiting", "config": {"year": 1}}
    site.api.create_all(objects.kong("KongPlugin", namespace, name, **limit) for name in names)
    site.api.create_all(objects.route(namespace, name, plugins=name) for name in names)
    start = time.monotonic()
    pod = site.pod()
    detail = f"ready after {time.monotonic() - start:.1f} s and {pod.cpu_time().total:.1f} s of CPU time"
    statuses = [get(site.address(pod), f"/{names[-1]}")[0] for _ in range(2)]
    report.check(f"a pod starts with {PLUGINS} routes that have a plugin each", statuses == [200, 429], detail)
