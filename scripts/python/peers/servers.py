"""Servers that people have behind a gateway, each with a gateway before it."""

import socket
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from certificates import Certificate
from processes import LOOPBACK, Address, Process, Weir, free_address, gateway_config, python_module, url

APPS = Path(__file__).parent / "apps"
WORDS = b"It was the best of times, it was the worst of times.\n"


def gunicorn(address: Address, threads: int = 16) -> Process:
    """With one thread it closes each connection after a response."""
    options = ["--bind", "{}:{}".format(*address), "--worker-tmp-dir", "/dev/shm", "--threads", str(threads)]
    return python_module("gunicorn", *options, "peers.apps.wsgi:application", name="gunicorn")


def uvicorn(address: Address, idle: int = 5) -> Process:
    """Closes connections that are idle for so many seconds: 5 by itself."""
    options = ["--host", address[0], "--port", str(address[1]), "--timeout-keep-alive", str(idle)]
    return python_module("uvicorn", *options, "peers.apps.asgi:application", name="uvicorn")


def node(address: Address, idle: int = 5, protocol: str = "http1") -> Process:
    """Closes connections that are idle for so many seconds: 5 by itself. Speaks one `protocol`: http1 or h2."""
    return Process("node", ["node", APPS / "node.mjs", str(address[1]), str(idle), protocol])


def nginx(address: Address, directory: Path) -> Process:
    files = directory / "files"
    (files / "folder").mkdir(parents=True)
    (files / "stored" / "folder").mkdir(parents=True)
    (files / "page.html").write_bytes(b"<!doctype html><title>A page</title>\n" + WORDS * 1000)
    (files / "script.js").write_bytes(b"// " + WORDS * 1000)
    (files / "small.txt").write_bytes(b"small\n")
    (files / "empty.txt").write_bytes(b"")
    (files / "data.bin").write_bytes(bytes(range(256)) * 4096)
    (files / "stored" / "a file.txt").write_bytes(b"replaced by uploads\n")
    (files / "stored" / "copy.txt").write_bytes(b"replaced by copies\n")
    (files / "folder" / "index.html").write_bytes(b"the folder\n")
    file = directory / "nginx.conf"
    text = (APPS / "nginx.conf").read_text()
    file.write_text(text.replace("@PORT@", str(address[1])).replace("@DIRECTORY@", str(directory)))
    return Process("nginx", ["/usr/sbin/nginx", "-c", file])


@contextmanager
def serving(handle: Callable[[socket.socket], None]) -> Iterator[Address]:
    """A server that gives each connection to `handle`."""
    with socket.create_server((LOOPBACK, 0)) as listener:

        def accept() -> None:
            while True:
                try:
                    connection, _ = listener.accept()
                except OSError:
                    return
                threading.Thread(target=handle, args=(connection,), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()
        try:
            yield listener.getsockname()
        finally:
            listener.shutdown(socket.SHUT_RDWR)


@dataclass(frozen=True)
class Pair:
    """A server, and the gateway before it."""

    name: str
    server: Address
    weir: Weir

    @property
    def direct(self) -> str:
        return url(self.server)

    def through(self, scheme: str) -> str:
        """The gateway's URL: it has a listener for each scheme."""
        return url(self.weir.addresses[scheme in ("https", "wss")], scheme)


@contextmanager
def behind(certificate: Certificate, name: str, start: Callable[[Address], Process], **config: Any) -> Iterator[Pair]:
    """Starts a server, and a gateway with what `config` says beside the usual."""
    address = free_address()
    with start(address) as server:
        server.await_listening(address)
        config = {
            "listen": [f"{LOOPBACK}:0", certificate.listener()],
            # Clients keep connections that they no longer look at.
            "proxy": {"drain_timeout": "0s"},
            **config,
        }
        with Weir(gateway_config(address, **config)) as weir:
            yield Pair(name, address, weir)


@contextmanager
def nginx_behind(certificate: Certificate) -> Iterator[Pair]:
    with (
        tempfile.TemporaryDirectory(prefix="peers.nginx.") as directory,
        behind(certificate, "nginx", lambda address: nginx(address, Path(directory))) as pair,
    ):
        yield pair
