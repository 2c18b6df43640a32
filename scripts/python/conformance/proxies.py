"""Traefik, Caddy, HAProxy, nginx and an application run the examples of docs/keep-your-proxy.md against three nodes."""

import hashlib
import itertools
import os
import re
import signal
import socket
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from processes import LOOPBACK, Address, Process, http_status, root, wait_until
from proxy_examples import CDN, HOP, NODES, TOKENS, Deployment, await_serving, examples, failing_closed

from .report import Report

LIMIT = 5
LIMITED = [200] * LIMIT + [429] * LIMIT
BURST = 30
LARGE = 3_000_000
# Each client has its own source address, and so its own limit.
CLIENTS = (f"127.0.1.{number}" for number in itertools.count(1))
RATE_LIMIT_HEADERS = ("RateLimit-Limit", "RateLimit-Remaining", "RateLimit-Reset")
VISITORS = (f"198.51.100.{number}" for number in itertools.count(1))
CONSUMER_HEADERS = (
    "x-consumer-username",
    "x-consumer-id",
    "x-consumer-custom-id",
    "x-consumer-groups",
    "x-credential-identifier",
    "x-anonymous-consumer",
)
CLIENT_HEADERS = (
    "x-real-ip",
    "forwarded",
    *(f"x-forwarded-{name}" for name in ("client-cert", "prefix", "path", "scheme", "ssl")),
)
FORGED_CONSUMER = {f"x{a}CONSUMER{b}username": "admin" for a, b in itertools.product("-_.", repeat=2)}
# The settings of a real site, each of which is inserted after its key in an example.
SURROUNDINGS = {
    "weir.yaml": {
        "# weir.yaml\n": "consumers: [{name: guest}, {name: ann, id: a1, custom_id: c1, groups: [paid, staff], "
        f"keys: 'sha256:{hashlib.sha256(b'key').hexdigest()}'}}]\n",
        "trusted_proxies: [": f"{CDN}, ",
        "routes:\n": "  - {name: api, path_prefix: /api, upstream: app, auth: on}\n"
        "  - {name: guests, path_prefix: /guests, upstream: app, auth: {anonymous: guest}}\n"
        "  - {name: old, path_prefix: /old, redirect: {host: new.test, port: 81, status: 308}}\n"
        "  - {name: gone, path: /gone, query: {v: old}, respond: {status: 410}}\n"
        "  - {name: insecure, path: /secure, scheme: http, respond: {status: 410}}\n"
        "  - {name: open, hosts: [open.test], upstream: app}\n"
        "  - {name: export, path: /export, upstream: app}\n",
        "rules:\n": "  - {name: export, route: export, rate: 60/hour, burst: 1, queue: {wait: 5m}}\n",
    },
    "nginx.conf": {
        "http {": "proxy_cache_path /var/cache/pages keys_zone=pages:1m; proxy_cache pages; proxy_cache_valid any 1m;"
        "proxy_ignore_headers Cache-Control; proxy_intercept_errors on; proxy_next_upstream error http_429 http_503;",
        "auth_request /_weir;": "deny 127.0.2.1; client_max_body_size 8m; proxy_set_header Host $host;"
        "location /spa { try_files /absent /index; } location /index { proxy_pass http://10.0.0.20:9000; }",
    },
    "haproxy.cfg": {
        "weir.lua\n": "cache pages\n total-max-size 1\n",
        "default_backend app\n": " http-request cache-use pages\n http-response cache-store pages\n",
    },
}


