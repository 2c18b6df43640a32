"""Sends ordinary traffic to two versions, and compares the results: `python -m upgrade.traffic REVISION OLD NEW`.

Both binaries run the example configurations of the released REVISION. Their wall clock is frozen, so that statuses,
rate limit headers and billed usage must be equal. Only the differences in `CORRECTIONS` are accepted.
"""

import http.client
import itertools
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from conformance.report import Report, summary
from processes import (
    LOOPBACK,
    Address,
    NodeProcess,
    address_flags,
    faked_clock,
    free_address,
    http_status,
    log_file,
    url,
    wait_until,
    weir_echo,
)

# The examples that need no files, other hosts or passing time.
EXAMPLES = """burst by-route consumers count-by denied exemptions hits login minimal one-of paths plans plugins routing
    shadow shared sliding token-bucket"""
# Appended to each path that an example names.
SUFFIXES = """/ /42 ?page=2&q=a%20b /report%202026.pdf /caf%C3%A9 /user@example.com /user%40example.com /a,b /c++
    /jobs:cancel /2026-06-15T12%3A00%3A00Z /group%2Fproject ;jsessionid=A1 /Items(1)/$count /~ann/.profile /100%25"""
# The requests whose result was wrong in the release: the example, a pattern for the request, and the reason.
CORRECTIONS: list[tuple[str, str, str]] = []

BILLING = """
rules:
  - name: plan
    by: header:x-customer
    windows: 4/month
    report: true
    hits: {by_route: {bulk: 2}, statuses: 2xx}
    overrides: [{name: paid, for: 'header:x-customer=globex', windows: 100/month}]
routes:
  - {name: api, path: /api, respond: {status: 200}}
  - {name: bulk, path: /bulk, respond: {status: 200}}
  - {name: missing, path: /missing, respond: {status: 404}}
"""

BROWSERS = """
consumers: [{name: ann, CREDENTIAL}]
rules: [{name: all, windows: 100/month}]
routes:
  - {name: api, path: /api, respond: {status: 200}, auth: on}
  - {name: post, path: /post, methods: [POST], respond: {status: 200}, cors: {origins: '*'}}
  - {name: id, path: /id, respond: {status: 200}, correlation_id: {echo: true}}
  - name: any
    path: /any
    respond: {status: 200}
    cors: {origins: 'http://a.test', credentials: true, headers: '*', exposed_headers: '*'}
"""
CREDENTIALS = {"keys": f"keys: 'sha256:{'1' * 64}'", "passwords": f"basic: {{ann: 'sha256:{'1' * 64}'}}"}

KONG = """
_format_version: '3.0'
services:
  - name: app
    url: UPSTREAM
    routes:
      - {name: https, paths: [/https], protocols: [https]}
      - {name: grpcs, paths: [/grpcs], protocols: [grpcs], strip_path: false}
      - {name: wss, paths: [/wss], protocols: [wss]}
      - name: redirect
        paths: [/redirect]
        plugins: [{name: acl, config: {allow: [staff]}}, {name: redirect, config: {location: 'https://a.test/'}}]
"""

DATES = {
    "IMF-fixdate": "Sun, 06 Nov 2033 08:49:37 GMT",
    "RFC 850": "Sunday, 06-Nov-33 08:49:37 GMT",
    "asctime": "Sun Nov  6 08:49:37 2033",
}
LIMIT_HEADERS = "(?i)ratelimit|retry-after"
BROWSER_HEADERS = f"{LIMIT_HEADERS}|www-authenticate|access-control|correlation"
RANDOM_ID = "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"

Results = dict[str, object]


@dataclass
class Node:
    """A running node of one version."""

    binary: Path
    listen: Address
    admin: Address

    def send(
        self, method: str, path: str, headers: dict[str, str], client: int = 0, shown: str = LIMIT_HEADERS
    ) -> object:
        """Returns the status and the headers that match `shown`. Each `client` has its own loopback address."""
        source = (f"127.0.{client // 250}.{1 + client % 250}", 0)
        with closing(http.client.HTTPConnection(*self.listen, timeout=30, source_address=source)) as connection:
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            response.read()
        limits = [field for field in response.getheaders() if re.search(shown, field[0])]
        return response.status, sorted((name, re.sub(RANDOM_ID, "UUID", value)) for name, value in limits)

    def command(self, *args: str) -> str:
        argv = [str(self.binary), *args, "--admin", "{}:{}".format(*self.admin)]
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


@contextmanager
def running(binary: Path, config: str, flag: str = "--config") -> Iterator[Node]:
    file = log_file("traffic.", ".yaml")
    file.write_text(config)
    node = Node(binary, free_address(), free_address())
    ports = address_flags(listen=node.listen, admin=node.admin, gossip=("127.0.0.1", 0))
    # An example's own snapshot would pass the counts of one version to the other.
    flags = [flag, str(file), *ports, f"--snapshot={file}.snapshot"]
    with NodeProcess("weir", *flags, binary=binary, env=faked_clock("2026-06-15 12:00:10")) as process:
        process.await_listening(node.admin)
        wait_until("the node is ready", lambda: http_status(node.admin, "/readyz") == 200)
        yield node


