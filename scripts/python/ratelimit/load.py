"""An open-loop gRPC load generator.

Calls are sent on a fixed schedule and timed from their scheduled start, so a stall counts against every call that it
delays. h2load cannot do this: it sends in bursts, every 10 ms. HTTP/2 frames (RFC 9113) are written by hand to keep up.
"""

import gc
import socket
import struct
import time
from contextlib import ExitStack, closing
from typing import NamedTuple

from processes import Address

from .protobuf import SHOULD_RATE_LIMIT

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
FRAME = struct.Struct(">IBI")
INITIAL_WINDOW = 65_535
# Envoy's default circuit breaker allows 1,024 requests.
IN_FLIGHT_MAX = 500
FIELDS = (
    (":authority", "ratelimit"),
    (":path", SHOULD_RATE_LIMIT),
    ("content-type", "application/grpc"),
    ("te", "trailers"),
)
OK = b"\x08\x01"


class Timings(NamedTuple):
    """Seconds from the scheduled start of each call."""

    answered: list[float]
    # Large values mean that the generator was stalled, or that the server was too far behind.
    sent: list[float]


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return FRAME.pack(len(payload) << 8 | kind, flags, stream) + payload


class Connection:
    def __init__(self, address: Address, latencies: list[float]):
        self._socket = socket.create_connection(address)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        window = frame(WINDOW_UPDATE, 0, 0, (2**31 - 1 - INITIAL_WINDOW).to_bytes(4))
        self._socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"") + window)
        # HPACK (RFC 7541): as with Envoy, the first call adds the fields to the table, and later ones refer to them.
        literals = (
            b"\x40" + bytes([len(name)]) + name.encode() + bytes([len(value)]) + value.encode()
            for name, value in FIELDS
        )
        self._headers = b"\x83\x86" + b"".join(literals)
        self._latencies, self._buffer, self._stream, self._window = latencies, b"", 1, INITIAL_WINDOW
        self.in_flight: dict[int, float] = {}
        self.admitted = 0

    def send(self, message: bytes, scheduled: float) -> bool:
        """Returns false if the server is too far behind."""
        if len(self.in_flight) >= IN_FLIGHT_MAX or self._window < len(message):
            return False
        stream = self._stream
        self._socket.sendall(
            frame(HEADERS, END_HEADERS, stream, self._headers) + frame(DATA, END_STREAM, stream, message)
        )
        self.in_flight[stream] = scheduled
        self._headers, self._stream, self._window = b"\x83\x86\xc1\xc0\xbf\xbe", stream + 2, self._window - len(message)
        return True

    def receive(self) -> None:
        try:
            data = self._socket.recv(262_144, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        if not data:
            raise ConnectionError("the server closed the connection")
        now, buffer, start = time.perf_counter(), self._buffer + data, 0
        while start + FRAME.size <= len(buffer):
            head, flags, stream = FRAME.unpack_from(buffer, start)
            kind, end = head & 255, start + FRAME.size + (head >> 8)
            if end > len(buffer):
                break
            payload, start = buffer[start + FRAME.size : end], end
            if kind == DATA:
                self.admitted += payload[5:7] == OK
            elif kind == HEADERS and flags & END_STREAM:
                self._latencies.append(now - self.in_flight.pop(stream))
            elif kind == WINDOW_UPDATE and stream == 0:
                self._window += int.from_bytes(payload)
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self._socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == GOAWAY or (kind == RST_STREAM and stream in self.in_flight):
                raise ConnectionError(f"the server sent frame {kind}: {payload!r}")
        self._buffer = buffer[start:]

    def close(self) -> None:
        self._socket.close()


def generate(addresses: list[Address], requests: list[bytes], rate: int, seconds: float) -> Timings:
    """Sends `requests` in turn over one connection per address.

    A server that cannot keep up gets fewer calls. Fails unless every call is admitted.
    """
    messages = [b"\0" + len(request).to_bytes(4) + request for request in requests]
    latencies: list[float] = []
    delays: list[float] = []
    with ExitStack() as stack:
        connections = [stack.enter_context(closing(Connection(address, latencies))) for address in addresses]
        gc.disable()
        stack.callback(gc.enable)
        sent, start = 0, time.perf_counter()
        while (now := time.perf_counter()) < start + seconds or len(latencies) < sent:
            if now > start + seconds + 30:
                raise TimeoutError("calls were not answered")
            scheduled = start + sent / rate
            is_due = scheduled <= now < start + seconds
            if is_due and connections[sent % len(connections)].send(messages[sent % len(messages)], scheduled):
                delays.append(now - scheduled)
                sent += 1
            for connection in connections:
                if connection.in_flight:
                    connection.receive()
        admitted = sum(connection.admitted for connection in connections)
    if admitted != sent:
        raise RuntimeError(f"only {admitted} of {sent} calls were admitted")
    return Timings(latencies, delays)
