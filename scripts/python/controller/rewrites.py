"""Startup and one change with 10,000 Ingress paths that each have their own regular expression and rewrite."""

from conformance.report import Report

from . import objects
from .api import Object
from .control_plane import ControlPlane
from .fixture import Site, await_reply, get
from .ingresses import GATEWAY, TAKE_OVER
from .memory import MIB

HOSTS = 1_000
PATHS_PER_HOST = 10


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "rewrites") as site:
        site.api.create_all(rewriting(site.namespace, host) for host in range(HOSTS))
        pod = site.pod(env=TAKE_OVER)
        address = site.address(pod, GATEWAY)
        await_reply(address, "/service-0-0/a", Host="h0.test")
        detail = f"{pod.cpu_time().total:.1f} s of CPU time, peak {pod.peak_resident_bytes() / MIB:.0f} MiB"
        report.check("a pod starts", True, detail)
        urls = [
            (f"h{host}.test", f"/service-{host}-{path}/a") for host in range(HOSTS) for path in range(PATHS_PER_HOST)
        ]
        lost = sum(get(address, path, Host=host) != (200, "blue") for host, path in urls)
        report.equal(f"all {len(urls)} paths are served", lost, 0)
        before = pod.cpu_time().total
        site.api.apply(rewriting(site.namespace, HOSTS))
        await_reply(address, f"/service-{HOSTS}-0/a", Host=f"h{HOSTS}.test")
        detail = f"{pod.cpu_time().total - before:.1f} s of CPU time, peak {pod.peak_resident_bytes() / MIB:.0f} MiB"
        report.check("another Ingress is served", True, detail)


def rewriting(namespace: str, host: int) -> Object:
    made = objects.ingress(namespace, f"h{host}", rewrite_target="/$2")
    http = made["spec"]["rules"][0]["http"]
    http["paths"] = [http["paths"][0] | {"path": f"/service-{host}-{path}(/|$)(.*)"} for path in range(PATHS_PER_HOST)]
    return made
