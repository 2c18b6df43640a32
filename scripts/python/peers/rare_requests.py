"""Requests that programs send and servers answer, though few do: every one is answered through the gateway, too."""

import socket
from http.client import HTTPException, HTTPResponse

from certificates import Certificate
from conformance.curl import Response
from conformance.report import Report
from processes import Address

from .judge import compare, record
from .servers import behind, node

HOST = b"Host: app.example\r\n"
CHUNKED = b"Transfer-Encoding: chunked"
H2C = (b"Connection: Upgrade, HTTP2-Settings", b"Upgrade: h2c", b"HTTP2-Settings: AAEAAEAA")


def head(line: bytes, *fields: bytes) -> bytes:
    return line + b" HTTP/1.1\r\n" + HOST + b"".join(field + b"\r\n" for field in fields) + b"\r\n"


SEEN = b"GET /seen"
POST = b"POST /seen"
REQUESTS = {
    "HTTP/1.0 without Host": b"GET /status/200 HTTP/1.0\r\n\r\n",
    "HTTP/1.0 that keeps its connection": b"GET /seen HTTP/1.0\r\nHost: a\r\nConnection: keep-alive\r\n\r\n",
    "a host with an underscore": b"GET /seen HTTP/1.1\r\nHost: my_app:8080\r\n\r\n",
    "a host with capitals and a point at its end": b"GET /seen HTTP/1.1\r\nHost: App.Example.\r\n\r\n",
    "a host that is an IPv6 address": b"GET /seen HTTP/1.1\r\nHost: [::1]:8080\r\n\r\n",
    "an empty line before it": b"\r\n" + head(SEEN),
    "a query with a percent sign alone": head(b"GET /seen?discount=100%&like=%a%"),
    "a query with quotes, braces and a backslash": head(b'GET /seen?filter={"a":"b\\\\c"}&x=<y>^`|'),
    "a path with braces and a backquote": head(b"GET /seen/{id}/`"),
    "an empty query": head(b"GET /seen?"),
    "a question mark in a query": head(b"GET /seen?next=/a?b=c"),
    "a semicolon in a path": head(b"GET /seen/app;jsessionid=1.node1"),
    "a name with an umlaut in UTF-8": head(SEEN, "X-User: Jürgen".encode()),
    "a name with an umlaut in Latin-1": head(SEEN, "X-User: Jürgen".encode("latin-1")),
    "a tab and spaces around a value": head(SEEN, b"X-Odd:  \ta  b\t "),
    "no space after a colon": head(SEEN, b"X-Odd:a"),
    "names with underscores, points and tildes": head(SEEN, b"X_Api_Key: 1", b"X.Point: 2", b"x~y: 3"),
    "a token of 15 KiB, as Kerberos makes them": head(SEEN, b"Authorization: Negotiate " + b"A" * 15_000),
    "a query of 12 KB, as SAML makes them": head(SEEN + b"?SAMLRequest=" + b"A" * 12_000),
    "Cookie twice": head(SEEN, b"Cookie: a=1", b"Cookie: b=2"),
    "a cookie of JSON": head(SEEN, b'Cookie: a={"b":[1,2],"c":"d e"}; d="x=y"'),
    "90 fields": head(SEEN, *(b"X-%d: 1" % at for at in range(90))),
    "PROPFIND": head(b"PROPFIND /seen", b"Depth: 1", b"Content-Length: 4") + b"<a/>",
    "PURGE": head(b"PURGE /seen"),
    "REPORT": head(b"REPORT /seen", b"Content-Length: 0"),
    "Chunked with a capital": head(POST, b"Transfer-Encoding: Chunked") + b"2\r\nok\r\n0\r\n\r\n",
    "chunk sizes in capitals and with zeros": head(POST, CHUNKED) + b"000A\r\n0123456789\r\n00\r\n\r\n",
    "signed chunks, as object stores take them": head(POST, CHUNKED) + b"2;chunk-signature=a\r\nok\r\n0;x=c\r\n\r\n",
    "a trailer": head(POST, CHUNKED, b"Trailer: X-Sum") + b"2\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n",
    "an offer of HTTP/2, as Java makes it": head(SEEN, *H2C),
    "an offer of HTTP/2 with a body, as Java makes it": head(POST, *H2C, b"Content-Length: 100000") + b"x" * 100_000,
    "an offer of TLS": head(b"OPTIONS /seen", b"Connection: Upgrade", b"Upgrade: TLS/1.2, HTTP/1.1"),
    "Connection with several names": head(SEEN, b"Connection: close, TE", b"TE: gzip;q=0.5"),
    "a body sent before it was asked for": head(POST, b"Expect: 100-continue", b"Content-Length: 2") + b"ok",
    "100-Continue with a capital": head(POST, b"Expect: 100-Continue", b"Content-Length: 2") + b"ok",
    "a GET with chunks of nothing": head(SEEN, CHUNKED) + b"0\r\n\r\n",
    "a range in capitals": head(SEEN, b"Range: Bytes=0-5"),
    "a date that is none": head(SEEN, b"If-Modified-Since: yesterday"),
    "Content-Type twice": head(POST, b"Content-Type: a/b", b"Content-Type: c/d", b"Content-Length: 2") + b"ok",
}  # fmt: skip


def ask(address: Address, request: bytes) -> Response | str:
    """The final response to bytes that are sent as they are."""
    with socket.create_connection(address, timeout=10) as connection:
        connection.sendall(request)
        response = HTTPResponse(connection)
        try:
            response.begin()
            fields = [(name.lower(), value) for name, value in response.getheaders()]
            return Response("", response.status, fields, response.read())
        except (OSError, HTTPException) as error:
            return repr(error)


def pipelined(address: Address) -> list[int]:
    """Requests that are sent at once, as apt does, are answered in their order."""
    count = 10
    with socket.create_connection(address, timeout=10) as connection:
        connection.sendall(b"".join(head(b"GET /status/%d" % (200 + at)) for at in range(count)))
        answers = connection.makefile("rb")
        found: list[int] = []
        while len(found) < count and (line := answers.readline()):
            if line.startswith(b"HTTP/1.1 "):
                found.append(int(line.split()[1]))
    return found


def run(report: Report, certificate: Certificate) -> None:
    with behind(certificate, "Node.js", node) as pair:
        for name, request in REQUESTS.items():
            direct, through = ask(pair.server, request), ask(pair.weir.address, request)
            fault = compare(direct, through, (pair.direct, pair.through("http")))
            record(report, name, {"a plain socket": [fault]} if fault else {})
        report.equal("ten requests at once", pipelined(pair.weir.address), pipelined(pair.server))
