"""A page in Chromium calls the manual's examples for API keys, JWTs and CORS, and must read every response."""

import base64
import hmac
import json
import queue
import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote

from certificates import Certificate
from conformance.report import Report
from processes import LOOPBACK, Process, free_address, http_status, log_file, root, url, wait_until, weir_binary

from .browser import chromium

# A path, the options of `fetch`, and the status with the headers that the script must see.
Call = tuple[str, dict[str, object], str]

ADMITTED, DENIED = "200 ratelimit-remaining", "429 ratelimit-remaining retry-after"
APP = "upstreams: [{name: app, targets: 'http://127.0.0.1:9000'}]\nrules: [{name: all, windows: 1/year}]\n"
ROUTES = "routes:\n  - {name: api, upstream: app}\n"
PAGE_ROUTE = "  - {name: page, path: /page, upstream: app, auth: off}\n"
POST_ROUTE = """routes:
  - name: orders
    methods: [POST]
    upstream: app
    cors: {origins: https://www.example.com, credentials: true, headers: '*', exposed_headers: '*'}
"""
results: queue.Queue[list[str]] = queue.Queue()


class Application(BaseHTTPRequestHandler):
    """Serves the page at every path, and receives its results."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("X-App", "1")
        self.end_headers()
        self.wfile.write((Path(__file__).parent / "apps" / "calls.html").read_bytes())

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/page":
            results.put(json.loads(body))
        self.do_GET()

    def log_message(self, format: str, *args: object) -> None:
        pass


def bearer(secret: str) -> dict[str, object]:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    claims = {"iss": "https://shop.example.com/", "sub": "ann", "exp": int(time.time()) + 3600}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    signature = encode(hmac.digest(secret.encode(), signed.encode(), "sha256"))
    return {"headers": {"Authorization": f"Bearer {signed}.{signature}"}}


def key(text: str) -> dict[str, object]:
    return {"headers": {"X-Api-Key": text}}


def check(report: Report, app: str, name: str, config: str, calls: list[Call]) -> None:
    """The page comes from the application's origin if the example has `cors`, and otherwise through the gateway."""
    listen, admin, is_cross_origin = free_address(), free_address(), "cors:" in config
    config = config.replace("https://www.example.com", app).replace("http://127.0.0.1:9000", app)
    # No window may end during the calls.
    config = re.sub(r"\b(\d)/minute", r"\1/year", config)
    if not is_cross_origin:
        config = config.replace("\nroutes:\n", f"\nroutes:\n{PAGE_ROUTE}")
        config = config.replace("{name: all,", "{name: all, route: api,")
    file = log_file("browser.", ".yaml")
    file.write_text(config)
    argv = [str(weir_binary()), "run", f"--config={file}", "--drain-delay=0s", f"--gossip={LOOPBACK}:0"]
    with Process("weir", [*argv, "--listen={}:{}".format(*listen), "--admin={}:{}".format(*admin)]) as weir:
        weir.await_listening(admin)
        wait_until("weir is ready", lambda: http_status(admin, "/readyz") == 200)
        fetches = quote(json.dumps([(url(listen) + path, options) for path, options, _ in calls]))
        with chromium(f"{app if is_cross_origin else url(listen)}/page#{fetches}"):
            report.equal(name, results.get(timeout=90), [expected for *_, expected in calls])


def run(report: Report, certificate: Certificate) -> None:
    docs = root() / "docs"
    manual = (docs / "authentication.md").read_text()
    first = re.findall(r"```yaml\n(.*?)```", manual, re.DOTALL)[0]
    valid = key(re.findall(r"keygen api-key\n +(\w+)", manual)[0])
    cors = re.findall(r"^  cors: .*\n", (docs / "routing.md").read_text(), re.MULTILINE)[0]
    consumers, tokens, plugins = (
        (docs / "examples" / f"{name}.yaml").read_text() for name in ("consumers", "tokens", "plugins")
    )
    post: dict[str, object] = {"method": "POST", "body": "{}", "credentials": "include", **key("any")}
    token, served = bearer("a-long-random-secret"), f"{ADMITTED} x-app"
    rejected: list[Call] = [("/", {}, "401"), ("/", key("wrong"), "401")]
    cases: dict[str, tuple[str, list[Call]]] = {
        "API keys": (first + APP + ROUTES, [*rejected, ("/", valid, served), ("/", valid, DENIED)]),
        "API keys with CORS": (first + cors + APP + ROUTES, [*rejected, ("/", valid, ADMITTED), ("/", valid, DENIED)]),
        "API keys beside passwords": (
            consumers.replace("anonymous: guest", ""),
            [("/", key("wrong"), "401"), ("/", key("bob-free-key"), served)],
        ),
        "JWTs": (tokens, [*rejected, ("/", bearer("wrong"), "401"), *[("/", token, served)] * 3, ("/", token, DENIED)]),
        "CORS": (plugins, [*[("/api", post, ADMITTED)] * 3, ("/api", post, DENIED)]),
        "CORS with wildcards, on a route for POST": (APP + POST_ROUTE, [("/", post, served), ("/", post, DENIED)]),
    }
    with ThreadingHTTPServer((LOOPBACK, 0), Application) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for name, (config, calls) in cases.items():
            check(report, url((LOOPBACK, server.server_port)), name, config, calls)
        server.shutdown()
