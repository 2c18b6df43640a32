"""A proxy in front of the API server, which can delay or refuse the lists of Weir's policies."""

import asyncio
import json
import re
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Literal
from urllib.parse import urlsplit

from processes import free_address, url, wait_until

from .control_plane import ControlPlane

Condition = Literal["healthy", "slow", "throttled", "failing"]
POLICIES = ("limitpolicies", "routepolicies")
SLOW_SECONDS = 2.5
CHUNK_BYTES = 1 << 16
LIST_REQUEST = re.compile(rb"GET /apis/weir-gateway\S*/(\w+)\?(?!\S*watch=)")
REFUSALS = {
    "throttled": b"HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n",
    "failing": b"HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\n\r\n",
}


class FaultyApi:
    """Pods reach it through `kubeconfig`."""

    def __init__(self, plane: ControlPlane):
        config = json.loads(plane.kubeconfig("weir").read_text())
        cluster = config["clusters"][0]["cluster"]
        self._server = urlsplit(cluster["server"])
        self._tls = ssl.create_default_context(cafile=cluster.pop("certificate-authority"))
        self._address = free_address()
        cluster["server"] = url(self._address)
        self.kubeconfig = plane.folder / "faulty.kubeconfig"
        self.kubeconfig.write_text(json.dumps(config))
        self._conditions: dict[str, Condition] = {}
        self._list_count = 0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()))

    def __enter__(self) -> FaultyApi:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()

    @contextmanager
    def lists(self, condition: Condition, resources: tuple[str, ...]) -> Iterator[None]:
        """Applies `condition` to the lists of `resources`, of which at least one must occur."""
        self._conditions, self._list_count = dict.fromkeys(resources, condition), 0
        try:
            yield
            wait_until(f"a list was {condition}", lambda: self._list_count > 0)
        finally:
            self._conditions = {}

    async def _serve(self) -> None:
        async with await asyncio.start_server(self._relay, *self._address):
            await asyncio.to_thread(self._stopped.wait)

    async def _relay(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        responses, server = await asyncio.open_connection(self._server.hostname, self._server.port, ssl=self._tls)
        responding = asyncio.create_task(_copy(responses, client))
        with suppress(OSError, asyncio.CancelledError):
            # Weir does not pipeline, so each request starts a chunk.
            while chunk := await requests.read(CHUNK_BYTES):
                listed = LIST_REQUEST.match(chunk)
                condition = self._conditions.get(listed[1].decode(), "") if listed else ""
                if condition == "slow":
                    await asyncio.sleep(SLOW_SECONDS)
                self._list_count += bool(condition)
                if condition in REFUSALS:
                    client.write(REFUSALS[condition])
                else:
                    server.write(chunk)
        responding.cancel()
        server.transport.abort()
        client.close()


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while chunk := await source.read(CHUNK_BYTES):
            target.write(chunk)
            await target.drain()
    target.close()
