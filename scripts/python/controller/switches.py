"""Switching a route between Services fails no request."""

import statistics
import time

from conformance.report import Report

from . import objects
from .control_plane import ControlPlane
from .fixture import Site, await_reply, traffic


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    routes, switches = (100, 10) if quick else (1_000, 100)
    with Site(plane, "switches") as site:
        site.api.create_all(objects.route(site.namespace, f"r{number}") for number in range(1, routes))
        site.api.apply(objects.route(site.namespace, "app"))
        address = site.address(site.pod())
        seconds = []
        with traffic(address, "/app") as statuses:
            for service in ("green", "blue") * (switches // 2):
                start = time.monotonic()
                site.api.apply(objects.route(site.namespace, "app", service))
                await_reply(address, "/app", service)
                seconds.append(time.monotonic() - start)
        detail = f"{dict(statuses)}, median {statistics.median(seconds):.2f} s per switch"
        report.check(f"no failure in {switches} switches among {routes} routes", set(statuses) == {200}, detail)