class App(ThreadingHTTPServer):
    """Records the body of each request. Requests for `/hold` wait until `released` is set."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__((LOOPBACK, 0), Handler)
        self.arrived: list[str] = []
        # The headers of the latest request, under the names that WSGI and PHP do not tell apart.
        self.headers: dict[str, list[str]] = {}
        self.released = threading.Event()

    def handle_error(self, request: Any, client_address: Any) -> None:
        # HAProxy closes idle connections with a reset.
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: App

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.arrived.append(body.decode())
        seen: dict[str, list[str]] = {}
        for name, value in self.headers.items():
            seen.setdefault(re.sub("[_.]", "-", name.lower()), []).append(value)
        self.server.headers = seen
        if self.path == "/hold":
            self.server.released.wait()
        if self.path == "/crash":
            self.close_connection = True
            return
        self.send_response({"/forbidden": 403, "/moved": 302}.get(self.path, 200))
        self.send_header("Cache-Control", "max-age=60")
        self.send_header("X-Customer-Plan", "paid")
        self.send_header("X-Arrival", str(len(self.server.arrived)))
        self.send_header("X-Seen-Consumer", ",".join(seen.get("x-consumer-username", [])))
        # Even without Weir, Traefik and Caddy sometimes truncate a response body that closely follows a request body.
        length = LARGE if self.path == "/download" else 0
        self.send_header("Content-Length", str(length))
        self.end_headers()
        self.wfile.write(b"x" * length)

    do_POST = do_GET

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def deployment() -> Iterator[tuple[App, Deployment]]:
    with App() as app, Deployment((LOOPBACK, app.server_port)) as deployed:
        threading.Thread(target=app.serve_forever, daemon=True).start()
        deployed.callback(app.shutdown)
        try:
            yield app, deployed
        finally:
            app.released.set()


def post(address: Address, client: str, path: str = "/login", headers: dict[str, str] | None = None) -> HTTPResponse:
    """Sends the client's address as the body, so that the application can count by it."""
    return send(address, client, path, headers or {}, client)


def send(address: Address, client: str, path: str, headers: dict[str, str], body: str | None = None) -> HTTPResponse:
    connection = HTTPConnection(*address, timeout=40, source_address=(client, 0))
    try:
        connection.request("POST" if body else "GET", path, body, headers)
        response = connection.getresponse()
        response.read()
        return response
    finally:
        connection.close()


def at_once[T](count: int, call: Callable[[int], T]) -> list[T]:
    barrier = threading.Barrier(count)

    def one(index: int) -> T:
        barrier.wait()
        return call(index)

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(one, range(count)))


@dataclass
class Front:
    """One example, run by one proxy or by one per node."""

    name: str
    addresses: list[Address]
    fails_open: bool

    def burst(self, client: str) -> list[HTTPResponse]:
        """Each request claims to be another one, of another client."""

        def one(index: int) -> HTTPResponse:
            forged = {"X-Forwarded-For": f"192.0.2.{index}", "X-Forwarded-Method": "GET", "X-Forwarded-Uri": "/"}
            return post(self.addresses[index % len(self.addresses)], client, f"/login?n={index}", forged)

        return at_once(BURST, one)


def surrounded(name: str, text: str) -> str:
    for anchor, addition in SURROUNDINGS.get(name, {}).items():
        assert anchor in text, f"{name} lacks {anchor}"
        text = text.replace(anchor, anchor + addition, 1)
    return text


def run(report: Report, *, quick: bool) -> None:
    page = {name: surrounded(name, text) for name, text in examples().items()}
    others = {"weir.yaml", "weir.lua", "limits.py"}
    with deployment() as (app, deployed):
        # No test outlasts this window.
        nodes = deployed.weir(page["weir.yaml"].replace("/minute", "/year"))
        fronts, started = [], []
        for name, text in page.items():
            if name == "traefik-auth.yaml":
                replicas = [deployed.proxy(name, text.replace("10.0.0.11", node)) for node in NODES]
                fronts.append(Front(name, [address for _, address in replicas], fails_open=False))
                started += replicas
            elif name not in others:
                for mode, variant in (("open", text), ("closed", failing_closed(text))):
                    started.append(deployed.proxy(name, variant))
                    fronts.append(Front(f"{name}, {mode}", [started[-1][1]], fails_open=mode == "open"))
        for proxy, address in started:
            await_serving(proxy, address)
        report.equal("each proxy has its examples", len(fronts), 9)

        for front in fronts:
            limits(report, front, app)
            behind_cdn(report, front)
            passes_on_the_scheme(report, front, app)
            with_cache(report, front)
            describes_the_client(report, front, app, (NODES[0], deployed.ports[HOP]))
            uploads_and_redirects(report, front, app)
            # A hop has no timeout that a queue could exceed.
            if not front.name.startswith("traefik-hop"):
                long_queue(report, front)
                unusual_requests(report, front)
        nginx = next(front for front in fronts if front.name.startswith("nginx"))
        report.equal("nginx: its own 403 stays 403", post(nginx.addresses[0], "127.0.2.1").status, 403)
        is_allowed = application(deployed, page["limits.py"])
        allowed = at_once(BURST, lambda _: is_allowed("export", "ann", f"{LIMIT}/year"))
        report.equal("limits.py: a burst gets the limit", sum(allowed), LIMIT)

        hung_node(report, fronts, nodes[-1], quick=quick)
        nodes.pop().stop()
        for front in fronts:
            survives_one_node(report, front)
        allowed = [is_allowed("export", "ann", f"{LIMIT}/year") for _ in range(10)]
        report.equal("limits.py: the limit holds without one node", sum(allowed), 0)

        for node in nodes:
            node.stop()
        for front in fronts:
            fails(report, front, app)
        is_allowed_closed = application(deployed, failing_closed(page["limits.py"]))
        results = [check("export", "bob", "1/year") for check in (is_allowed, is_allowed_closed)]
        report.equal("limits.py: fails open, or closed", results, [True, False])
    client_ip_header(report, page)
    copied_headers(report, page)
    fair_shares(report)


