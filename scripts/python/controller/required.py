"""Random changes and restarts never open a protected route. WEIR_SEED repeats the steps of a run."""

import base64
import http.client
import os
import random
import signal
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from certificates import make_certificate
from conformance.report import Report
from processes import Address, wait_until

from . import objects, releases
from .api import ApiError, Object, conditions
from .control_plane import ControlPlane
from .fixture import Pod, Site, eventually, repeated

ROUTES = ("a", "b")
PODS = (1, 2)
CRD = objects.make("apiextensions.k8s.io/v1", "CustomResourceDefinition", None, "routepolicies.weir-gateway.github.io")
# Each round takes every step once, in a random order.
ROUNDS, QUICK_ROUNDS = 6, 2


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    # A commit always gives the same result in a merge check, so only the complete run draws a seed.
    seed = int(os.environ.get("WEIR_SEED", 1 if quick else random.randrange(1 << 32)))
    print(f"  seed {seed}")
    rng = random.Random(seed)
    with Site(plane, "required") as site:
        scenario = Scenario(site)
        try:
            with repeated(scenario.anonymous_statuses) as statuses:
                for number in range(QUICK_ROUNDS if quick else ROUNDS):
                    for step in shuffled(rng, scenario.installation() + scenario.faults()):
                        step()
                        scenario.await_probes()
                    scenario.install_crd()
                    for step in shuffled(rng, scenario.installation()):
                        step()
                    name = f"round {number}: with everything in place, all pods serve a customer"
                    eventually(report, name, scenario.customer_statuses, {200})
        finally:
            scenario.install_crd()
        report.check("no request without a key is served", 200 not in statuses, str(dict(statuses)))
        report.check("the routes were absent, closed and protected", {404, 503, 401} <= set(statuses))
        scenario.check_reports(report)
    releases.check(report, plane, rng, 1 if quick else ROUNDS)


def shuffled(rng: random.Random, steps: list[Callable[[], None]]) -> list[Callable[[], None]]:
    return rng.sample(steps, len(steps))