def browse(binary: Path, config: str) -> Results:
    """Requests each URL as a new client, then each path repeatedly with each API key of the example."""
    paths = sorted({"/app", *re.findall(r"\bpath(?:_prefix)?: (/[\w./-]*\w)", config)})
    keys = ["", *re.findall(r"sha256:\w+ # (\S+)", config)]
    results: Results = {}
    with running(binary, config) as node:
        urls = itertools.product(["GET", "HEAD", "POST"], paths, ["", *SUFFIXES.split()])
        for client, (method, path, suffix) in enumerate(urls, 1):
            results[f"{method} {path}{suffix}"] = node.send(method, path + suffix, {}, client)
        for key, path, method, attempt in itertools.product(keys, paths, ["GET", "POST"], range(12)):
            headers = {"x-api-key": key} if key else {}
            results[f"{method} {path} #{attempt} {key}"] = node.send(method, path, headers)
    return results


def bill(binary: Path) -> Results:
    """Uses up a plan, changes its limit in both directions, and exports the usage each time."""
    results: Results = {}
    with running(binary, BILLING) as node:
        for limit in ["4/month", "9/month", "6/month"]:
            node.command("limits", "set", "plan", limit)
            for customer, attempt, path in itertools.product(["acme", "globex"], "123", ["/missing", "/api", "/bulk"]):
                results[f"{limit} {customer} {path} #{attempt}"] = node.send("GET", path, {"x-customer": customer})
            results[f"{limit} export"] = sorted(node.command("usage", "--rule", "plan", "--format", "csv").split())
    return results


def call_from_scripts(binary: Path, name: str) -> Results:
    """Sends what a browser sends for a script. `name` selects the credential of the only consumer."""
    origin = {"origin": "http://a.test"}
    preflight = origin | {"access-control-request-method": "POST", "access-control-request-headers": "x-api-key"}
    requests = {"no key": ("GET", "/api", {}), "wrong key": ("GET", "/api", {"x-api-key": "wrong"})}
    if name == "keys":
        requests |= {
            "preflight for POST": ("OPTIONS", "/post", preflight),
            "preflight with wildcards": ("OPTIONS", "/any", preflight),
            "script": ("POST", "/post", origin),
            "script with wildcards": ("POST", "/any", origin),
            "no script": ("POST", "/post", {}),
            "empty correlation ID": ("GET", "/id", {"x-correlation-id": ""}),
        }
    with running(binary, BROWSERS.replace("CREDENTIAL", CREDENTIALS[name])) as node:
        return {case: node.send(*request, shown=BROWSER_HEADERS) for case, request in requests.items()}


def retry(binary: Path) -> Results:
    """Asks a server that returns 503 with a distant `Retry-After` once, and then 200."""
    pending: list[str] = []

    class Busy(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response_only(503 if pending else 200)
            self.send_header("Retry-After", pending.pop() if pending else "0")
            self.end_headers()

    results: Results = {}
    with HTTPServer((LOOPBACK, 0), Busy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        target = url((LOOPBACK, server.server_port))
        with running(binary, f"upstreams: [{{name: app, targets: '{target}', retries: {{on: [503]}}}}]") as node:
            for form, date in DATES.items():
                pending.append(date)
                results[form] = node.send("GET", "/", {})
        server.shutdown()
    return results


def serve_kong(binary: Path, upstream: Address) -> Results:
    with running(binary, KONG.replace("UPSTREAM", url(upstream)), "--kong") as node:
        return {path: node.send("GET", path, {}) for path in re.findall(r"paths: \[(.*?)\]", KONG)}


def compare(report: Report, name: str, old: Results, new: Results) -> None:
    corrected = [pattern for example, pattern, _ in CORRECTIONS if example == name]
    differences = [
        f"\n    {request}: {old[request]}, now {new[request]}"
        for request in old
        if old[request] != new[request] and not any(re.fullmatch(pattern, request) for pattern in corrected)
    ]
    report.check(f"{name}: {len(old)} results match the release", not differences, "".join(differences[:10]))
    for _, pattern, reason in (correction for correction in CORRECTIONS if correction[0] == name):
        changed = [request for request in old if re.fullmatch(pattern, request) and old[request] != new[request]]
        report.check(f"{name}: corrected: {reason}", bool(changed), ", ".join(changed))


def main() -> None:
    revision = sys.argv[1]
    old, new = (Path(binary).resolve() for binary in sys.argv[2:])
    report = Report("traffic")
    upstream, address = weir_echo()
    with upstream:
        for name in EXAMPLES.split():
            config = subprocess.check_output(["git", "show", f"{revision}:docs/examples/{name}.yaml"], text=True)
            config = re.sub(r"http://127\.0\.0\.1:\d+", url(address), config)
            compare(report, name, browse(old, config), browse(new, config))
        compare(report, "kong", serve_kong(old, address), serve_kong(new, address))
    for name in CREDENTIALS:
        compare(report, name, call_from_scripts(old, name), call_from_scripts(new, name))
    compare(report, "retries", retry(old), retry(new))
    compare(report, "billing", bill(old), bill(new))
    report.end()
    print(summary([report], "traffic"))
    sys.exit(1 if report.failed else 0)


if __name__ == "__main__":
    main()
