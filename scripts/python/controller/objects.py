"""Builders for the objects that the tests apply."""

from typing import Any

from .api import Object

# The API server rejects loopback endpoints, so scripts/suites/controller adds this address to its network namespace.
POD_IP = "192.0.2.1"
GATEWAY_GROUP = "gateway.networking.k8s.io"


def make(version: str, kind: str, namespace: str | None, name: str, **fields: Any) -> Object:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    metadata |= {key: fields.pop(key) for key in ("labels", "annotations") if key in fields}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def gateway_api(kind: str, namespace: str, name: str, **spec: Any) -> Object:
    return make(f"{GATEWAY_GROUP}/v1", kind, namespace, name, spec=spec)


def gateway(namespace: str, name: str = "web") -> Object:
    listeners = [{"name": "http", "port": 80, "protocol": "HTTP"}]
    allowed = {"namespaces": {"from": "Same"}}
    return gateway_api(
        "Gateway", namespace, name, gatewayClassName="weir", listeners=listeners, allowedListeners=allowed
    )


def route(namespace: str, name: str, service: str = "blue", plugins: str = "", parent: str = "web") -> Object:
    """An HTTPRoute for the path `/NAME`."""
    rule = {"matches": [{"path": {"value": f"/{name}"}}], "backendRefs": [{"name": service, "port": 80}]}
    made = gateway_api("HTTPRoute", namespace, name, parentRefs=[{"name": parent}], rules=[rule])
    made["metadata"]["annotations"] = {"konghq.com/plugins": plugins} if plugins else {}
    return made


def require_policy(route: Object, policy: str) -> Object:
    """Makes the first rule of `route` require the RoutePolicy `policy`."""
    reference = {"group": "weir-gateway.github.io", "kind": "RoutePolicy", "name": policy}
    route["spec"]["rules"][0]["filters"] = [{"type": "ExtensionRef", "extensionRef": reference}]
    return route


def ingress(namespace: str, name: str, path: str = "/", **annotations: str) -> Object:
    """An Ingress of ingress-nginx for the host `NAME.test`. Underscores in `annotations` stand for dashes."""
    backend = {"service": {"name": "blue", "port": {"number": 80}}}
    paths = [{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]
    spec = {"ingressClassName": "nginx", "rules": [{"host": f"{name}.test", "http": {"paths": paths}}]}
    prefixed = {f"nginx.ingress.kubernetes.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return make("networking.k8s.io/v1", "Ingress", namespace, name, annotations=prefixed, spec=spec)


def listener_set(namespace: str, name: str) -> list[Object]:
    """A ListenerSet for the host `NAME.test`, and its route."""
    listeners = [{"name": "http", "port": 80, "protocol": "HTTP", "hostname": f"{name}.test"}]
    attached = route(namespace, name)
    attached["spec"]["parentRefs"] = [{"kind": "ListenerSet", "name": name}]
    return [gateway_api("ListenerSet", namespace, name, parentRef={"name": "web"}, listeners=listeners), attached]


def service(namespace: str, name: str) -> Object:
    return make("v1", "Service", namespace, name, spec={"clusterIP": "None", "ports": [{"port": 80}]})


def endpoint_slice(namespace: str, service: str, port: int, suffix: str = "") -> Object:
    fields = {"addressType": "IPv4", "ports": [{"port": port}], "endpoints": [{"addresses": [POD_IP]}]}
    labels = {"kubernetes.io/service-name": service}
    return make("discovery.k8s.io/v1", "EndpointSlice", namespace, service + suffix, labels=labels, **fields)


def limit_policy(namespace: str, route: str, **rule: Any) -> Object:
    spec = {"targetRefs": [{"group": GATEWAY_GROUP, "kind": "HTTPRoute", "name": route}], "rules": [rule]}
    return make("weir-gateway.github.io/v1alpha1", "LimitPolicy", namespace, route, spec=spec)


def route_policy(namespace: str, route: str, **settings: Any) -> Object:
    spec = {"targetRefs": [{"group": GATEWAY_GROUP, "kind": "HTTPRoute", "name": route}], **settings}
    return make("weir-gateway.github.io/v1alpha1", "RoutePolicy", namespace, route, spec=spec)


def kong(kind: str, namespace: str, name: str, **fields: Any) -> Object:
    return make("configuration.konghq.com/v1", kind, namespace, name, **fields)
