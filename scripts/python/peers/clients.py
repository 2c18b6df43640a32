"""Clients that people use, each able to send the same request."""

import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import requests
from requests.adapters import HTTPAdapter

from conformance.curl import Response, Way, fetch

from .exchange import Request

# Not that of the gateway: so a server behind it shows whether it learns whom a request is from.
CLIENT = "127.0.0.2"
SECONDS = 30.0
# What the clients raise where there is no response.
FAILURES = (requests.RequestException, httpx.HTTPError, RuntimeError)

Send = Callable[[str, Request], Response]


@dataclass(frozen=True)
class Client:
    """A client in one of its ways to speak HTTP."""

    name: str
    scheme: str
    send: Send
    """Sends a request to the server at a URL without a path."""
    direct: Send
    """The same over HTTP/1.1 without TLS, which is what the servers speak."""


@contextmanager
def clients(authority: Path) -> Iterator[list[Client]]:
    """All of them, with connections that they keep; `authority` vouches for the gateway."""
    with ExitStack() as stack:
        trust = ssl.create_default_context(cafile=str(authority))

        def by_requests() -> Send:
            session = stack.enter_context(requests.Session())
            session.trust_env = False
            session.verify = str(authority)
            for prefix in ("http://", "https://"):
                session.mount(prefix, _FromClient())
            return _requests(session)

        def by_httpx(*, http2: bool, http1: bool = True) -> Send:
            transport = httpx.HTTPTransport(verify=trust, http1=http1, http2=http2, local_address=CLIENT)
            return _httpx(stack.enter_context(httpx.Client(transport=transport, timeout=SECONDS)))

        curl, plain_requests, httpx1 = _curl("--http1.1"), by_requests(), by_httpx(http2=False)
        yield [
            Client("curl", "http", curl, curl),
            Client("curl, h2", "http", _curl("--http2-prior-knowledge"), curl),
            Client("curl, h2 over TLS", "https", _curl("--http2", "--cacert", str(authority)), curl),
            Client("requests", "http", plain_requests, plain_requests),
            Client("requests, TLS", "https", by_requests(), plain_requests),
            Client("httpx", "http", httpx1, httpx1),
            Client("httpx, h2", "http", by_httpx(http2=True, http1=False), httpx1),
            Client("httpx, h2 over TLS", "https", by_httpx(http2=True), httpx1),
        ]


class _FromClient(HTTPAdapter):
    """Connects from the client's address."""

    def init_poolmanager(self, *args: Any, **options: Any) -> None:
        super().init_poolmanager(*args, source_address=(CLIENT, 0), **options)


def _curl(*options: str) -> Send:
    def send(base: str, request: Request) -> Response:
        args = ["--interface", CLIENT, "--globoff"]
        args += ["--head"] if request.method == "HEAD" else ["-X", request.method]
        # By itself it asks before large uploads, as the others never do.
        for name, value in {"Expect": "", **dict(request.fields)}.items():
            args += ["-H", f"{name}: {value}"]
        if request.body is not None:
            args += ["--data-binary", "@-"]
        if request.chunked:
            args += ["-H", "Transfer-Encoding: chunked"]
        return fetch(Way("", base, options, ""), request.path, args, request.body)

    return send


def _requests(session: requests.Session) -> Send:
    def send(base: str, request: Request) -> Response:
        answer = session.request(
            request.method,
            base + request.path,
            headers=dict(request.fields),
            data=_blocks(request.body) if request.chunked and request.body else request.body,
            allow_redirects=False,
            timeout=SECONDS,
        )
        session.cookies.clear()
        fields = [(name.lower(), value) for name, value in answer.raw.headers.items()]
        return Response("", answer.status_code, fields, answer.content)

    return send


def _httpx(client: httpx.Client) -> Send:
    def send(base: str, request: Request) -> Response:
        answer = client.request(
            request.method,
            base + request.path,
            headers=list(request.fields),
            content=_blocks(request.body) if request.chunked and request.body else request.body,
        )
        client.cookies.clear()
        fields = [(name.lower(), value) for name, value in answer.headers.multi_items()]
        return Response(answer.http_version, answer.status_code, fields, answer.content)

    return send


def _blocks(body: bytes) -> Iterator[bytes]:
    """The body in pieces, whose number and length a client cannot know beforehand."""
    for start in range(0, len(body), 10_000):
        yield body[start : start + 10_000]
