"""A rolling restart of two real servers under load, behind Weir and behind HAProxy."""

import http.client
import signal
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from certificates import Certificate
from conformance.report import Report
from processes import Address, Process, Weir, free_address, gateway_config, log_file, url, wait_until

from .servers import gunicorn, node, uvicorn

# One client for each entry.
METHODS = ("GET", "POST") * 2
# Requests between two steps of the restart: enough to eject a stopped server.
STEP_REQUESTS = 200
# Each server, and the signal for its graceful shutdown.
SERVERS: dict[str, tuple[Callable[[Address], Process], int]] = {
    "gunicorn": (gunicorn, signal.SIGTERM),
    "uvicorn": (uvicorn, signal.SIGTERM),
    "Node.js": (node, signal.SIGUSR2),
}

HAPROXY = """
defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
    retries 3
    option redispatch 1
listen app
    bind {0[0]}:{0[1]}
    server first {1[0]}:{1[1]}
    server second {2[0]}:{2[1]}
"""


class Load:
    """Clients that send one request after the other, and count them by method and success."""

    def __init__(self, gateway: Address) -> None:
        self.gateway = gateway
        self.counts: Counter[tuple[str, bool]] = Counter()
        self.stop = threading.Event()
        self._lock = threading.Lock()

    def send(self, method: str) -> None:
        connection = http.client.HTTPConnection(*self.gateway, timeout=30)
        while not self.stop.wait(0.005):
            try:
                connection.request(method, "/seen", b"{}" if method == "POST" else None)
                with connection.getresponse() as response:
                    is_served = bool(response.read()) and response.status == 200
            except OSError, http.client.HTTPException:
                is_served = False
                connection.close()
            with self._lock:
                self.counts[method, is_served] += 1
        connection.close()

    def total(self) -> int:
        with self._lock:
            return self.counts.total()

    def step(self) -> None:
        goal = self.total() + STEP_REQUESTS
        wait_until("the clients have sent more requests", lambda: self.total() >= goal)

    def lost(self, *methods: str) -> int:
        return sum(self.counts[method, False] for method in methods)


def restart_in_turn(name: str, gateway: Address, addresses: list[Address]) -> Load:
    start, graceful = SERVERS[name]
    load = Load(gateway)
    with ExitStack() as running:

        def started(address: Address) -> Process:
            server = running.enter_context(start(address))
            server.await_listening(address)
            return server

        def restart(server: Process, address: Address) -> None:
            load.step()
            server.signal(graceful)
            wait_until(f"{name} has stopped", lambda: not server.is_running(), 60)
            load.step()
            started(address)

        servers = [started(address) for address in addresses]
        clients = running.enter_context(ThreadPoolExecutor(len(METHODS)))
        sending = clients.map(load.send, METHODS)
        try:
            for server, address in zip(servers, addresses, strict=True):
                restart(server, address)
        finally:
            load.stop.set()
        list(sending)
    return load


def run(report: Report, certificate: Certificate) -> None:
    for name in SERVERS:
        addresses, front = [free_address(), free_address()], free_address()
        with Weir(gateway_config(addresses[0], upstream_options={"targets": [*map(url, addresses)]})) as gateway:
            weir = restart_in_turn(name, gateway.address, addresses)
        file = log_file("haproxy.", ".cfg")
        file.write_text(HAPROXY.format(front, *addresses))
        with Process("haproxy", ["/usr/sbin/haproxy", "-db", "-f", file]) as process:
            process.await_listening(front)
            haproxy = restart_in_turn(name, front, addresses)
        losses = (("Weir", weir), ("HAProxy", haproxy))
        detail = ", ".join(f"{who} lost {load.lost('GET', 'POST')} of {load.total()}" for who, load in losses)
        # A server may drop a POST that it has received as it stops. No gateway can repeat that.
        unavoidable = METHODS.count("POST") * len(addresses)
        report.check(f"{name}: rolling restart", weir.lost("GET") == 0 and weir.lost("POST") <= unavoidable, detail)
