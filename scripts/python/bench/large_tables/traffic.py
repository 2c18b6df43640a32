"""Sends steady traffic and bursts on a fixed schedule, from a process that does nothing else."""

import gc
import multiprocessing
import re
import select
import socket
import time
from collections import defaultdict
from collections.abc import Sequence
from multiprocessing.connection import Connection
from typing import NamedTuple, Self

from processes import Address

from ..contestants import HOST
from .tables import BURST_PATH, LIMIT, STEADY_PATH

REQUESTS_PER_SECOND = 500
BURSTS_PER_SECOND = 5
# Honest clients take turns. This is coprime with three and four nodes, so that each client visits all of them.
ACTIVE_CLIENTS = 25
RESPONSE_SECONDS_MAX = 10
COMMAND_SECONDS_MAX = 120
WEIR, HAPROXY = "weir", "haproxy"
CONTENT_LENGTH = re.compile(rb"content-length: (\d+)", re.IGNORECASE)


class Request(NamedTuple):
    series: str
    """`WEIR` or `HAPROXY` for steady traffic, or the rule of a burst."""
    address: Address
    client: str
    due_at: float


class Response(NamedTuple):
    request: Request
    status: int
    """0 if the connection failed or timed out."""
    seconds: float
    """Measured from the time at which the request was due, which avoids coordinated omission."""


class Traffic:
    """Runs inside a `with` block. It sends nothing until it has nodes."""

    def __init__(self, haproxy: Address, probes: Sequence[str]):
        self._pipe, commands = multiprocessing.Pipe()
        self._began = time.monotonic()
        context = multiprocessing.get_context("spawn")
        self._process = context.Process(target=generate, args=(commands, haproxy, probes))

    def __enter__(self) -> Self:
        self._process.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.join()

    def send_to(self, nodes: Sequence[Address]) -> None:
        """Replaces the nodes, and drains the others as a load balancer does."""
        self._pipe.send(nodes)
        self._receive()

    def clients_max(self) -> float:
        """Returns an upper bound of the number of clients so far."""
        return 2 * ACTIVE_CLIENTS + (time.monotonic() - self._began) * (REQUESTS_PER_SECOND / LIMIT + BURSTS_PER_SECOND)

    def finish(self) -> list[Response]:
        self.send_to([])
        self._pipe.send(None)
        return self._receive()

    def _receive(self) -> list[Response]:
        if not self._pipe.poll(COMMAND_SECONDS_MAX):
            raise TimeoutError(f"the load generator did not answer within {COMMAND_SECONDS_MAX} s")
        responses: list[Response] = self._pipe.recv()
        return responses


class Connections:
    """Keep-alive connections. A request opens another instead of waiting for one."""

    def __init__(self) -> None:
        self.poller = select.epoll()
        self.responses: list[Response] = []
        self._idle: dict[Address, list[socket.socket]] = defaultdict(list)
        self._busy: dict[int, tuple[socket.socket, Request, bytearray]] = {}

    def send(self, request: Request, path: str) -> None:
        try:
            stream = self._take(request.address)
            stream.sendall(f"GET {path} HTTP/1.1\r\nHost: {HOST}\r\nX-Client: {request.client}\r\n\r\n".encode())
        except OSError:
            self._record(request, 0)
        else:
            self._busy[stream.fileno()] = stream, request, bytearray()

    def receive(self, descriptor: int) -> None:
        if descriptor not in self._busy:
            # The server has closed an idle connection.
            for streams in self._idle.values():
                for stream in [one for one in streams if one.fileno() == descriptor]:
                    streams.remove(stream)
                    stream.close()
            return
        stream, request, received = self._busy[descriptor]
        try:
            data = stream.recv(4096)
        except OSError:
            data = b""
        received += data
        head, end, body = received.partition(b"\r\n\r\n")
        if data and not (end and len(body) >= int(CONTENT_LENGTH.findall(head)[0])):
            return
        del self._busy[descriptor]
        self._record(request, int(head[9:12]) if data else 0)
        if data and b"connection: close" not in head.lower():
            self._idle[request.address].append(stream)
        else:
            stream.close()

    def abandon_overdue(self) -> None:
        for descriptor, (stream, request, _) in list(self._busy.items()):
            if time.monotonic() < request.due_at + RESPONSE_SECONDS_MAX:
                break
            del self._busy[descriptor]
            stream.close()
            self._record(request, 0)

    def awaits_only(self, addresses: Sequence[Address]) -> bool:
        return all(request.address in addresses for _, request, _ in self._busy.values())

    def _take(self, address: Address) -> socket.socket:
        if idle := self._idle[address]:
            return idle.pop()
        stream = socket.socket()
        stream.connect(address)
        self.poller.register(stream, select.EPOLLIN)
        return stream

    def _record(self, request: Request, status: int) -> None:
        self.responses.append(Response(request, status, time.monotonic() - request.due_at))


def generate(commands: Connection, haproxy: Address, probes: Sequence[str]) -> None:
    gc.disable()
    connections = Connections()
    connections.poller.register(commands, select.EPOLLIN)
    nodes: Sequence[Address] = []
    turn, due_at, is_draining = 0, time.monotonic(), False
    while True:
        for descriptor, _ in connections.poller.poll(max(0, due_at - time.monotonic())):
            if descriptor != commands.fileno():
                connections.receive(descriptor)
            elif (command := commands.recv()) is None:
                commands.send(connections.responses)
                return
            else:
                nodes, is_draining = command, True
        if is_draining and connections.awaits_only([*nodes, haproxy] if nodes else []):
            is_draining = False
            commands.send([])
        if due_at <= time.monotonic():
            if nodes:
                send_steady(connections, turn, due_at, nodes[turn % len(nodes)], haproxy)
            burst, phase = divmod(turn, REQUESTS_PER_SECOND // BURSTS_PER_SECOND)
            if phase == 0:
                connections.abandon_overdue()
                probe = probes[burst % len(probes)]
                for node in list(nodes) * LIMIT:
                    connections.send(Request(probe, node, f"burst-{burst}", due_at), f"{BURST_PATH}/{probe}")
            turn, due_at = turn + 1, due_at + 1 / REQUESTS_PER_SECOND


def send_steady(connections: Connections, turn: int, due_at: float, node: Address, haproxy: Address) -> None:
    """Each client sends exactly its limit, and is then replaced. The replacements are staggered."""
    cycle, place = divmod(turn, ACTIVE_CLIENTS)
    client = f"honest-{place}-{(cycle + place) // LIMIT}"
    connections.send(Request(WEIR, node, client, due_at), STEADY_PATH)
    connections.send(Request(HAPROXY, haproxy, client, due_at), STEADY_PATH)
