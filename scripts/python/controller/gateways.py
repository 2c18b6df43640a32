"""Gateways, ListenerSets and Ingresses are served, and the API server accepts their statuses and Services."""

from conformance.report import Report

from . import objects
from .api import conditions
from .control_plane import ControlPlane
from .fixture import Site, eventually, get

BALANCER = [{"ip": "198.51.100.1"}]


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "gateways") as site:
        api, namespace = site.api, site.namespace
        route = objects.route(namespace, "app")
        listeners, attached = objects.listener_set(namespace, "team")
        backend = {"service": {"name": "green", "port": {"number": 80}}}
        spec = {"ingressClassName": "weir", "defaultBackend": backend}
        ingress = objects.make("networking.k8s.io/v1", "Ingress", namespace, "old", spec=spec)
        api.apply(route, listeners, attached, ingress)
        previous = {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}
        api.set_status(ingress, previous)
        pod = site.pod()
        address = site.address(pod)

        report.equal("a ready pod serves an HTTPRoute", get(address, "/app"), (200, "blue"))
        report.equal("and a ListenerSet", get(address, "/team", Host="team.test"), (200, "blue"))
        report.equal("and an Ingress", get(site.address(pod, "weir/ingress_"), "/"), (200, "green"))
        for one in (site.gateway, listeners, route, attached):
            name = f"{one['kind']} {one['metadata']['name']} is accepted"
            eventually(report, name, lambda one=one: conditions(api.status(one)).get("Accepted"), "True")  # type: ignore[misc]
        service = site.service_of(f"{namespace}/web")
        owners = [owner["name"] for owner in service["metadata"].get("ownerReferences", [])]
        report.equal("the installation owns the Gateway's Service", owners, ["weir-peers"])
        report.equal("an Ingress keeps its address until Weir has one", api.status(ingress), previous)

        assigned = {"loadBalancer": {"ingress": BALANCER}}
        api.set_status(service, assigned)
        api.set_status(site.service_of("weir/ingress_"), assigned)
        eventually(report, "then it gets the new address", lambda: api.status(ingress), assigned)
        programmed = "the Gateway is programmed once it has an address"
        eventually(report, programmed, lambda: conditions(api.status(site.gateway)).get("Programmed"), "True")

        api.apply(objects.endpoint_slice(namespace, "blue", site.backends["green"].server_port))
        eventually(report, "requests follow an EndpointSlice", lambda: get(address, "/app"), (200, "green"))
        api.delete(route)
        eventually(report, "a deleted route returns 404", lambda: get(address, "/app")[0], 404)