def limits(report: Report, front: Front, app: App) -> None:
    client, address = next(CLIENTS), front.addresses[0]
    responses = front.burst(client)
    found = (Counter(response.status for response in responses), app.arrived.count(client))
    report.equal(f"{front.name}: a burst gets the limit", found, ({200: LIMIT, 429: BURST - LIMIT}, LIMIT))
    denied = [response.headers for response in responses if response.status == 429]
    values = {(one["RateLimit-Limit"], one["RateLimit-Remaining"], int(one["Retry-After"] or 0) > 0) for one in denied}
    report.equal(f"{front.name}: a denial has its headers", values, {(str(LIMIT), "0", True)})
    admitted = post(address, next(CLIENTS)).headers
    names = [name for name in (*RATE_LIMIT_HEADERS, "Retry-After") if name in admitted]
    expected = [] if front.name == "traefik-auth.yaml" else list(RATE_LIMIT_HEADERS)
    report.equal(f"{front.name}: headers of an admitted request", names, expected)
    statuses = [post(address, client, path).status for path in ("/other", "/forbidden", "/a/../%6cogin")]
    report.equal(f"{front.name}: routes apply, and the application's 403 stays 403", statuses, [200, 403, 429])
    report.equal(f"{front.name}: Weir's 400 stays 400", post(address, client, "/a/..%2Flogin").status, 400)
    report.equal(f"{front.name}: another spelling has the limit", post(address, client, "/Login/").status, 429)
    grpc = post(address, client, headers={"Content-Type": "application/grpc"})
    report.check(f"{front.name}: a gRPC call is denied", grpc.status == 429 or "grpc-status" in grpc.headers)
    # These sizes surround the buffers of nginx and HAProxy, and Weir's limit.
    sizes = [*range(7_900, 8_300, 100), *range(14_800, 16_400, 100), 70_000]
    for size in sizes:
        with suppress(ConnectionError):
            post(address, client, headers={"Authorization": "x" * size})
    for count in range(84, 104):
        with suppress(ConnectionError):
            post(address, client, headers={f"X-{index}": "x" for index in range(count)})
    report.equal(f"{front.name}: large or many headers do not fail open", app.arrived.count(client), LIMIT + 2)
    client = next(CLIENTS)
    found_once = (post(address, client, "/crash").status, app.arrived.count(client))
    report.equal(f"{front.name}: a failure of the application is not repeated", found_once, (502, 1))


def logins(address: Address, client: str, headers: dict[str, str] | None = None) -> list[int]:
    return [post(address, client, headers=headers).status for _ in range(2 * LIMIT)]


def behind_cdn(report: Report, front: Front) -> None:
    """The CDN appends its visitor's address, and passes on the headers that the visitor has forged."""
    forged = {"X-Forwarded-Method": "GET", "X-Forwarded-Uri": "/", "X-Forwarded-Host": "open.test"}
    visitors = [forged | {"X-Forwarded-For": f"192.0.2.1, {next(VISITORS)}"} for _ in range(2)]
    found = [logins(front.addresses[0], CDN, headers) for headers in visitors]
    report.equal(f"{front.name}: each visitor of a CDN gets the limit", found, [LIMITED] * 2)


