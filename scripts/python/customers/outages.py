"""The self-service example on three nodes, while its backend hangs, fails and restarts in a random order."""

import http.client
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from itertools import count
from pathlib import Path

from processes import Process, await_new_day, free_address, metric, root, wait_until, weir_echo

from .cluster import NODES, Cluster, cluster, text
from .scale import export

EXAMPLE = root() / "docs/examples/backend.py"
# The `ttl` of the example, and its limit on invalid keys.
TTL, GUESSES_MAX = 2, 20
FAULTS = ("hang", "fail", "stop")
CLIENT_NUMBERS = count(1)


def client_address(name: str) -> str:
    return f"192.0.2.{name.removeprefix('client')}"


class Backend:
    """The example's own backend."""

    def __init__(self, directory: str):
        self.address, self._directory = free_address(), Path(directory)
        self._start()

    def sign_up(self, name: str) -> str:
        key = subprocess.check_output([sys.executable, EXAMPLE, "sign-up", name], cwd=self._directory, text=True)
        subprocess.check_call([sys.executable, EXAMPLE, "upgrade", name], cwd=self._directory)
        return key.strip()

    def begin(self, fault: str) -> None:
        if fault == "hang":
            self.process.signal(signal.SIGSTOP)
        elif fault == "fail":
            (self._directory / "customers.db").rename(self._directory / "moved.db")
        else:
            self.process.stop()

    def end(self, fault: str) -> None:
        if fault == "hang":
            self.process.signal(signal.SIGCONT)
        elif fault == "fail":
            (self._directory / "moved.db").replace(self._directory / "customers.db")
        else:
            self._start()

    def _start(self) -> None:
        argv = ["env", "-C", str(self._directory), sys.executable, str(EXAMPLE), "serve", str(self.address[1])]
        self.process = Process("backend", argv)
        self.process.await_listening(self.address)


class Seller:
    """The cluster, and the count of the requests that it has served."""

    def __init__(self, nodes: Cluster, backend: Backend):
        self.nodes, self.backend = nodes, backend
        self.served: Counter[str] = Counter()
        self._keys: dict[str, str] = {}

    def new_client(self, is_valid: bool) -> str:
        """Returns the name of a client with its own address."""
        name = f"client{next(CLIENT_NUMBERS)}"
        self._keys[name] = self.backend.sign_up(name) if is_valid else "invalid"
        return name

    def begin(self, node: int, name: str) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection(*self.nodes.listen[node % NODES], timeout=60)
        connection.request("GET", "/", headers={"x-api-key": self._keys[name], "x-forwarded-for": client_address(name)})
        return connection

    def call(self, node: int, name: str) -> int:
        return self.finish(self.begin(node, name), name)

    def finish(self, connection: http.client.HTTPConnection, name: str) -> int:
        with closing(connection):
            response = connection.getresponse()
        if response.status == 200:
            self.served[name] += 1
            assert response.headers["ratelimit-limit"] == "100000", response.headers
        return response.status

    def total(self, name: str, label: str = "") -> list[float]:
        return [metric(admin, name, label) for admin in self.nodes.admin]

    def failed_logins(self, name: str) -> list[int]:
        """Returns the number of a client's failed logins that each node knows of."""
        clients = [self.nodes.get(node, f"/v1/clients?name={client_address(name)}") for node in range(NODES)]
        return [sum(it["total"] for it in client["windows"] if it["rule"] == "bad-keys") for client in clients]

    def give_up(self, name: str) -> None:
        """Sends more requests than failed logins are allowed, and leaves while they wait."""
        for node in range(GUESSES_MAX + NODES):
            with closing(self.begin(node, name)):
                # With holds, the last ones wait for the limit instead of the backend.
                wait_until("the request waits", lambda: sum(self.total("weir_requests_in_flight")) > 0)
            wait_until("the request has ended", lambda: sum(self.total("weir_requests_in_flight")) == 0)


