"""Bodies that are still being written, both ways, and what stands around the head of a response.

Each side goes on only when the other has what was sent: what anybody holds back is never there, however long one waits.
"""

import json
import re
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path

from certificates import Certificate
from conformance.report import Report
from processes import wait_until

from .servers import Pair, behind, gunicorn, node, uvicorn

SECONDS = 10
# gunicorn hands a body on by the KiB.
BLOCK = bytes(1024)


class Curl:
    """A curl whose request and response go on as they are written."""

    def __init__(self, *args: str):
        options = ["--silent", "--show-error", "--no-buffer", "--max-time", str(SECONDS), "--noproxy", "*"]
        self._child = subprocess.Popen(
            ["curl", *options, *args], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        assert self._child.stdin and self._child.stdout
        self.stdin, self.stdout = self._child.stdin, self._child.stdout

    def send(self, body: bytes) -> None:
        self.stdin.write(body)
        self.stdin.flush()

    def line(self) -> str:
        """The next line of what it prints; empty where it has ended."""
        return self.stdout.readline().decode().rstrip()

    def rest(self) -> str:
        """What it prints until it ends."""
        self.stdin.close()
        return self.stdout.read().decode()

    def stop(self) -> None:
        self._child.kill()
        self._child.wait()


@contextmanager
def curl(*args: str) -> Iterator[Curl]:
    started = Curl(*args)
    try:
        yield started
    finally:
        started.stop()


def ask(url: str, method: str = "GET") -> object:
    with urllib.request.urlopen(urllib.request.Request(url, method=method), timeout=SECONDS) as response:
        return json.load(response)


def events(report: Report, pair: Pair, way: str, *args: str) -> None:
    """Server-sent events: each is sent once the client has the one before."""
    path = f"/events/{way.replace(' ', '-')}"
    found = []
    with curl(*args[:-1], args[-1] + path) as client:
        for number in range(4):
            if number:
                ask(pair.direct + path, "POST")
            found.append(client.line())
            if client.line():
                break
    report.equal(f"{pair.name}, {way}: events come as they are sent", found, [f"data: {at}" for at in range(4)])


def upload(report: Report, pair: Pair, way: str, *args: str) -> None:
    """An upload reaches the server while it is written."""
    path = f"/upload/{way.replace(' ', '-')}"
    found: list[object] = []
    with curl(*args[:-1], "-X", "POST", "-T", "-", args[-1] + path) as client:
        for sent in (len(BLOCK), 2 * len(BLOCK)):
            client.send(BLOCK)
            try:
                wait_until("it arrives", lambda sent=sent: ask(pair.direct + path) == sent, SECONDS / 2)  # type: ignore[misc]
            except TimeoutError:
                break
            found.append(sent)
        found.append(client.rest())
    wanted = [len(BLOCK), 2 * len(BLOCK), str(2 * len(BLOCK))]
    report.equal(f"{pair.name}, {way}: an upload arrives as it is written", found, wanted)


def echo(report: Report, pair: Pair, way: str, connection: HTTPConnection) -> None:
    """Both ways at once: each piece of a request is sent once the one before has come back."""
    found = []
    with closing(connection):
        try:
            connection.request("POST", "/echo", headers={"Transfer-Encoding": "chunked"})
            connection.send(b"1\r\n0\r\n")
            response = connection.getresponse()
            found.append(response.read1())
            for number in b"12":
                connection.send(b"1\r\n%c\r\n" % number)
                found.append(response.read1())
            connection.send(b"0\r\n\r\n")
            found.append(response.read())
        except (OSError, HTTPException) as error:
            found.append(repr(error).encode())
    report.equal(f"{pair.name}, {way}: a response runs beside its request", found, [b"0", b"1", b"2", b""])


EARLY_HINTS = "103 (Early Hints)"
# What a client that asks so finds around the head of a response, in lower case.
HEADS = {
    "trailers": ("/trailers", ["-H", "TE: trailers"], r"^x-checksum: abc"),
    "100 (Continue)": ("/seen", ["-H", "Expect: 100-continue", "-d", "x"], r"^http/\S+ 100"),
    EARLY_HINTS: ("/hints", [], r"^http/\S+ 103"),
}


def heads(report: Report, pair: Pair, way: str, *args: str) -> None:
    for name, (path, options, wanted) in HEADS.items():
        if (name, way) == (EARLY_HINTS, "HTTP"):
            # Some clients of HTTP/1.1 take it for the response (RFC 8297 §3).
            continue
        with curl(*args[:-1], *options, "-D", "-", "-o", "/dev/null", args[-1] + path) as client:
            found = client.rest().lower()
        is_there = re.search(wanted, found, re.MULTILINE) is not None
        report.check(f"{pair.name}, {way}: {name}", is_there, "" if is_there else f"not in {found!r}"[:200])


def run(report: Report, certificate: Certificate) -> None:
    for name, start in (("gunicorn", gunicorn), ("uvicorn", uvicorn), ("Node.js", node)):
        with behind(certificate, name, start) as pair:
            for way, args in ways(pair, certificate.cert).items():
                for judge in (events, upload, *([heads] if name == "Node.js" else [])):
                    judge(report, pair, way, *args)
            if name == "Node.js":
                trust = ssl.create_default_context(cafile=str(certificate.cert))
                plain, secure = pair.weir.addresses
                echo(report, pair, "directly", HTTPConnection(*pair.server, timeout=SECONDS))
                echo(report, pair, "HTTP", HTTPConnection(*plain, timeout=SECONDS))
                echo(report, pair, "TLS", HTTPSConnection(*secure, timeout=SECONDS, context=trust))


def ways(pair: Pair, authority: Path) -> dict[str, tuple[str, ...]]:
    """curl's options and the URL, without the gateway and in every way through it."""
    return {
        "directly": ("--http1.1", pair.direct),
        "HTTP": ("--http1.1", pair.through("http")),
        "h2": ("--http2-prior-knowledge", pair.through("http")),
        "h2 over TLS": ("--http2", "--cacert", str(authority), pair.through("https")),
    }
