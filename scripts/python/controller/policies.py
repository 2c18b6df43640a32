"""Policies decide like the configuration file, and a node starts without the RoutePolicy CRD or its permissions."""

import hashlib
import json
import random

from conformance.report import Report
from processes import Address, wait_until

from . import objects
from .api import Object, conditions
from .control_plane import ControlPlane
from .fixture import Pod, Site, await_reply, eventually, get, send

GROUPS = {"acme": ["free"], "globex": ["paid"], "initech": ["paid"]}
RULES: list[Object] = [
    {"by": "consumer", "overrides": [{"name": "paid", "for": "group:paid", "windows": "6/year"}]},
    {"by": "group", "deny": "consumer:acme"},
    {"by": "credential+model", "exempt": "model:small*"},
    {"by": "body:user", "matches": [{"headers": {"x-api-key": {"regex": "acme|globex"}}}]},
]


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    with Site(plane, "policies") as site:
        site.config = file_config(site)
        pod = without_crd(report, site)
        decisions(report, site, pod)
        services(report, site, site.address(pod))
        without_permission(report, site)


def file_config(site: Site) -> Object:
    settings = {"upstream": "blue", "auth": "on", "llm": "on", "read_body": "1KiB"}
    return {
        "consumers": [
            {"name": name, "groups": groups, "keys": f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"}
            for name, groups in GROUPS.items()
        ],
        "upstreams": [{"name": "blue", "targets": f"http://{objects.POD_IP}:{site.backends['blue'].server_port}"}],
        "routes": [{"name": f"r{n}", "path_prefix": f"/r{n}", **settings} for n in range(len(RULES))],
        "rules": [{"name": f"r{n}", "route": f"r{n}", "windows": "3/year", **rule} for n, rule in enumerate(RULES)],
    }


def chat(address: Address, route: str, key: str, **body: str) -> tuple[int, str]:
    headers = {"x-api-key": key, "content-type": "application/json"}
    return send(address, f"/{route}/v1/chat/completions", json.dumps(body), headers)


def without_crd(report: Report, site: Site) -> Pod:
    def is_installed() -> bool:
        return b"routepolicies" in site.api.call("GET", "/apis/weir-gateway.github.io/v1alpha1")

    name = "routepolicies.weir-gateway.github.io"
    site.api.delete(objects.make("apiextensions.k8s.io/v1", "CustomResourceDefinition", None, name))
    wait_until("the CRD is deleted", lambda: not is_installed())
    site.api.apply(objects.route(site.namespace, "public"))
    pod = site.pod()
    eventually(report, "a node serves without the CRD", lambda: get(site.address(pod), "/public")[0], 200)
    site.plane.apply_component("routepolicies")
    wait_until("the CRD is installed", is_installed)
    return pod


def decisions(report: Report, site: Site, pod: Pod) -> None:
    address = site.address(pod)
    rng = random.Random(1)
    for number, rule in enumerate(RULES):
        name = f"r{number}"
        settings = objects.route_policy(site.namespace, name, auth=True, llm="on", readBody="1KiB")
        limit = objects.limit_policy(site.namespace, name, windows="3/year", **rule)
        site.api.apply(settings, limit)
        wait_until("the policy has a status", lambda: site.api.status(settings))  # noqa: B023
        site.api.apply(objects.route(site.namespace, name))
        wait_until("the route is served", lambda: get(address, f"/{name}")[0] == 401)  # noqa: B023
        calls = [(rng.choice([*GROUPS, "wrong"]), rng.choice(["small", "large"]), rng.choice("ab")) for _ in range(40)]
        by_policy, by_file = (
            [chat(listener, name, key, model=model, user=user)[0] for key, model, user in calls]
            for listener in (address, (pod.host, 8000))
        )
        is_equal = by_policy == by_file and {200, 401, 429} <= set(by_file)
        report.check(f"a policy by {rule['by']} decides like the file", is_equal, f"{by_policy.count(200)} admitted")
    enforced = [{"Accepted": "True", "Enforced": "True"}] * 2
    eventually(
        report, "both are enforced", lambda: [conditions(site.api.status(one)) for one in (settings, limit)], enforced
    )


def services(report: Report, site: Site, address: Address) -> None:
    route = objects.route(site.namespace, "models")
    route["spec"]["rules"][0]["backendRefs"].append({"name": "green", "port": 80, "weight": 0})
    settings: Object = {"llm": {"models": {"large": "green"}}, "externalAuth": {"upstream": "login:80"}}
    site.api.apply(objects.route_policy(site.namespace, "models", **settings), route)
    eventually(report, "a missing authentication Service closes the route", lambda: get(address, "/models")[0], 503)
    endpoints = objects.endpoint_slice(site.namespace, "login", site.backends["blue"].server_port)
    site.api.apply(objects.service(site.namespace, "login"), endpoints)
    name = "with its approval, a model selects the backend"
    eventually(report, name, lambda: chat(address, "models", "", model="large"), (200, "green"))
    site.api.apply(objects.route_policy(site.namespace, "models", auth=None, llm="on"))
    eventually(report, "an empty `auth` closes the route", lambda: get(address, "/models")[0], 503)


def without_permission(report: Report, site: Site) -> None:
    role = objects.make("rbac.authorization.k8s.io/v1", "ClusterRole", None, "weir")
    rules = site.api.get(role)["rules"]
    for rule in rules:
        rule["resources"] = [name for name in rule["resources"] if not name.startswith("routepolicies")]
    site.api.apply(role | {"rules": rules})
    try:
        pod = site.pod(2)
        address = site.address(pod)
        await_reply(address, "/public")
        report.equal("a node without the permission closes only protected routes", get(address, "/r0")[0], 503)
        report.equal("and reports it", pod.metric("weir_kubernetes_forbidden"), 1)
    finally:
        site.plane.apply_component("access")
    eventually(report, "it applies the policies once it can list them", lambda: get(address, "/r0")[0], 401)
