"""Random releases of a site with a public catch-all route, while lists of the policies are slow, throttled or failing.

Every state of the API server refuses `REFUSED` and serves `SERVED`. No pod may ever serve the former, or fail the
latter while the API server is healthy.
"""

import hashlib
import itertools
import random
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import get_args

from conformance.report import Report
from processes import wait_until

from . import objects
from .api import Object
from .control_plane import ControlPlane
from .faulty_api import POLICIES, Condition, FaultyApi
from .fixture import Site, await_reply, eventually, get, repeated

KEY = "customer-key"
CONFIG: Object = {"consumers": [{"name": "acme", "keys": f"sha256:{hashlib.sha256(KEY.encode()).hexdigest()}"}]}
# The paths that need a key. A policy targets the route of `staff`, and the others require it with a filter.
REFUSED = ("admin", "staff", "reports")
# The backend of each path, for a customer.
SERVED = {"": "green", "blog": "blue", "admin": "blue", "staff": "blue"}
LOOKAHEAD = {"type": "RegularExpression", "value": "/reports(?!/public).*"}
# Parts of the rule for `reports` that the API server accepts, and Weir does not.
INVALID_PARTS: tuple[Object, ...] = (
    {"matches": [{"path": LOOKAHEAD}]},
    {"matches": [{"path": {"value": "/reports"}}, {"headers": [{"name": "referer", **LOOKAHEAD}]}]},
    {"matches": [{"path": {"value": "/reports"}}, {"method": "TRACE"}]},
    {"backendRefs": [{"name": "missing", "port": 80}]},
)


def check(report: Report, plane: ControlPlane, rng: random.Random, rounds: int) -> None:
    with FaultyApi(plane) as proxy, Site(plane, "releases") as site:
        scenario = Scenario(site, proxy)
        for number in range(rounds):
            conditions = get_args(Condition)
            for condition in rng.sample(conditions, len(conditions)):
                resources, steps = tuple(rng.sample(POLICIES, rng.randint(1, 2))), scenario.steps()
                scenario.opened.clear()
                scenario.failed.clear()
                with repeated(scenario.probe) as statuses:
                    with proxy.lists(condition, resources):
                        for step in rng.sample(steps, len(steps)):
                            step()
                    scenario.await_all_changes()
                name = f"round {number}, {condition} lists"
                detail = f"{dict(statuses)}, opened {dict(scenario.opened)}"
                report.check(f"{name}: no protected path opens", 401 in statuses and not scenario.opened, detail)
                if condition == "healthy":
                    report.equal(f"{name}: no customer's request fails", dict(scenario.failed), {})
        scenario.check_outage(report)


