"""Responses that old and simple servers send and clients take: rare spellings, odd lengths, surprising fields."""

import socket
from dataclasses import replace

from certificates import Certificate
from conformance.report import Report
from processes import LOOPBACK, Weir, gateway_config

from .clients import Client, clients
from .exchange import Request
from .judge import compare, judge, outcome
from .servers import Pair, serving

OK = b"HTTP/1.1 200 OK\r\n"
FILE = 'Content-Disposition: attachment; filename="Übersicht.pdf"\r\n'
BODY = b"Content-Length: 2\r\n\r\nok"

# With bytes behind them that belong to no response.
TOO_LONG = {
    "204 with a body": b"HTTP/1.1 204 No Content\r\n" + BODY,
    "more than it announced": OK + BODY + b"ay",
    "a 408 behind its response, as to an idle connection": OK + BODY + b"HTTP/1.1 408 Request Timeout\r\n\r\n",
}
# No client may take these for whole.
CUT_OFF = {
    "a body that is cut off": OK + b"Connection: close\r\nContent-Length: 20\r\n\r\nonly this",
    "chunks that are cut off": OK + b"Connection: close\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
}
RARE = {
    "no reason after the status": b"HTTP/1.1 200\r\n" + BODY,
    "a reason in another language": "HTTP/1.1 404 Não encontrado\r\n".encode() + BODY,
    "a status that nobody knows": b"HTTP/1.1 299 Odd\r\n" + BODY,
    "a status of a class that nobody knows": b"HTTP/1.1 999 Denied\r\n" + BODY,
    "HTTP/1.0 until the connection closes": b"HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nall of it",
    "HTTP/1.1 until the connection closes": OK + b"\r\nall of it",
    "nothing until the connection closes": OK + b"\r\n",
    "a chunk size with spaces behind it": OK + b"Transfer-Encoding: chunked\r\n\r\n5  \r\nhello\r\n0  \r\n\r\n",
    "a chunk size with zeros before it": OK + b"Transfer-Encoding: chunked\r\n\r\n00000005\r\nhello\r\n0000\r\n\r\n",
    "a chunk with an extension": OK + b'Transfer-Encoding: chunked\r\n\r\n5;a=b;c="d"\r\nhello\r\n0\r\n\r\n',
    "Chunked with a capital": OK + b"Transfer-Encoding: Chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
    "lines that end in LF alone": b"HTTP/1.1 200 OK\nContent-Type: text/plain\nContent-Length: 2\n\nok",
    "a space before a colon": OK + b"X-Odd : value\r\n" + BODY,
    "a folded field": OK + b"X-Folded: one,\r\n two\r\n" + BODY,
    "a field without a value": OK + b"X-Empty:\r\n" + BODY,
    "a file name in UTF-8": OK + FILE.encode() + BODY,
    "a file name in Latin-1": OK + FILE.encode("latin-1") + BODY,
    "an address in UTF-8": b"HTTP/1.1 302 Found\r\n" + "Location: /caf\u00e9?q=\u00fc\r\n".encode() + BODY,
    "an address with a space": b"HTTP/1.1 302 Found\r\nLocation: /a b\r\n" + BODY,
    "a tab in a value": OK + b"X-Tab: a\tb\r\n" + BODY,
    "a name with an underscore": OK + b"X_Under_Score: 1\r\n" + BODY,
    "Date twice": OK + b"Date: Tue, 01 Jan 2030 00:00:00 GMT\r\nDate: Tue, 01 Jan 2030 00:00:01 GMT\r\n" + BODY,
    "Content-Type twice": OK + b"Content-Type: a/b\r\nContent-Type: c/d\r\n" + BODY,
    "a policy of 30 KiB": OK + b"Content-Security-Policy: " + b"https://example.com " * 1500 + b"\r\n" + BODY,
    "60 cookies": OK + b"".join(b"Set-Cookie: c%d=1; Path=/\r\n" % at for at in range(60)) + BODY,
    "an offer of HTTP/2, as Apache makes it": OK + b"Upgrade: h2,h2c\r\nConnection: Upgrade, Keep-Alive\r\n" + BODY,
    "204 with a length": b"HTTP/1.1 204 No Content\r\nContent-Length: 0\r\n\r\n",
    "204 in chunks": b"HTTP/1.1 204 No Content\r\nTransfer-Encoding: chunked\r\n\r\n",
    "205 with a length of 0": b"HTTP/1.1 205 Reset Content\r\nContent-Length: 0\r\n\r\n",
    "304 with the length of what is not sent": b"HTTP/1.1 304 Not Modified\r\nContent-Length: 5000\r\n\r\n",
    "two interim responses": b"HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n" + OK + BODY,
    "100 (Continue) that nobody asked for": b"HTTP/1.1 100 Continue\r\n\r\n" + OK + BODY,
    "a length with zeros before it": OK + b"Content-Length: 002\r\n\r\nok",
    "a trailer": OK + b"Trailer: X-Sum\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n",
}  # fmt: skip


RESPONSES = TOO_LONG | CUT_OFF | RARE


def serve(connection: socket.socket) -> None:
    """Answers each request with the response that its path numbers."""
    with connection, connection.makefile("rb") as requests:
        while line := requests.readline():
            response = list(RESPONSES.values())[int(line.split()[1].strip(b"/"))]
            while requests.readline().strip():
                pass
            connection.sendall(response)
            head = response.lower()
            has_end = b"content-length" in head or b"chunked" in head
            if not has_end or b"connection: close" in head:
                return


def run(report: Report, certificate: Certificate) -> None:
    requests = {name: Request(f"/{number}") for number, name in enumerate(RESPONSES)}
    with serving(serve) as address, clients(certificate.cert) as all_clients:
        listen = [f"{LOOPBACK}:0", certificate.listener()]
        curls = [client for client in all_clients if client.name.startswith("curl")]
        with Weir(gateway_config(address, listen=listen)) as weir:
            pair = Pair("a server that sends", address, weir)
            judge(report, pair, curls, {name: requests[name] for name in TOO_LONG | RARE})
            cut_off(report, pair, curls, requests)
            next_responses(report, pair, curls[0], requests)


def cut_off(report: Report, pair: Pair, curls: list[Client], requests: dict[str, Request]) -> None:
    for name in CUT_OFF:
        answers = {curl.name: outcome(curl.send, pair.through(curl.scheme), requests[name]) for curl in curls}
        believed = [who for who, answer in answers.items() if not isinstance(answer, str)]
        report.equal(f"{name}: clients that take it for whole", believed, [])


def next_responses(report: Report, pair: Pair, curl: Client, requests: dict[str, Request]) -> None:
    """What a server sends too much is no part of a response to somebody else."""
    plain = requests["no reason after the status"]
    wanted = outcome(curl.send, pair.direct, plain)
    for name in TOO_LONG:
        found = set()
        # Often enough that each worker of the gateway has both on one connection. A HEAD gets a body, too.
        for method in ("GET", "HEAD") * 4:
            outcome(curl.send, pair.weir.url, replace(requests[name], method=method))
            answer = outcome(curl.send, pair.weir.url, plain)
            found.add(compare(wanted, answer, (pair.direct, pair.weir.url)))
        report.equal(f"the response after {name}", found, {""})
