"""WebSocket clients in front of uvicorn, with TLS and without."""

import json
import ssl
from collections.abc import Callable
from pathlib import Path

import websocket
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect
from websockets.typing import Origin, Subprotocol

from certificates import Certificate
from conformance.report import Report
from processes import url

from .clients import CLIENT
from .servers import Pair, behind, uvicorn

MESSAGES: tuple[str | bytes, ...] = ("ä text", b"\x00\xff", "long " * 50_000, bytes(1 << 20), "")
FIELDS = {"Cookie": "a=1; b=2", "Authorization": "Basic eDp5"}
ORIGIN, PROTOCOLS = "https://app.example", ["first", "second"]

Outcome = dict[str, object]


def by_websockets(base: str, trust: ssl.SSLContext) -> Outcome:
    secure = trust if base.startswith("wss") else None
    with connect(
        f"{base}/socket?a=%20b",
        origin=Origin(ORIGIN),
        subprotocols=[Subprotocol(name) for name in PROTOCOLS],
        additional_headers=FIELDS,
        source_address=(CLIENT, 0),
        proxy=None,
        ssl=secure,
    ) as connection:
        found: Outcome = {"handshake": connection.recv(timeout=10), "protocol": connection.subprotocol}
        assert connection.response
        found["extensions"] = connection.response.headers.get("Sec-WebSocket-Extensions")
        for message in MESSAGES:
            connection.send(message)
        found["echoes"] = [connection.recv(timeout=10) == message for message in MESSAGES]
        found["pong"] = connection.ping().wait(10)
        connection.send("close")
        try:
            connection.recv(timeout=10)
        except ConnectionClosed as closed:
            found["close"] = str(closed.rcvd)
    try:
        connect(f"{base}/nowhere", proxy=None, ssl=secure).close()
    except InvalidStatus as refused:
        found["refusal"] = refused.response.status_code
    return found


def by_websocket_client(base: str, trust: ssl.SSLContext) -> Outcome:
    connection = websocket.create_connection(
        f"{base}/socket",
        timeout=10,
        origin=ORIGIN,
        subprotocols=PROTOCOLS,
        header=FIELDS,
        sslopt={"context": trust},
        http_no_proxy=["*"],
    )
    found: Outcome = {"handshake": connection.recv(), "protocol": connection.getsubprotocol()}
    echoes = []
    for message in MESSAGES:
        connection.send(
            message, websocket.ABNF.OPCODE_BINARY if isinstance(message, bytes) else websocket.ABNF.OPCODE_TEXT
        )
        echoes.append(connection.recv() == message)
    found["echoes"] = echoes
    connection.send("close")
    found["close"] = connection.recv_data()
    connection.close(timeout=0)
    return found


def neutral(found: Outcome, base: str) -> Outcome:
    """Without where the server says that it is."""
    seen = json.loads(str(found.pop("handshake")).replace(base, "BASE"))
    return found | {f"the server sees {name}": value for name, value in seen.items()}


def judge(
    report: Report, pair: Pair, who: str, talk: Callable[[str, ssl.SSLContext], Outcome], authority: Path
) -> None:
    trust = ssl.create_default_context(cafile=str(authority))
    direct = url(pair.server, "ws")
    wanted = neutral(talk(direct, trust), direct)
    for scheme in ("ws", "wss"):
        base = pair.through(scheme)
        try:
            found = neutral(talk(base, trust), base)
        except (OSError, websocket.WebSocketException, ConnectionClosed) as error:
            report.check(f"{who}, {scheme}", False, repr(error))
            continue
        faults = [
            f"{name} {found.get(name)!r}, not {value!r}" for name, value in wanted.items() if found.get(name) != value
        ]
        report.check(f"{who}, {scheme}: all is as without the gateway", not faults, "; ".join(faults))


def run(report: Report, certificate: Certificate) -> None:
    with behind(certificate, "uvicorn", uvicorn) as pair:
        judge(report, pair, "websockets", by_websockets, certificate.cert)
        judge(report, pair, "websocket-client", by_websocket_client, certificate.cert)
