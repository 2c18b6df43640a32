"""Plants a marker in every kind of credential, and searches everything that three nodes show, save or send."""

import base64
import csv
import hashlib
import hmac
import http.client
import json
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import product
from pathlib import Path
from typing import Any
from urllib.parse import quote

from processes import LOOPBACK, Address, await_new_day, log_file, url, wait_until, weir_binary

from .cluster import NODES, text
from .gossip_tap import TappedCluster

MARKER = "m4rk3r"
SIGNING_SECRET = "s" * 32
LIMIT = 2
# The ways to authenticate, each with the places from which it reads. The last two leave Weir only the names.
AUTHENTICATIONS = {
    "key": ("header:x-id", "query:id", "header:authorization"),
    "jwt": ("header:authorization", "header:x-proof", "query:proof", "cookie:proof"),
    "basic": ("header:authorization",),
    "htpasswd": ("header:authorization",),
    "cached": ("header:x-license", "header:authorization", "cookie:login"),
    "external": ("header:x-api-key", "cookie:login"),
    "upstream": ("header:x-api-key", "query:token", "cookie:login", "body:password", "capture:code"),
}


@dataclass
class Case:
    """A route and a request. The rule `NAME` counts by the credential, and `NAME-bill` by the customer."""

    name: str
    route: dict[str, Any]
    by: str = ""
    value: str = ""
    # The texts that reveal the credential.
    secrets: list[str] = field(default_factory=list)
    consumer: dict[str, Any] | None = None
    customer_by: str = "consumer"
    path: str = ""
    headers: dict[str, str] = field(default_factory=dict)
    body: str | None = None

    @property
    def customer(self) -> str:
        return f"customer-{self.name}"


def sha256(key: str) -> str:
    return "sha256:" + hashlib.sha256(key.encode()).hexdigest()


def token(issuer: str, subject: str, secret: str) -> str:
    def encode(data: bytes) -> str:
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()

    claims = {"jti": secret, "iss": issuer, "sub": subject, "exp": 1 << 32}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return f"{signed}.{encode(hmac.digest(SIGNING_SECRET.encode(), signed.encode(), 'sha256'))}"


def authenticate(case: Case, kind: str, source: str) -> None:
    """Sets the authentication of the route, and the value that it accepts."""
    secret = case.value = f"{MARKER}-{case.name}"
    is_bearer = source == "header:authorization"
    if kind == "key":
        case.route["auth"] = {"from": "bearer" if is_bearer else source}
        case.consumer = {"keys": sha256(secret)}
    elif kind == "jwt":
        case.route["auth"] = {"from": "jwt" if is_bearer else f"jwt:{source}"}
        case.route["request_headers"] = {"set": {"x-auth-subject": "$(claims.sub)"}}
        case.consumer = {"tokens": [{"issuer": case.name, "secret": SIGNING_SECRET}]}
        case.value, case.customer_by = token(case.name, case.customer, secret), "header:x-auth-subject"
    elif kind in ("basic", "htpasswd"):
        case.value = base64.b64encode(f"{case.name}:{secret}".encode()).decode()
        if kind == "basic":
            case.route["auth"] = {"from": "basic"}
            case.consumer = {"basic": {case.name: sha256(f"{case.name}:{secret}")}}
        else:
            digest = base64.b64encode(hashlib.sha1(secret.encode()).digest()).decode()
            case.route["basic_auth"] = {"users": f"{case.name}:{{SHA}}{digest}"}
            case.customer_by = "header:x-tenant"
    elif kind == "upstream":
        case.customer_by = "header:x-tenant"
    else:
        service = {"upstream": "app", "path": f"/verify/{case.customer}", "copy_headers": ["x-auth-user"]}
        header = "cookie" if source.startswith("cookie:") else source.removeprefix("header:")
        case.route["external_auth"] = service | ({"cache": {"headers": header}} if kind == "cached" else {})
        case.customer_by = "header:x-auth-user"
    # A name is truncated, so the start of a long value must not appear either.
    case.secrets = [secret, case.value[:60]]
    if is_bearer:
        case.value = f"{'Basic' if kind in ('basic', 'htpasswd') else 'Bearer'} {case.value}"


def cases() -> Iterator[Case]:
    sources = [(kind, source) for kind, sources in AUTHENTICATIONS.items() for source in sources]
    for number, ((kind, source), other_part) in enumerate(product(sources, ("", "+method"))):
        name = f"{kind}-{number:02}"
        case = Case(name, {"name": name, "path_prefix": f"/{name}", "upstream": "app"}, by=source + other_part)
        authenticate(case, kind, source)
        case.path, case.headers = f"/{name}", {"x-tenant": case.customer}
        match source.split(":"):
            case "header", header:
                case.headers[header] = case.value
            case "cookie", cookie:
                case.headers["cookie"] = f"{cookie}={case.value}"
            case "query", parameter:
                case.path += f"?{parameter}={case.value}"
            case "body", member:
                case.route["read_body"] = "1KiB"
                case.headers["content-type"], case.body = "application/json", json.dumps({member: case.value})
            case "capture", group:
                case.route["path_regex"] = f"{case.route.pop('path_prefix')}/in-path/(?<{group}>[^/]+)"
                case.path += f"/in-path/{case.value}"
        yield case


class Handler(BaseHTTPRequestHandler):
    """The upstream, and an authentication service that returns the customer in its path."""

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response_only(200)
        self.send_header("x-auth-user", self.path.removeprefix("/verify/") if "/verify/" in self.path else "")
        self.send_header("content-length", "0")
        self.end_headers()