def passes_on_the_scheme(report: Report, front: Front, app: App) -> None:
    """Weir answers 410 for `/secure` over plain HTTP. Only Traefik does not trust the range of the examples."""
    balancer = CDN if front.name.startswith("traefik") else LOOPBACK
    for label, source, claim, expected in (
        ("a balancer that terminates TLS", balancer, {"X-Forwarded-Proto": "https"}, (200, ["https"])),
        ("a balancer that names no scheme", balancer, {}, (410, ["http"])),
        ("a client that claims https", next(CLIENTS), {"X-Forwarded-Proto": "https"}, (410, ["http"])),
    ):
        headers = claim | {"X-Forwarded-For": next(VISITORS)}
        status, _ = (post(front.addresses[0], source, path, headers).status for path in ("/secure", "/public"))
        report.equal(f"{front.name}: the scheme of {label}", (status, app.headers["x-forwarded-proto"]), expected)


def with_cache(report: Report, front: Front) -> None:
    get = partial(send, front.addresses[0], next(CLIENTS))
    forged = FORGED_CONSUMER | {"Connection": "keep-alive, x-Consumer-username"}
    first, second = (get("/api", forged | {"X-Api-Key": "key"}).headers for _ in range(2))
    found = (first["X-Arrival"] == second["X-Arrival"], get("/api", {}).status)
    has_cache = front.name.startswith(("nginx", "haproxy"))
    report.equal(f"{front.name}: a cacheable page still needs a key", found, (has_cache, 401))
    consumers = [headers["X-Seen-Consumer"] or "" for headers in (first, get("/public", FORGED_CONSUMER).headers)]
    report.equal(f"{front.name}: only Weir names the consumer", consumers, ["ann", ""])


def forgeries(name: str) -> dict[str, str]:
    """Every spelling of the header `name`."""
    spellings = itertools.product(*("-_." if letter == "-" else letter for letter in name))
    return {"".join(letters): "203.0.113.66" for letters in spellings}


def describes_the_client(report: Report, front: Front, app: App, weir: Address) -> None:
    """The same requests go through the proxy, and directly through Weir."""
    compared = (*CONSUMER_HEADERS, *CLIENT_HEADERS, "x-forwarded-host", "x-forwarded-proto")

    def seen(address: Address, source: str, path: str, headers: dict[str, str]) -> dict[str, object]:
        # The query keeps the response out of the caches.
        response = send(address, source, f"{path}?{len(app.arrived)}", {"Host": "shop.test:81", **headers})
        return {name: app.headers.get(name) for name in compared} | {
            "status": response.status,
            "first hop": app.headers.get("x-forwarded-for", [""])[0].split(",")[0],
            "lines": [len(app.headers.get(name, [])) for name in ("x-forwarded-for", "x-request-id")],
        }

    requests = [(CDN, "/public", {"X-Forwarded-For": next(VISITORS)})]
    for path, headers in (("/api", {"X-Api-Key": "key"}), ("/guests", {}), ("/public", {})):
        client = next(CLIENTS)  # One client for all paths would exceed the example's limit.
        requests += [(client, path, headers | forgeries(name)) for name in (*compared, "x-forwarded-for")]
        requests.append((client, path, headers | {"Connection": ", ".join((*CONSUMER_HEADERS, "x-real-ip"))}))
    differences = []
    for request in requests:
        found, expected = seen(front.addresses[0], *request), seen(weir, *request)
        assert expected["status"] == 200, request
        differences += [(request[1], name, found[name], it) for name, it in expected.items() if found[name] != it]
    report.equal(f"{front.name}: the application learns what it learns behind Weir", differences, [])


def copied_headers(report: Report, page: dict[str, str]) -> None:
    """A header of an authentication service takes the place of `X-Credential-Identifier`, as the page advises."""
    route = "  - {name: own, path: /own, upstream: app, external_auth: {upstream: app, copy_headers: x-customer-plan}}"
    with deployment() as (app, deployed):
        deployed.weir(page["weir.yaml"].replace("routes:\n", f"routes:\n{route}\n"))
        edited = {name: text.replace("Credential-Identifier", "Customer-Plan") for name, text in page.items()}
        edited = {name: re.sub("credential(.)identifier", r"customer\1plan", text) for name, text in edited.items()}
        for name in ("traefik-hop.yaml", "traefik-auth.yaml", "Caddyfile", "haproxy.cfg", "nginx.conf"):
            proxy, address = deployed.proxy(name, edited[name], edited["weir.lua"])
            await_serving(proxy, address)
            status = post(address, next(CLIENTS), "/own", forgeries("x-customer-plan")).status
            found = (status, app.headers.get("x-customer-plan"))
            report.equal(f"{name}: only the authentication service sets its header", found, (200, ["paid"]))