def survive(seller: Seller, fault: str, has_holds: bool, rng: random.Random) -> None:
    regulars = [seller.new_client(is_valid=True) for _ in range(4)]
    newcomer, guesser = seller.new_client(is_valid=True), seller.new_client(is_valid=False)
    assert {seller.call(node, name) for node in range(NODES) for name in regulars} == {200}
    expires_at = time.monotonic() + TTL
    guesses = [seller.call(rng.randrange(NODES), guesser) for _ in range(rng.randrange(GUESSES_MAX))]

    seller.backend.begin(fault)
    if fault == "hang":
        seller.give_up(newcomer)
    else:
        assert {seller.call(node, newcomer) for node in range(GUESSES_MAX + NODES)} == {503}

    def is_reported() -> bool:
        waiting = [seller.begin(node, newcomer) for node in range(NODES)]
        for connection in waiting:
            with closing(connection):
                assert connection.getresponse().status == 503
        return all(seller.total("weir_problems", "upstream-fails"))

    wait_until("every node reports the backend", is_reported, seconds=90)
    wait_until("the approvals have expired", lambda: time.monotonic() > expires_at)
    # The newcomer's key alone proves no outage, so the first approved key waits for its own failure.
    first, *others = regulars
    waiting = [seller.begin(node, first) for node in range(NODES)]
    assert {seller.finish(connection, first) for connection in waiting} == {200}
    # A request that waits for a hanging backend ends only with a failed subrequest, 5 s later.
    for name in others:
        began = time.monotonic()
        assert {seller.call(node, name) for node in range(NODES)} == {200}
        assert time.monotonic() < began + 5, f"{name} has waited for the backend"

    seller.backend.end(fault)
    for node in range(NODES):

        def is_served(node: int = node) -> bool:
            status = seller.call(node, newcomer)
            assert status in (200, 503), f"a valid key got {status}"
            return status == 200

        wait_until("the new customer is served", is_served, seconds=90)
    wait_until("the finding clears", lambda: not any(seller.total("weir_problems", "upstream-fails")))
    assert {seller.call(node, name) for node in range(NODES) for name in (newcomer, *regulars)} == {200}
    for _ in range(2 * GUESSES_MAX):
        if not has_holds and len(guesses) == GUESSES_MAX:
            # Without holds, a node admits guesses until the failures on the other nodes have reached it.
            wait_until("all failures are replicated", lambda: set(seller.failed_logins(guesser)) == {GUESSES_MAX})
        guesses.append(seller.call(rng.randrange(NODES), guesser))
    assert Counter(guesses).keys() == {401, 429} and guesses.count(401) == GUESSES_MAX, Counter(guesses)


def run_faults(example: str, backend: Backend, has_holds: bool, rng: random.Random) -> None:
    with cluster(example) as nodes:
        seller = Seller(nodes, backend)
        for fault in rng.sample(FAULTS, len(FAULTS)):
            print(f"  the backend's fault: {fault}", flush=True)
            survive(seller, fault, has_holds, rng)
        wait_until("the export is exact", lambda: export(nodes, 0) == seller.served)
        assert all("upstream-fails" in process.log.read_text() for process in nodes.processes)


def run() -> bool:
    await_new_day()
    seed = int(os.environ.get("WEIR_SEED", "1"))
    rng = random.Random(seed)
    upstream, address = weir_echo()
    with upstream, tempfile.TemporaryDirectory() as directory:
        backend = Backend(directory)
        example = EXAMPLE.with_name("self-service.yaml").read_text().partition("\nlimits:")[0]
        example = example.replace("127.0.0.1:9000", text(address)).replace("127.0.0.1:9100", text(backend.address))
        # A longer window keeps a lockout in place until the test can see it.
        example = example.replace(f"{GUESSES_MAX}/minute", f"{GUESSES_MAX}/day")
        example += "\nproxy: {trusted_proxies: [127.0.0.1]}\n"
        try:
            for has_holds, hold in ((False, "hold: false"), (True, "hold: true")):
                print(f"WEIR_SEED={seed}, {hold}", flush=True)
                run_faults(example.replace("hold: false", hold), backend, has_holds, rng)
        finally:
            backend.process.signal(signal.SIGCONT)
            backend.process.stop()
    return True