def configuration(all_cases: list[Case], upstream: Address) -> dict[str, Any]:
    limits = {"windows": f"{LIMIT}/day", "ban": {"after": "2/day", "for": "1h"}, "report": True}
    rules: list[dict[str, Any]] = [{"name": "per-ip", "by": "ip", "windows": "100000/day"}]
    for case in all_cases:
        rules += [
            {"name": case.name, "route": case.name, "by": case.by, **limits},
            {
                "name": f"{case.name}-bill",
                "route": case.name,
                "by": case.customer_by,
                "windows": "9/day",
                "report": True,
            },
        ]
    descriptor = {"key": "api_key", "rate_limit": {"unit": "day", "requests_per_unit": LIMIT}}
    return {
        "upstreams": [{"name": "app", "targets": url(upstream)}],
        "consumers": [{"name": case.customer, **case.consumer} for case in all_cases if case.consumer],
        "routes": [case.route for case in all_cases],
        "rules": rules,
        "ratelimit": {"domains": [{"domain": "edge", "descriptors": [descriptor]}]},
        "access_log": {"format": "json"},
        "log": {"filter": "weir=debug"},
    }


def ask(address: Address, path: str, headers: dict[str, str] | None = None, body: str | None = None) -> tuple[int, str]:
    with closing(http.client.HTTPConnection(*address, timeout=60)) as connection:
        connection.request("GET", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()


def weir(nodes: TappedCluster, node: int, *arguments: str) -> str:
    argv = [str(weir_binary()), *arguments, "--admin", text(nodes.admin[node])]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode in (0, 3), (arguments, done.stderr)
    return done.stdout + done.stderr


def use_and_manage(nodes: TappedCluster, case: Case) -> None:
    """Exhausts the limit on the first node. Operators then find and change the client by its credential."""
    statuses = [ask(nodes.listen[0], case.path, case.headers, case.body)[0] for _ in range(LIMIT + 3)]
    assert statuses == [200] * LIMIT + [429] * 3, (case.name, statuses)
    for node in range(NODES):
        found = nodes.get(node, f"/v1/clients?name={quote(case.value)}")
        assert case.name in {limit["rule"] for limit in found["windows"]}, (case.name, node, found)
    if "+" not in case.by:
        weir(nodes, 1, "limits", "ban", case.name, case.value, "--for", "1h")
        weir(nodes, 0, "limits", "set", case.name, "1/day", "--client", case.value)


def outputs(nodes: TappedCluster, all_cases: list[Case]) -> Iterator[tuple[str, str]]:
    """Yields the answers of all nodes to operators who know only the counter keys."""
    keys = {row["key"] for row in nodes.get(0, "/v1/limits?limit=1000")["limits"] if row["name"] is None}
    assert len(keys) >= len(all_cases)
    paths = ["/metrics", "/v1/audit", "/v1/config", "/v1/denials", "/v1/overrides", "/v1/status", "/v1/bans?limit=1000"]
    paths += ["/v1/limits?limit=1000", *(f"/v1/clients?name=key:{key}" for key in keys)]
    paths += [f"/v1/{report}?rule={case.name}" for report, case in product(("usage", "peaks"), all_cases)]
    for node in range(NODES):
        for path in paths:
            status, answer = ask(nodes.admin[node], path)
            assert status == 200, (path, answer)
            yield f"{path} on node {node}", answer
        for command in ("top -n 1000", "bans -n 1000", "clients", "denials"):
            yield f"{command} on node {node}", weir(nodes, node, "limits", *command.split())


def run() -> bool:
    await_new_day()
    all_cases = list(cases())
    upstream = ThreadingHTTPServer((LOOPBACK, 0), Handler)
    threading.Thread(target=upstream.serve_forever, daemon=True).start()
    config = log_file("credentials.", ".yaml")
    config.write_text(json.dumps(configuration(all_cases, (LOOPBACK, upstream.server_port))))
    with upstream, tempfile.TemporaryDirectory() as directory:
        with TappedCluster(config, Path(directory)) as nodes:
            for case in all_cases:
                use_and_manage(nodes, case)
            check = f"/v1/check?domain=edge&entry=api_key:{MARKER}-descriptor"
            assert [ask(nodes.services[0], check)[0] for _ in range(LIMIT + 1)] == [200] * LIMIT + [429]
            places = dict(outputs(nodes, all_cases))
            for number, case in enumerate(all_cases):

                def is_billed(case: Case = case, node: int = number % NODES) -> bool:
                    rows = csv.reader(weir(nodes, node, "usage", "--rule", f"{case.name}-bill").splitlines())
                    return any(row[1:2] == [case.customer] and row[6] == str(LIMIT) for row in rows)

                wait_until(f"the export names {case.customer}", is_billed)
        upstream.shutdown()
        places["gossip"] = nodes.plaintext().decode("latin-1")
        places["snapshots"] = "".join(file.read_text("latin-1") for file in Path(directory).iterdir())
    # The access log has each request's path.
    logs = "".join(process.log.read_text() for process in nodes.processes)
    places["logs"] = logs.replace(f"/in-path/{MARKER}", "")
    for place in ("gossip", "snapshots"):
        assert all(case.customer in places[place] for case in all_cases), f"the search cannot read the {place}"
    assert '"counted":"key:' in logs and "client ban changed" in logs
    secrets = {MARKER, *(secret for case in all_cases for secret in case.secrets)}
    leaks = [(place, secret) for place, content in places.items() for secret in secrets if secret in content]
    print(f"{len(all_cases)} credentials, {len(places)} places, {len(leaks)} leaks", *leaks[:20], sep="\n  ")
    return not leaks