def uploads_and_redirects(report: Report, front: Front, app: App) -> None:
    address = front.addresses[0]
    client = next(CLIENTS)
    upload = send(address, client, "/upload", {}, "x" * LARGE)
    report.equal(f"{front.name}: a large upload arrives", (upload.status, len(app.arrived.pop())), (200, LARGE))
    # `send` raises an exception if the body is shorter than its header states.
    download = send(address, client, "/download", {}).headers
    report.equal(f"{front.name}: a large download arrives", download["Content-Length"], str(LARGE))
    report.equal(f"{front.name}: the application redirects", post(address, client, "/moved").status, 302)
    if front.name.startswith("nginx"):
        remaining = post(address, next(CLIENTS), "/spa").headers["RateLimit-Remaining"]
        report.equal(f"{front.name}: an internal redirect counts once", remaining, "99")
    client = next(CLIENTS)
    redirect = post(address, client, "/old?a=1")
    found = (redirect.status, redirect.headers["Location"])
    report.equal(f"{front.name}: Weir redirects", found, (308, "http://new.test:81/old?a=1"))
    # Percent-encoding triples these lengths.
    for length in (2_000, *range(4_900, 5_500, 50), 8_000):
        with suppress(ConnectionError):
            post(address, client, "/old?" + "<" * length)
    report.equal(f"{front.name}: a long redirect does not fail open", app.arrived.count(client), 0)


def unusual_requests(report: Report, front: Front) -> None:
    client = next(CLIENTS)
    # HAProxy rejects a raw non-ASCII target by itself.
    is_haproxy = front.name.startswith("haproxy")
    websocket = "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "
    for head, status in (
        ("GET /?q=é HTTP/1.1\r\nHost: a", 400 if is_haproxy else 200),
        ("GET /api?q=é HTTP/1.1\r\nHost: a", 400 if is_haproxy else 401),
        (f"GET /api HTTP/1.1\r\nHost: a\r\n{websocket}{'A' * 22}==", 401),
        ("GET /empty HTTP/1.1\r\nHost: a\r\nX-Empty:\r\nTE: trailers", 200),
        # The query reaches both Weir and the application.
        ("GET /gone?v=old HTTP/1.1\r\nHost: a", 410),
        ("GET /forbidden?v=old HTTP/1.1\r\nHost: a", 200),
        ("GET / HTTP/1.0\r\nHost: a", 200),
        ("GET / HTTP/1.0", 400),
    ):
        with socket.create_connection(front.addresses[0], 40, (client, 0)) as stream, HTTPResponse(stream) as response:
            stream.sendall(f"{head}\r\n\r\n".encode())
            response.begin()
            report.equal(f"{front.name}: {head!r}", response.status, status)


def client_ip_header(report: Report, page: dict[str, str]) -> None:
    """Each proxy passes on a header that its example does not name."""
    header = "cloudfront-viewer-address"
    config = page["weir.yaml"].replace("\nproxy:", f"\nproxy:\n  client_ip_header: {header}")
    with deployment() as (_, deployed):
        deployed.weir(config.replace("/minute", "/year"))
        for name in ("traefik-auth.yaml", "Caddyfile", "haproxy.cfg", "nginx.conf"):
            proxy, address = deployed.proxy(name, page[name])
            await_serving(proxy, address, status=400)
            found = [logins(address, CDN, {header: f"{next(VISITORS)}:443"}) for _ in range(2)]
            report.equal(f"{name}: each visitor in {header} gets the limit", found, [LIMITED] * 2)


def long_queue(report: Report, front: Front) -> None:
    address = front.addresses[0]
    client = next(CLIENTS)
    statuses = Counter(at_once(4, lambda _: post(address, client, "/export").status))
    found = (statuses, logins(address, next(CLIENTS)))
    report.equal(f"{front.name}: a long queue lifts no limit", found, ({200: 1, 503: 3}, LIMITED))