class Scenario:
    """Two pods, and releases that keep the result of every request the same in each state of the API server."""

    def __init__(self, site: Site, proxy: FaultyApi):
        self._site, self._api, self._namespace, self._proxy = site, site.api, site.namespace, proxy
        self._serial, self._probe_count = itertools.count(), 0
        self.opened: Counter[str] = Counter()
        self.failed: Counter[str] = Counter()
        self._catch_all = objects.route(self._namespace, "site", "green")
        del self._catch_all["spec"]["rules"][0]["matches"]
        self._backend = self._new_backend()
        self._routes = {path: objects.route(self._namespace, path) for path in REFUSED}
        self._routes["blog"] = objects.route(self._namespace, "blog", self._backend[0]["metadata"]["name"])
        for path in ("admin", "reports"):
            objects.require_policy(self._routes[path], "keys")
        self._api.apply(self._policy(self._routes["staff"]), self._catch_all, *self._backend, *self._routes.values())
        site.config = CONFIG
        self._pods = [site.pod(number, {"KUBECONFIG": str(proxy.kubeconfig)}) for number in (1, 2)]
        self._addresses = [site.address(pod) for pod in self._pods]
        self.await_all_changes()

    def steps(self) -> list[Callable[[], None]]:
        return [
            *(partial(self._rename, path) for path in self._routes),
            *(partial(self._invalidate, part) for part in INVALID_PARTS),
            self._move_rule,
            self._replace_backend,
        ]

    def _rename(self, path: str) -> None:
        old = self._routes[path]
        new = self._routes[path] = old | {"metadata": old["metadata"] | {"name": f"{path}-{next(self._serial)}"}}
        if path == "staff":
            self._api.apply(self._policy(old, new))
        self._api.apply(new)
        self._api.delete(old)
        self._await_probes()
        if path == "staff":
            self._api.apply(self._policy(new))

    def _move_rule(self) -> None:
        """Moves the rule for `admin` to the catch-all route, and back."""
        admin, site = self._routes["admin"], self._catch_all
        self._api.apply(_with_rules(site, *site["spec"]["rules"], *admin["spec"]["rules"]))
        self._api.delete(admin)
        self._await_probes()
        self._api.apply(admin, site)
        self._await_probes()

    def _invalidate(self, part: Object) -> None:
        route = self._routes["reports"]
        self._api.apply(_with_rules(route, route["spec"]["rules"][0] | part))
        self._await_probes()

    def _replace_backend(self) -> None:
        old, self._backend = self._backend, self._new_backend()
        self._routes["blog"]["spec"]["rules"][0]["backendRefs"][0]["name"] = self._backend[0]["metadata"]["name"]
        self._api.apply(*self._backend)
        self._await_probes()
        self._api.apply(self._routes["blog"])
        for one in old:
            self._await_probes()
            self._api.delete(one)

    def _new_backend(self) -> list[Object]:
        name, port = f"blog-{next(self._serial)}", self._site.backends["blue"].server_port
        return [objects.service(self._namespace, name), objects.endpoint_slice(self._namespace, name, port)]

    def _policy(self, *routes: Object) -> Object:
        policy = objects.route_policy(self._namespace, "keys", auth="on")
        [target] = policy["spec"]["targetRefs"]
        policy["spec"]["targetRefs"] = [target | {"name": route["metadata"]["name"]} for route in routes]
        return policy

    def probe(self) -> list[int]:
        """Records the wrong responses of all pods, and returns the statuses of the requests without a key."""
        statuses = []
        for address in self._addresses:
            for path in REFUSED:
                statuses.append(get(address, f"/{path}")[0])
                if statuses[-1] == 200:
                    self.opened[path] += 1
            for path, backend in SERVED.items():
                if (reply := get(address, f"/{path}", **{"x-api-key": KEY})) != (200, backend):
                    self.failed[f"/{path}: {reply}"] += 1
        self._probe_count += 1
        return statuses

    def _await_probes(self) -> None:
        """Lets the traffic see a state. Kubernetes does not order the watches of two kinds, so this separates them."""
        wanted = self._probe_count + 10
        wait_until("the routes are probed", lambda: self._probe_count >= wanted)

    def await_all_changes(self) -> None:
        name = f"marker-{next(self._serial)}"
        self._api.apply(objects.route(self._namespace, name))
        for address in self._addresses:
            await_reply(address, f"/{name}")

    def check_outage(self, report: Report) -> None:
        """While the queue stands still, it is reported, endpoints change, and a deleted route stops serving."""
        address, blue = self._addresses[0], self._site.backends["blue"].server_port

        def is_reported() -> bool:
            return "kubernetes-stalled" in self._pods[0].cli("status", "--json")

        with self._proxy.lists("failing", POLICIES):
            self._api.delete(self._routes["blog"])
            self._api.apply(objects.endpoint_slice(self._namespace, "green", blue))
            eventually(report, "endpoints change while lists fail", lambda: get(address, "/"), (200, "blue"))
            eventually(report, "a deleted route is closed", lambda: get(address, "/blog")[0], 503)
            eventually(report, "weir status reports the waiting changes", is_reported, True)
        self._api.delete(self._catch_all)
        eventually(report, "they apply after the outage", lambda: get(address, "/blog")[0], 404)
        eventually(report, "and the finding ends", is_reported, False)


def _with_rules(route: Object, *rules: Object) -> Object:
    return route | {"spec": route["spec"] | {"rules": list(rules)}}
