"""A namespace with a Gateway and two backends, and the Weir processes that serve it."""

import http.client
import json
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from conformance.report import Report
from processes import (
    LOOPBACK,
    Address,
    NodeProcess,
    Process,
    free_address,
    http_status,
    metric,
    wait_until,
    weir_binary,
)

from . import objects
from .api import Object
from .control_plane import ControlPlane

Reply = tuple[int, str]


class Backend(ThreadingHTTPServer):
    """Responds with its name."""

    request_queue_size = 128

    def __init__(self, name: str, port: int = 0):
        self.name = name
        super().__init__((objects.POD_IP, port), _Handler)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_bind(self) -> None:
        # The base class would look up the address in DNS.
        self.socket.bind(self.server_address)
        self.server_port = self.socket.getsockname()[1]

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Backend

    def do_GET(self) -> None:
        name = self.server.name.encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(name), name))

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()


class Pod(NodeProcess):
    """A Weir process with its own loopback address, because all pods use the same ports."""

    def __init__(self, site: Site, number: int, user: str = "weir", env: dict[str, str] | None = None):
        self.host = f"127.0.1.{number}"
        self.admin = free_address()
        self.copy = site.plane.folder / f"{site.namespace}-{number}.objects"
        config = {
            "node_id": f"pod-{number}",
            "listen": f"{self.host}:8000",
            "admin": {"listen": f"{LOOPBACK}:{self.admin[1]}"},
            "cluster": {"gossip": f"{self.host}:7946"} | ({"seeds": ["127.0.1.1:7946"]} if number > 1 else {}),
            "proxy": {"workers": 2},
            "kubernetes": {"enabled": True, "copy": str(self.copy)},
        }
        file = self.copy.with_suffix(".yaml")
        file.write_text(json.dumps(config | site.config))
        env = {"KUBECONFIG": str(site.plane.kubeconfig(user)), **(env or {})}
        super().__init__("weir", "--config", file, env=env)

    def is_ready(self) -> bool:
        self._check_running()
        return http_status(self.admin, "/readyz") == 200

    def metric(self, name: str) -> float:
        return metric(self.admin, name)

    def cli(self, *args: str) -> str:
        """The output of a `weir` command for this pod."""
        with Process("cli", [weir_binary(), *args], env={"WEIR_ADMIN": f"{LOOPBACK}:{self.admin[1]}"}) as command:
            wait_until("the command ends", lambda: not command.is_running())
        return command.log.read_text()


class Site(ExitStack):
    """On exit, stops its processes and deletes the objects that would affect another site."""

    def __init__(self, plane: ControlPlane, namespace: str):
        super().__init__()
        self.plane, self.api, self.namespace = plane, plane.api, namespace
        # Further settings for the configuration files of new pods.
        self.config: Object = {}
        self.gateway = objects.gateway(namespace)
        self.api.apply(objects.make("v1", "Namespace", None, namespace), self.gateway)
        for version, kind in (
            (f"{objects.GATEWAY_GROUP}/v1", "Gateway"),
            (f"{objects.GATEWAY_GROUP}/v1", "ListenerSet"),
            (f"{objects.GATEWAY_GROUP}/v1", "HTTPRoute"),
            ("networking.k8s.io/v1", "Ingress"),
            ("weir-gateway.github.io/v1alpha1", "LimitPolicy"),
            ("weir-gateway.github.io/v1alpha1", "RoutePolicy"),
            ("configuration.konghq.com/v1", "KongConsumer"),
            ("configuration.konghq.com/v1", "KongPlugin"),
        ):
            self.callback(self.api.delete_all_like, objects.make(version, kind, namespace, ""))
        self.backends = {name: self.enter_context(Backend(name)) for name in ("blue", "green")}
        for name, backend in self.backends.items():
            self.api.apply(
                objects.service(namespace, name), objects.endpoint_slice(namespace, name, backend.server_port)
            )

    def pod(self, number: int = 1, env: dict[str, str] | None = None) -> Pod:
        pod = self.enter_context(Pod(self, number, env=env))
        wait_until("the pod is ready", pod.is_ready, 180)
        return pod

    def service_of(self, gateway: str) -> Object:
        """The Service that Weir creates for the Gateway `NAMESPACE/NAME`."""

        def find() -> Object | None:
            services = self.api.items("/api/v1/namespaces/weir/services")
            annotations = ((one, one["metadata"].get("annotations", {})) for one in services)
            found = (one for one, own in annotations if own.get("weir-gateway.github.io/gateway") == gateway)
            return next(({"apiVersion": "v1", "kind": "Service", **one} for one in found), None)

        return wait_until(f"{gateway} has a Service", find)

    def address(self, pod: Pod, gateway: str = "") -> Address:
        """Where the Gateway's Service would send a client on `pod`."""
        return pod.host, self.service_of(gateway or f"{self.namespace}/web")["spec"]["ports"][0]["targetPort"]


def get(address: Address, path: str, **headers: str) -> Reply:
    return send(address, path, None, headers)


def send(address: Address, path: str, body: str | None, headers: dict[str, str]) -> Reply:
    """The status and body of a response on a new connection; status 0 if there is none."""
    connection = http.client.HTTPConnection(*address, timeout=10)
    try:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error)
    finally:
        connection.close()


def await_reply(address: Address, path: str, backend: str = "blue", **headers: str) -> None:
    wait_until(f"{path} reaches {backend}", lambda: get(address, path, **headers) == (200, backend), 180)


def eventually(report: Report, name: str, read: Callable[[], Any], wanted: object) -> None:
    """Checks that `read` returns `wanted` before the deadline."""
    try:
        wait_until(name, lambda: read() == wanted)
    except TimeoutError:
        report.equal(name, read(), wanted)
    else:
        report.check(name, True)


def traffic(address: Address, path: str) -> AbstractContextManager[Counter[int]]:
    """Sends requests back to back, and counts their statuses."""
    return repeated(lambda: [get(address, path)[0]])


@contextmanager
def repeated(probe: Callable[[], Iterable[int]]) -> Iterator[Counter[int]]:
    """Calls `probe` back to back, and counts the statuses that it returns."""
    statuses: Counter[int] = Counter()
    done = threading.Event()

    def send() -> None:
        while not done.is_set():
            statuses.update(probe())

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield statuses
    finally:
        done.set()
        sender.join()
