"""Servers to which a connection means something: some end it soon, some take all that comes over it for one user's."""

import base64
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from certificates import Certificate
from conformance.report import Report
from processes import Address, Weir, gateway_config, url, wait_until

from .servers import Pair, behind, gunicorn, node, serving, uvicorn

AT_ONCE = 16


def run(report: Report, certificate: Certificate) -> None:
    # All that it does by itself, with the shortest time that it allows to an idle connection.
    for name, start in (
        ("gunicorn", gunicorn),
        ("uvicorn", partial(uvicorn, idle=1)),
        ("Node.js", partial(node, idle=1)),
    ):
        with behind(certificate, name, start) as pair:
            after_close(report, pair)
    with behind(certificate, "gunicorn with one thread", partial(gunicorn, threads=1)) as pair:
        found = {status for _ in range(5) for status in posts(pair)}
        report.equal(f"{pair.name}, which closes after each response: POSTs", found, {200})
    with serving(authenticate) as address, Weir(gateway_config(address, proxy={"workers": 1})) as weir:
        users(report, address, weir)


def post(address: Address) -> int | str:
    """The status of a POST over a connection of its own, or why there is none."""
    connection = HTTPConnection(*address, timeout=20)
    try:
        connection.request("POST", "/seen", b"x")
        return connection.getresponse().status
    except (OSError, HTTPException) as error:
        return repr(error)
    finally:
        connection.close()


def posts(pair: Pair) -> set[int | str]:
    """What as many POSTs get at once."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return set(pool.map(post, [pair.weir.address] * AT_ONCE))


def is_closed(server: Address) -> bool:
    """Whether no connection to the server is open at its end (proc(5): net/tcp)."""
    lines = Path("/proc/net/tcp").read_text().splitlines()[1:]
    port = f":{server[1]:04X}"
    return not any(row[1].endswith(port) and row[3] == "01" for row in map(str.split, lines))


def after_close(report: Report, pair: Pair) -> None:
    found = posts(pair)
    wait_until(f"{pair.name} closes idle connections", partial(is_closed, pair.server))
    report.equal(f"{pair.name}: POSTs after it has closed idle connections", found | posts(pair), {200})


def authenticate(connection: socket.socket) -> None:
    """Takes a connection for that of the user who proved to be there by NTLM, as IIS does. Believes any password."""
    user = None
    with connection, connection.makefile("rb") as requests:
        while requests.readline():
            message = b""
            while line := requests.readline().strip():
                if line.lower().startswith(b"authorization: ntlm "):
                    message = base64.b64decode(line.split()[-1])
            challenge = b""
            # The third message of MS-NLMP §2.2.1.3 has the user's name, the second a challenge.
            if message[8:9] == b"\3":
                length, _, offset = struct.unpack_from("<HHI", message, 36)
                user = message[offset : offset + length].replace(b"\0", b"")
            elif message:
                fields = struct.pack("<IHHII8s8x", 2, 0, 0, 32, 0x0202, b"12345678")
                challenge = b" " + base64.b64encode(b"NTLMSSP\0" + fields)
            if user:
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(user), user))
            else:
                head = b"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: NTLM%b\r\nContent-Length: 0\r\n\r\n"
                connection.sendall(head % challenge)


def ask(address: Address, *options: str) -> str:
    """The status and body that curl gets."""
    args = ["curl", "--silent", "--max-time", "10", "--noproxy", "*", "--write-out", " %{http_code}", *options]
    return subprocess.run([*args, url(address)], capture_output=True, text=True, check=False).stdout


def users(report: Report, server: Address, weir: Weir) -> None:
    names = [f"user{number}" for number in range(8)]

    def sign_in(address: Address) -> list[str]:
        with ThreadPoolExecutor(len(names)) as pool:
            return list(pool.map(lambda name: ask(address, "--ntlm", "--user", f"{name}:secret"), names))

    report.equal("NTLM: users who sign in at the same time", sign_in(weir.address), sign_in(server))
    report.equal("NTLM: somebody who does not, after them", ask(weir.address), ask(server))
