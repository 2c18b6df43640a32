"""Plays a scenario on real processes. The upstream counts the admitted requests."""

import asyncio
import itertools
import signal
import time
from collections import Counter
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from differential.scenario import FAULT_AT, Fault, Request, Scenario
from processes import LOOPBACK, Address, Weir, metric, url, wait_until

# The default period of a cgroup's CPU quota.
QUOTA_PERIOD = 0.1
# Nodes use no implicit leases for a second after a change of membership.
SETTLING_SECONDS = 1.5
CROWD_STEP = 0.02
REPORTS = ["weir_confirmation_waits_overdue_total", "weir_lease_stalls_total", "weir_gossip_lags_total"]


@dataclass(frozen=True)
class Answer:
    request: Request
    status: int
    # Without the upstream's delay.
    waited: float


@dataclass
class Result:
    answers: list[Answer] = field(default_factory=list)
    # By client: the cost of the failed requests that reached the upstream, and the most requests in flight there.
    failures: Counter[str] = field(default_factory=Counter)
    peaks: Counter[str] = field(default_factory=Counter)
    # A metric of some node shows that limits may have been exceeded.
    is_reported: bool = False


class Player:
    def __init__(self, scenario: Scenario, binaries: list[Path], crowd: int):
        self.scenario, self.binaries, self.crowd = scenario, binaries, crowd
        self.result, self.in_flight = Result(), Counter[str]()
        self.nodes: list[Weir] = []
        self.upstream: Address = (LOOPBACK, 0)
        self.started = 0.0

    async def play(self) -> Result:
        async with await asyncio.start_server(self._serve, LOOPBACK, 0, backlog=1024) as server:
            self.upstream = server.sockets[0].getsockname()
            with ExitStack() as stack:
                # The first node is the oldest, and so the arbiter.
                for index, binary in enumerate(self.binaries):
                    self.nodes.append(stack.enter_context(Weir(self._config(index), binary=binary)))
                peers = len(self.nodes) - 1
                wait_until("the cluster forms", lambda: all(n.metric("weir_peers_live") == peers for n in self.nodes))
                await asyncio.sleep(SETTLING_SECONDS)
                self.started = time.monotonic()
                await asyncio.gather(self._inject(), *map(self._send, self.scenario.requests))
                self.result.is_reported = any(metric(node.admin, name) for node in self.nodes for name in REPORTS)
        return self.result

    def _config(self, index: int, *, is_rewritten: bool = False) -> dict[str, Any]:
        return {
            "node_id": f"n{index}",
            "cluster": {"seeds": ["{}:{}".format(*node.gossip) for node in self.nodes[:index]]},
            "rules": self.scenario.rules(is_rewritten=is_rewritten),
            "upstreams": [{"name": "app", "targets": [url(self.upstream)]}],
            "routes": [
                {"name": "crowd", "path": "/crowd", "respond": {"status": 200}},
                {"name": "shared", "path": "/shared", "upstream": "app"},
                {"name": "app", "upstream": "app"},
            ],
        }

    async def _until(self, at: float) -> None:
        await asyncio.sleep(self.started + at - time.monotonic())

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(asyncio.IncompleteReadError, asyncio.CancelledError, ConnectionError):
            while True:
                lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().splitlines()
                headers = dict(line.split(": ", 1) for line in lines if ": " in line)
                client, status = headers["x-client"], headers["x-status"]
                self.result.failures[client] += 0 if status == "200" else int(headers["x-cost"])
                self.in_flight[client] += 1
                self.result.peaks[client] = max(self.result.peaks[client], self.in_flight[client])
                await asyncio.sleep(float(headers["x-lasts"]))
                self.in_flight[client] -= 1
                writer.write(f"HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n".encode())
        writer.close()

    async def _send(self, request: Request) -> None:
        await self._until(request.at - 0.2)
        reader, writer = await asyncio.open_connection(*self.nodes[request.node % len(self.nodes)].address)
        await self._until(request.at)
        headers = f"x-client: {request.client}\r\nx-status: {request.status}\r\nx-lasts: {request.lasts}"
        headers += f"\r\nx-cost: {request.cost}"
        sent = time.monotonic()
        writer.write(f"GET {request.path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n\r\n".encode())
        status = int((await reader.readuntil(b"\r\n\r\n")).split()[1])
        waited = time.monotonic() - sent - (0 if status == 429 else request.lasts)
        self.result.answers.append(Answer(request, status, waited))
        writer.close()

    async def _inject(self) -> None:
        """A single node suffers no fault other than a change of the rules."""
        await self._until(FAULT_AT)
        fault, faulty = self.scenario.fault, self.nodes[self.scenario.faulty_node % len(self.nodes)]
        if fault is Fault.REWRITE:
            for index, node in enumerate(self.nodes):
                node.reload(self._config(index, is_rewritten=True))
        elif len(self.nodes) == 1 or fault is Fault.NONE:
            return
        elif fault is Fault.STALL:
            await self._pause(faulty, self.scenario.fault_ends_at - FAULT_AT)
        else:
            slow, quota = ([faulty], 0.005) if fault is Fault.SLOW_NODE else (self.nodes, 0.01)
            crowds = [self._send_crowd(node) for node in self.nodes if node is not faulty]
            await asyncio.gather(*crowds, *(self._throttle(node, quota) for node in slow))

    def _is_faulty(self) -> bool:
        return time.monotonic() < self.started + self.scenario.fault_ends_at

    async def _pause(self, node: Weir, seconds: float) -> None:
        node.signal(signal.SIGSTOP)
        try:
            await asyncio.sleep(seconds)
        finally:
            node.signal(signal.SIGCONT)

    async def _throttle(self, node: Weir, quota: float) -> None:
        while self._is_faulty():
            await self._pause(node, QUOTA_PERIOD - quota)
            await asyncio.sleep(quota)

    async def _send_crowd(self, node: Weir) -> None:
        """Pipelines one request of each of many clients, and discards the responses."""
        reader, writer = await asyncio.open_connection(*node.address)

        async def discard() -> None:
            while await reader.read(1 << 16):
                pass

        discarding = asyncio.create_task(discard())
        clients = (f"crowd-{node.pid}-{number}" for number in itertools.count())
        while self._is_faulty():
            for client in itertools.islice(clients, round(self.crowd * CROWD_STEP / (len(self.nodes) - 1))):
                writer.write(f"GET /crowd HTTP/1.1\r\nhost: a\r\nx-client: {client}\r\n\r\n".encode())
            await asyncio.sleep(CROWD_STEP)
        discarding.cancel()
        writer.transport.abort()
