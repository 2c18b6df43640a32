"""A small client for the Kubernetes API."""

import http.client
import json
import ssl
import threading
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from processes import Address, has_hung_up

Object = dict[str, Any]

PARALLEL_REQUESTS = 4


class ApiError(Exception):
    """The API server refused a request."""

    def __init__(self, status: int, message: str):
        super().__init__(f"{status}: {message}")
        self.status = status


class Api:
    """Keeps one connection per thread."""

    def __init__(self, address: Address, ca: Path, token: str):
        self._address, self._token = address, token
        self._context = ssl.create_default_context(cafile=ca)
        self._local = threading.local()

    def call(self, method: str, path: str, body: object = None, content_type: str = "application/json") -> bytes:
        known = getattr(self._local, "connection", None)
        # The server closes idle connections.
        if not known or not known.sock or has_hung_up(known.sock):
            self._local.connection = http.client.HTTPSConnection(*self._address, context=self._context, timeout=120)
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": content_type}
        try:
            self._local.connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = self._local.connection.getresponse()
            content: bytes = response.read()
        except OSError, http.client.HTTPException:
            self._local.connection = None
            raise
        if response.status >= 400:
            raise ApiError(response.status, content.decode())
        return content

    def apply(self, *objects: Object) -> None:
        """Creates or updates `objects` in order, by server-side apply."""
        for one in objects:
            self.call("PATCH", f"{path(one)}?fieldManager=test&force=true", one, "application/apply-patch+yaml")

    def create_all(self, objects: Iterable[Object]) -> None:
        with ThreadPoolExecutor(PARALLEL_REQUESTS) as pool:
            for _ in pool.map(lambda one: len(self.call("POST", collection(one), one)), objects):
                pass

    def get(self, one: Object) -> Object:
        found: Object = json.loads(self.call("GET", path(one)))
        return found

    def items(self, path: str) -> list[Object]:
        found: list[Object] = json.loads(self.call("GET", path))["items"]
        return found

    def status(self, one: Object) -> Object:
        found: Object = self.get(one).get("status", {})
        return found

    def set_status(self, one: Object, status: Object) -> None:
        self.call("PATCH", f"{path(one)}/status", {"status": status}, "application/merge-patch+json")

    def delete(self, one: Object) -> None:
        self.call("DELETE", path(one))

    def delete_all_like(self, one: Object) -> None:
        """Deletes all objects with the kind and namespace of `one`."""
        self.call("DELETE", collection(one))


def collection(one: Object) -> str:
    kind, version = one["kind"].lower(), one["apiVersion"]
    plural = f"{kind}es" if kind.endswith("s") else f"{kind[:-1]}ies" if kind.endswith("cy") else f"{kind}s"
    namespace = one["metadata"].get("namespace")
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"/{'apis' if '/' in version else 'api'}/{version}{scope}/{plural}"


def path(one: Object) -> str:
    return f"{collection(one)}/{one['metadata']['name']}"


def conditions(status: Object) -> dict[str, str]:
    """The status of each condition of an object, or of its first parent or ancestor."""
    entry = (status.get("parents") or status.get("ancestors") or [status])[0]
    return {one["type"]: one["status"] for one in entry.get("conditions", [])}