class Scenario:
    """Two pods with an HTTP and an HTTPS listener, and the steps that change their routes."""

    def __init__(self, site: Site):
        self._site, self._api, namespace = site, site.api, site.namespace
        site.config = releases.CONFIG
        self._routes = [objects.require_policy(objects.route(namespace, name), name) for name in ROUTES]
        # The second policy also targets its route.
        self._policies = [objects.route_policy(namespace, name, auth="on") for name in ROUTES]
        del self._policies[0]["spec"]["targetRefs"]
        folder = site.plane.folder / namespace
        folder.mkdir()
        pair = make_certificate(folder, "required", is_ca=False)
        files = {"tls.crt": pair.cert, "tls.key": pair.key}
        data = {name: base64.b64encode(file.read_bytes()).decode() for name, file in files.items()}
        self._secret = objects.make("v1", "Secret", namespace, "cert", type="kubernetes.io/tls", data=data)
        self._tls = ssl.create_default_context(cafile=pair.cert)
        self._tls.check_hostname = False
        https = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "cert"}]}}
        site.gateway["spec"]["listeners"].append(https)
        self._api.apply(self._secret, site.gateway)
        self._pods = {number: site.pod(number) for number in PODS}
        self._ports = self._pod_ports()
        self._probe_count = 0

    def _pod_ports(self) -> dict[int, int]:
        ports = self._site.service_of(f"{self._site.namespace}/web")["spec"]["ports"]
        return {one["port"]: one["targetPort"] for one in ports}

    def installation(self) -> list[Callable[[], None]]:
        return [partial(self._apply, one) for one in (*self._routes, *self._policies, self._secret)]

    def faults(self) -> list[Callable[[], None]]:
        invalid = [one | {"spec": one["spec"] | {"auth": {"alow": "group:paid"}}} for one in self._policies]
        return [
            *(partial(self._delete, one) for one in (*self._routes, *self._policies, self._secret)),
            *(partial(self._apply, one) for one in invalid),
            *(partial(self._restart_pod, number) for number in PODS),
            self._delete_crd,
            self.install_crd,
            self._restart_api_server,
        ]

    def _apply(self, one: Object) -> None:
        if one["kind"] != "RoutePolicy" or self._has_crd():
            self._api.apply(one)

    def _delete(self, one: Object) -> None:
        try:
            self._api.delete(one)
        except ApiError as error:
            if error.status != 404:
                raise

    def _has_crd(self) -> bool:
        definitions = self._api.items("/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
        return any(one["metadata"]["name"] == CRD["metadata"]["name"] for one in definitions)

    def _delete_crd(self) -> None:
        self._delete(CRD)
        wait_until("the CRD is deleted", lambda: not self._has_crd())

    def install_crd(self) -> None:
        def is_served() -> bool:
            with suppress(ApiError):
                return bool(self._api.call("GET", "/apis/weir-gateway.github.io/v1alpha1/routepolicies"))
            return False

        self._site.plane.apply_component("routepolicies")
        wait_until("the CRD is served", is_served)

    def _restart_pod(self, number: int) -> None:
        self._pods[number].stop()
        self._pods[number] = self._site.pod(number)

    def _restart_api_server(self) -> None:
        """One pod crashes and starts during the outage."""
        self._site.plane.kill()
        self._pods[PODS[-1]].signal(signal.SIGKILL)
        self._pods[PODS[-1]].stop()
        self._pods[PODS[-1]] = self._site.enter_context(Pod(self._site, PODS[-1]))
        self._site.plane.start()

    def customer_statuses(self) -> set[int]:
        self._ports = self._pod_ports()
        return self._probe({"x-api-key": releases.KEY}) if len(self._ports) == 2 else set()

    def _probe(self, headers: dict[str, str]) -> set[int]:
        """The statuses of all routes, on both listeners of all pods."""
        hosts = [pod.host for pod in self._pods.values()]
        listeners = [((host, target), port == 443) for host in hosts for port, target in self._ports.items()]
        return {self._status(address, has_tls, name, headers) for address, has_tls in listeners for name in ROUTES}

    def _status(self, address: Address, has_tls: bool, route: str, headers: dict[str, str]) -> int:
        secure = partial(http.client.HTTPSConnection, context=self._tls)
        connection = secure(*address, timeout=10) if has_tls else http.client.HTTPConnection(*address, timeout=10)
        try:
            connection.request("GET", f"/{route}", headers=headers)
            return connection.getresponse().status
        except OSError, http.client.HTTPException:
            return 0
        finally:
            connection.close()

    def anonymous_statuses(self) -> set[int]:
        self._probe_count += 1
        return self._probe({})

    def await_probes(self) -> None:
        """Lets the traffic see the state after a step."""
        wanted = self._probe_count + 10
        wait_until("the routes are probed", lambda: self._probe_count >= wanted)

    def check_reports(self, report: Report) -> None:
        """A policy with one mistyped target shows in `kubectl get` and `weir status`."""
        policy, pod = self._policies[1], self._pods[PODS[0]]

        def column() -> str:
            return self._site.plane.kubectl("get", "routepolicy/b", "--namespace=required", "--no-headers").split()[1]

        eventually(report, "kubectl get shows an enforced policy", column, "True")
        policy["spec"]["targetRefs"].append(policy["spec"]["targetRefs"][0] | {"name": "mistyped"})
        self._api.apply(policy)
        eventually(report, "and one whose second target is missing", column, "False")
        self._api.delete(self._policies[0])
        name = "a route's status shows its missing policy"
        eventually(report, name, lambda: conditions(self._api.status(self._routes[0])).get("ResolvedRefs"), "False")
        eventually(
            report, "weir status reports them", lambda: "policy-not-enforced" in pod.cli("status", "--json"), True
        )
