"""gRPC in Python: the calls of the conformance suite, and what a connection goes through in operation."""

import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from certificates import Certificate
from conformance import grpc as calls
from conformance.report import Report
from processes import LOOPBACK, Address, Weir, free_address

# What a server allows whose clients send PING often; by itself it closes their connections.
ALLOWS_PINGS = [("grpc.http2.min_ping_interval_without_data_ms", 10), ("grpc.http2.max_ping_strikes", 0)]

# Without pushback, all attempts are used up within a few milliseconds.
RETRY_POLICY = {
    "maxAttempts": 3,
    "initialBackoff": "0.001s",
    "maxBackoff": "0.001s",
    "backoffMultiplier": 1,
    "retryableStatusCodes": ["RESOURCE_EXHAUSTED"],
}


def start(port: int, seen: calls.Seen, *options: tuple[str, int]) -> grpc.Server:
    server = grpc.server(
        ThreadPoolExecutor(64), (calls.Probe(seen),), options=[*calls.OPTIONS, *ALLOWS_PINGS, *options]
    )
    server.add_insecure_port(f"{LOOPBACK}:{port}")
    server.start()
    return server


def run(report: Report, certificate: Certificate) -> None:
    seen, server_address = calls.Seen(), free_address()
    server = start(server_address[1], seen)
    listen = [f"{LOOPBACK}:0", certificate.listener()]
    with Weir(calls.config(server_address, listen=listen)) as weir:
        secure = calls.Target(weir.addresses[1], certificate.cert.read_bytes())
        ways = {"h2": calls.Target(weir.address), "h2 over TLS": secure}
        calls.judge_all(report, calls.Target(server_address), ways, seen)
        for way, target in ways.items():
            pings(report, way, target)
            with target.channel() as channel:
                call = calls.method(channel, "unary_unary", "Unary")
                call(b"", timeout=calls.PATIENCE)
                server.stop(0).wait()
                server = start(server_address[1], seen)
                report.equal(f"{way}: a call after the server was started anew", outcome(call), "OK")
        server.stop(0).wait()
        server = start(
            server_address[1], seen, ("grpc.max_connection_age_ms", 100), ("grpc.max_connection_age_grace_ms", 5000)
        )
        for way, target in ways.items():
            with target.channel() as channel:
                call = calls.method(channel, "unary_unary", "Unary")
                found = {outcome(call) for _ in range(500)}
                report.equal(f"{way}: calls while the server ends its connections by age", found, {"OK"})
    retries(report, server_address)
    server.stop(0).wait()


def outcome(call: Any) -> str:
    try:
        call(b"x", timeout=calls.PATIENCE)
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    return "OK"


def retries(report: Report, server: Address) -> None:
    """A client with a retry policy waits out a short denial, and reports a long one without retrying."""
    service_config = json.dumps({"methodConfig": [{"name": [{}], "retryPolicy": RETRY_POLICY}]})
    options = [("grpc.service_config", service_config), ("grpc.enable_http_proxy", 0)]
    for rate, expected in (("1/3s", "OK"), ("1/30d", "RESOURCE_EXHAUSTED: API rate limit exceeded")):
        with (
            Weir(calls.config(server, rules=[{"name": "calls", "rate": rate}])) as weir,
            grpc.insecure_channel("{}:{}".format(*weir.address), options) as channel,
        ):
            call = calls.method(channel, "unary_unary", "Unary")
            found = [outcome(call), outcome(call), weir.metric("weir_requests_refused_total", "rate_limit")]
            report.equal(f"a client with retries under the rate {rate}", found, ["OK", expected, 1])


def pings(report: Report, way: str, target: calls.Target) -> None:
    """A client that asks often whether its connection lives, during a stream in which nothing happens."""
    with target.channel(("grpc.keepalive_time_ms", 100), ("grpc.http2.max_pings_without_data", 0)) as channel:
        answers = calls.method(channel, "unary_stream", "Hang")(b"", timeout=1.5)
        error: Any = calls.error_of(lambda: list(answers))
        report.equal(
            f"{way}: a quiet stream with PINGs lasts until its deadline", error.code().name, "DEADLINE_EXCEEDED"
        )
