"""Resident memory per idle client connection, without TLS."""

import http.client
import socket
import struct
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass

from processes import Address

from .contestants import BODIES, HOST, PATH, Contestant
from .load import LoadError

# Allocators return freed memory after a delay.
SETTLE_SECONDS = 2.0
DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM = ACK = 1
END_HEADERS = 4


def http1(stack: ExitStack, address: Address) -> None:
    connection = stack.enter_context(closing(http.client.HTTPConnection(*address, timeout=30)))
    connection.request("GET", f"{PATH}/medium", headers={"Host": HOST})
    if connection.getresponse().read() != BODIES["medium"]:
        raise LoadError("wrong response body")


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def http2(stack: ExitStack, address: Address) -> None:
    """Loads 80 responses, eight at a time, as a browser loads a page."""
    connection = stack.enter_context(socket.create_connection(address, timeout=30))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    window = frame(WINDOW_UPDATE, 0, 0, (1 << 24).to_bytes(4))
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + window)
    fields = {":method": "GET", ":scheme": "http", ":authority": HOST, ":path": f"{PATH}/traced"}
    # Literal fields without indexing (RFC 7541 §6.2.2).
    block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in fields.items()).encode()
    with connection.makefile("rb") as incoming:
        for first in range(1, 160, 16):
            streams = range(first, first + 16, 2)
            connection.sendall(b"".join(frame(HEADERS, END_STREAM | END_HEADERS, one, block) for one in streams))
            left, received = len(streams), 0
            while left:
                length, kind, flags, _ = struct.unpack(">3sBBI", incoming.read(9))
                payload = incoming.read(int.from_bytes(length))
                if kind == SETTINGS and not flags & ACK:
                    connection.sendall(frame(SETTINGS, ACK, 0))
                received += len(payload) if kind == DATA else 0
                left -= kind in (DATA, HEADERS) and flags & END_STREAM
            if received != len(streams) * len(BODIES["medium"]):
                raise LoadError("wrong response body")


@dataclass(frozen=True)
class MemoryCase:
    name: str
    title: str
    connections: int
    open_one: Callable[[ExitStack, Address], None]
    target_kib: float
    has_nginx: bool


MEMORY_CASES = [
    MemoryCase("memory-h1", "Idle HTTP/1.1 connection after one response", 2000, http1, 4, has_nginx=True),
    # nginx 1.22 does not detect HTTP/2 on a plain listener.
    MemoryCase("memory-h2", "Idle HTTP/2 connection after 80 responses", 1000, http2, 40, has_nginx=False),
]


def kib_per_connection(case: MemoryCase, contestant: Contestant) -> float:
    """Needs a new process, which has no freed memory to reuse."""
    with ExitStack() as stack:

        def resident_after(connections: int) -> int:
            for _ in range(connections):
                case.open_one(stack, contestant.plain)
            time.sleep(SETTLE_SECONDS)
            return contestant.process.resident_bytes()

        # The first connections also page in code and fill pools.
        before = resident_after(case.connections // 10)
        return (resident_after(case.connections) - before) / 1024 / case.connections
