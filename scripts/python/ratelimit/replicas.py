"""Three replicas behind one address keep one limit."""

import itertools
import os
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

import grpc

from conformance.report import Report
from conformance.services import get
from processes import Address, free_address, metric, wait_until

from . import protobuf
from .balancer import balancer
from .gateway import XdsServer, certificates, environment
from .proxy import by_user, envoy
from .service import Replica, config_map, limit

LIMIT = 40
ROUTES = {"/": [by_user("user")]}


class Deployment:
    """Replicas that are listed in their Service while they are healthy."""

    def __init__(self, stack: ExitStack, env: dict[str, str]):
        self.replicas: list[Replica] = []
        self._stack, self._endpoints = stack, list[Address]()
        self.address = stack.enter_context(balancer(self._endpoints))
        self.env = env | {"WEIR_PEER_SERVICE": "{}:{}".format(*self.address)}

    def add(self, count: int) -> None:
        started = [self._stack.enter_context(Replica(self.env)) for _ in range(count)]
        for replica in started:
            replica.await_health()
        self.replicas += started
        self._endpoints += [replica.grpc for replica in started]

    def remove_oldest(self) -> None:
        self._endpoints.pop(0)
        self.replicas.pop(0).stop()


@contextmanager
def three(env: dict[str, str]) -> Iterator[Deployment]:
    """Replicas that start together, so that none of them finds a peer at first."""
    with ExitStack() as stack:
        deployment = Deployment(stack, env)
        deployment.add(3)
        wait_until("the replicas have met", lambda: all(each.live_peers() == 2 for each in deployment.replicas))
        yield deployment


def run(report: Report) -> None:
    # The finding takes 20 s to appear, so other checks run meanwhile.
    with config_map("edge") as files, ExitStack() as stack:
        unused = "{}:{}".format(*free_address())
        alone = [stack.enter_context(Replica(files.env | {"WEIR_PEER_SERVICE": each})) for each in ("", unused, "off")]
        behind_service = Deployment(stack, files.env)
        behind_service.add(1)
        with_peers(report)
        wait_until("replicas without a Service are reported", lambda: all(map(reports_no_service, alone[:2])), 60)
        single = [reports_no_service(replica) for replica in (alone[2], *behind_service.replicas)]
        report.equal("a single replica that reaches itself, or has discovery off, is not reported", single, [False] * 2)


def reports_no_service(replica: Replica) -> bool:
    return "peer-service-not-found" in replica.findings()


def with_peers(report: Report) -> None:
    # Another cluster ID drops gossip as a firewall would.
    # The finding takes 15 s to appear and to clear, so other checks run meanwhile.
    with config_map("edge") as files, Replica(files.env | {"WEIR_CLUSTER_ID": "other"}) as other:
        other.await_health()
        with Replica(files.env | other.joining()) as replica:
            replica.await_health()
            report.check("a new peer is not reported at once", not reports_unreachable(replica), "")
            rolling_update(report)
            wait_until("the peer without gossip is reported", partial(reports_unreachable, replica), 60)
            report.equal("a replica that answers only discovery is reported, and is no peer", replica.live_peers(), 0)
            other.stop()
            with_files(report)
            wait_until("the finding clears without that peer", lambda: not reports_unreachable(replica), 60)


def reports_unreachable(replica: Replica) -> bool:
    return "peer-unreachable" in replica.findings()


def with_files(report: Report) -> None:
    others = (limit("few", 2), limit("tokens", 100))
    with config_map("edge", limit("user", LIMIT), *others) as files, three(files.env) as deployment:
        replicas = deployment.replicas
        with envoy([replica.grpc for replica in replicas], ROUTES) as front:
            report.equal("files: one limit", admitted(front, "a", 2 * LIMIT), LIMIT)
            files.write({"domain": "edge", "descriptors": [limit("user", 3 * LIMIT), *others]})
            wait_until(
                "all have the new limit", lambda: all(each.remaining("edge", "user") == LIMIT for each in replicas)
            )
            report.equal("a swapped ConfigMap applies, and counts stay", admitted(front, "a", 2 * LIMIT), LIMIT)
            files.write({"domain": "edge", "descriptors": [limit("user", 999, unknown=True)]})
            wait_until("the error is reported", lambda: "reload-refused" in replicas[0].findings())
            report.equal("an invalid ConfigMap keeps the rules", admitted(front, "a", 3), 0)
        limit_in_request(report, replicas)
        bursts(report, replicas, "few", cost=1, fitting=2)
        bursts(report, replicas, "tokens", cost=7, fitting=14)
        frozen_arbiter(report, replicas)


def admitted(front: Address, user: str, count: int) -> int:
    statuses = [get(front, x_user=user)[0] for _ in range(count)]
    assert set(statuses) <= {200, 429}, statuses
    return statuses.count(200)