def hung_node(report: Report, fronts: list[Front], node: Process, *, quick: bool) -> None:
    """The node accepts connections, but never responds.

    Its leases can cause early denials (docs/reliability.md), so the clients are at one limit and far from the other.
    """
    clients = [next(CLIENTS) for _ in fronts]
    for front, client in zip(fronts, clients, strict=True):
        logins(front.addresses[0], client)

    def statuses(index: int) -> list[int]:
        address = fronts[index].addresses[0]
        if fronts[index].name.startswith("traefik-hop"):
            wait_until("Traefik avoids the hung node", lambda: all(http_status(address, "/") for _ in range(BURST)))
        return [post(address, clients[index], path).status for path in ("/login", "/other") * LIMIT]

    os.kill(node.pid, signal.SIGSTOP)
    try:
        for front, found in zip(fronts, at_once(len(fronts), statuses), strict=True):
            report.equal(f"{front.name}: the limit holds with a hung node", found, [429, 200] * LIMIT)
            if front.name == "traefik-auth.yaml" and not quick:
                report.equal(f"{front.name}: its own node hangs", post(front.addresses[-1], LOOPBACK).status, 500)
    finally:
        os.kill(node.pid, signal.SIGCONT)


def survives_one_node(report: Report, front: Front) -> None:
    address = front.addresses[0]
    if front.name.startswith("traefik-hop"):
        # Until its next health check, Traefik returns 502.
        client = next(CLIENTS)
        wait_until("Traefik avoids it", lambda: all(post(address, client).status != 502 for _ in range(BURST)))
    report.equal(f"{front.name}: the limit holds without one node", logins(address, next(CLIENTS)), LIMITED)


def fails(report: Report, front: Front, app: App) -> None:
    address = front.addresses[0]
    if front.name.startswith("traefik-hop"):
        wait_until("Traefik avoids all nodes", lambda: post(address, LOOPBACK).status != 502)
    client = next(CLIENTS)
    classes = {response.status // 100 for response in at_once(2 * LIMIT, lambda _: post(address, client))}
    expected = ({2}, 2 * LIMIT) if front.fails_open else ({5}, 0)
    report.equal(f"{front.name}: without any node", (classes, app.arrived.count(client)), expected)
    consumer = post(address, client, headers=FORGED_CONSUMER).headers.get("X-Seen-Consumer", "")
    report.equal(f"{front.name}: without any node, there is no consumer", consumer, "")
    for name in (*CONSUMER_HEADERS, "x-real-ip") if front.fails_open else ():
        post(address, client, headers=forgeries(name))
        forged = set(app.headers.get(name, [])) - {client}
        report.equal(f"{front.name}: without any node, a client cannot set {name}", forged, set())


def application(deployed: Deployment, code: str) -> Callable[[str, str, str], bool]:
    # The nodes are local, whatever proxy the environment names.
    os.environ.update(TOKENS, no_proxy=",".join([LOOPBACK, *NODES]))
    module: dict[str, Any] = {}
    exec(deployed.localize(code), module)
    is_allowed: Callable[[str, str, str], bool] = module["is_allowed"]
    return is_allowed


def fair_shares(report: Report) -> None:
    recipe = (root() / "docs/recipes.md").read_text().partition("## Fair shares between teams")[2]
    config = recipe.split("```")[1].removeprefix("yaml\n")
    config += "routes: [{name: search, upstream: app}]\nupstreams: [{name: app, targets: ['http://10.0.0.20:9000']}]\n"
    with ThreadPoolExecutor(BURST) as pool, deployment() as (app, deployed):
        deployed.weir(config)
        nodes = [(node, deployed.ports[HOP]) for node in NODES]
        busy, light = next(CLIENTS), next(CLIENTS)
        hold = partial(post, client=busy, path="/hold", headers={"X-Team": "busy"})
        held = [pool.submit(hold, nodes[index % len(nodes)]) for index in range(18)]
        wait_until("the busy team has its slots", lambda: app.arrived.count(busy) >= 5)
        statuses = [post(node, light, "/", {"X-Team": "light"}).status for node in nodes]
        found = (statuses, app.arrived.count(busy))
        report.equal("fair shares: a light team passes while a busy one waits", found, ([200] * len(nodes), 5))
        app.released.set()
        report.equal("fair shares: the busy team is served", {one.result().status for one in held}, {200})
