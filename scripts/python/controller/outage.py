"""Pods keep serving without the API server, and another pod takes over from the leader."""

from conformance.report import Report

from . import objects
from .api import conditions
from .control_plane import ControlPlane
from .fixture import Site, eventually, get, traffic


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "outage") as site:
        api, namespace = site.api, site.namespace
        api.apply(objects.route(namespace, "app"))
        leader = site.pod(1)
        eventually(report, "the first pod leads", lambda: leader.metric("weir_kubernetes_writer"), 1)
        address = site.address(site.pod(2))
        route = objects.route(namespace, "second")
        leader.stop()
        api.apply(route)
        name = "the second pod writes statuses after the first stops"
        eventually(report, name, lambda: conditions(api.status(route)).get("Accepted"), "True")

        with traffic(address, "/app") as statuses:
            plane.kill()
            plane.start()
        report.check("no request fails while the API server restarts", set(statuses) == {200}, str(dict(statuses)))
        api.apply(objects.route(namespace, "app", "green"))
        eventually(report, "changes apply again afterward", lambda: get(address, "/app"), (200, "green"))