def rolling_update(report: Report) -> None:
    xds, rules = free_address(), protobuf.config("edge", protobuf.descriptor("user", unit="year", requests=LIMIT))
    with (
        certificates() as tls,
        XdsServer(xds, tls, rules),
        three(environment(tls, xds)) as deployment,
        envoy([deployment.address], ROUTES, tls, calls_per_connection=2) as front,
    ):
        report.equal("Envoy Gateway's environment: nothing needs attention", deployment.replicas[0].findings(), set())
        report.equal("one limit", admitted(front, "early", LIMIT + 10), LIMIT)
        passed = admitted(front, "throughout", 12)
        for _ in range(3):
            deployment.add(1)
            report.equal(
                "a new replica is healthy with the counts", deployment.replicas[-1].ask("edge", "user", "early"), 429
            )
            deployment.remove_oldest()
            passed += admitted(front, "throughout", 12)
        report.equal("one limit through a rolling update", passed, LIMIT)
        with Replica(deployment.env | environment(tls, xds, "stranger")) as stranger:
            stranger.await_health()
            wait_until("the other key is reported", lambda: "gossip-key-differs" in stranger.findings())
            report.equal("a replica with another TLS key cannot join", stranger.live_peers(), 0)


def limit_in_request(report: Report, replicas: list[Replica]) -> None:
    for key in ("user", "unconfigured"):
        plan = {"requestsPerUnit": 20, "unit": "YEAR"}
        statuses = [replicas[turn % 3].ask("edge", key, "tenant", limit=plan) for turn in range(30)]
        report.equal(f"one limit in the request for `{key}`", statuses.count(200), 20)


def bursts(report: Report, replicas: list[Replica], rule: str, cost: int, fitting: int) -> None:
    """30 simultaneous calls, of which `fitting` fit the limit, for each of 15 keys."""
    with ExitStack() as stack:
        channels = [stack.enter_context(grpc.insecure_channel("{}:{}".format(*each.grpc))) for each in replicas]
        methods = [channel.unary_unary(protobuf.SHOULD_RATE_LIMIT) for channel in channels]
        passed, before = [], lease_timeouts(replicas)
        for key in range(15):
            request = protobuf.request("edge", [(rule, f"burst-{key}")], hits=cost)
            calls = [method.future(request, timeout=10) for method in methods * 10]
            passed.append(sum(call.result()[:2] == b"\x08\x01" for call in calls))
    # On a busy machine, a call whose lease takes over 10 ms is decided without it.
    late = lease_timeouts(replicas) - before
    is_exact = min(passed) >= fitting and sum(passed) <= fitting * len(passed) + late
    name = f"a burst with cost {cost} gets the limit, and more only after lease timeouts"
    lags = int(sum(metric(replica.admin, "weir_gossip_lags_total") for replica in replicas))
    report.check(name, is_exact, f"{passed}, {late} timeouts, {lags} lags")


def lease_timeouts(replicas: list[Replica]) -> int:
    return int(sum(metric(replica.admin, "weir_ratelimit_confirmation_waits_overdue_total") for replica in replicas))


def frozen_arbiter(report: Report, replicas: list[Replica]) -> None:
    """A limit below the replica count needs a lease for every hit, and the oldest replica grants all of them.

    It is frozen for one call at a time, so that it remains the arbiter. Only calls with a counted timeout are measured.
    A busy machine adds time to them, so `--quick` checks only that they end. `src/ratelimit-service/tests/burst.rs`
    tests the exact bound in virtual time.
    """
    arbiter, asked, *_ = sorted(replicas, key=Replica.generation)
    clients, waits = itertools.count(), list[float]()
    with grpc.insecure_channel("{}:{}".format(*asked.grpc)) as channel:
        call = partial(channel.unary_unary(protobuf.SHOULD_RATE_LIMIT), timeout=10)
        call(protobuf.request("edge", [("few", "warm")]))

        def measure() -> int:
            request = protobuf.request("edge", *([("few", f"frozen-{next(clients)}")] for _ in range(3)))
            before = lease_timeouts([asked])
            arbiter.signal(signal.SIGSTOP)
            try:
                started = time.monotonic()
                call(request)
                milliseconds = round(1000 * (time.monotonic() - started), 1)
            finally:
                arbiter.signal(signal.SIGCONT)
            if lease_timeouts([asked]) > before:
                waits.append(milliseconds)
            return len(waits)

        wait_until("20 calls have timed out waiting for the frozen arbiter", lambda: measure() >= 20, 60)
    if "WEIR_QUICK" not in os.environ:
        waits.sort()
        report.check("calls that time out take under 20 ms (lower quartile)", waits[4] < 20, f"{waits} ms")
