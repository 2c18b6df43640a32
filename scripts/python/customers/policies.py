"""Runs the published policies of docs/examples/policies on three nodes, and reloads an address file."""

import hashlib
import ipaddress
import itertools
import json
import subprocess
import time
from dataclasses import dataclass
from http.client import HTTPConnection
from typing import Any

from processes import log_file, root, url, wait_until, weir_binary, weir_echo

from .cluster import NODES, Cluster, cluster, text

# Each name is a consumer, its API key and its group.
CONSUMERS = ["first", "second", "sandbox", "plus", "guest"]


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict[str, str]
    body: Any

    def limit_headers(self) -> dict[str, str]:
        return {name.removeprefix("x-ratelimit-"): value for name, value in self.headers.items() if "ratelimit" in name}


class Client:
    """Sends requests to the nodes in turn."""

    def __init__(self, nodes: Cluster):
        self.nodes = nodes
        self._connections = itertools.cycle([HTTPConnection(*address, timeout=30) for address in nodes.listen])

    def send(self, path: str, key: str = "first", body: object = None, **headers: str) -> Response:
        headers = {"host": "api.test", "content-type": "application/json", **headers}
        if key:
            headers["x-api-key"] = key
        connection = next(self._connections)
        connection.request("POST" if body else "GET", path, json.dumps(body).encode() if body else None, headers)
        response = connection.getresponse()
        fields = {name.lower(): value for name, value in response.getheaders()}
        return Response(response.status, fields, json.load(response))

    def exhaust(self, path: str, limit: int, refill: int = 0, key: str = "first", body: object = None) -> Response:
        """Returns the first denial, after `limit` requests plus at most `refill` per second. `{}` numbers the paths."""
        start = time.monotonic()
        for admitted in range(20_000):
            response = self.send(path.format(admitted), key, body)
            if response.status != 200:
                assert limit <= admitted <= limit + refill * (time.monotonic() - start), (admitted, response)
                return response
        raise AssertionError("no request was denied")


def window_end(period: int, needed: int) -> int:
    """Waits until the current window has `needed` seconds left, and returns its end."""
    wait_until("a window starts", lambda: period - time.time() % period >= needed, seconds=needed + 30)
    return (int(time.time()) // period + 1) * period


def stripe(client: Client) -> None:
    for key, path, limit, reason in [
        ("first", "/v1/customers/{}", 25, "endpoint-rate"),
        ("first", "/v1/files", 20, "endpoint-rate"),
        ("sandbox", "/v1/resource{}", 25, "global-rate"),
        ("second", "/v1/resource{}", 100, "global-rate"),
    ]:
        denial = client.exhaust(path, limit, limit, key=key)
        assert (denial.status, denial.headers["stripe-rate-limited-reason"]) == (429, reason), denial
        assert denial.body["error"]["code"] == "rate_limit" and not denial.limit_headers(), denial


def github(client: Client) -> None:
    # Only this part needs the package.
    from github import Auth, Github, RateLimitExceededException

    reset = window_end(3600, 60)
    # Far from the limit, counts replicate in batches, so the exact sequence needs one node.
    library = Github(base_url=url(client.nodes.listen[1]), retry=None)
    for used in range(1, 4):
        library.get_user("a").complete()
        assert (library.rate_limiting, library.rate_limiting_resettime) == ((60 - used, 60), reset)
    denial = client.exhaust("/users/a", 60 - used, key="")
    expected = {"limit": "60", "remaining": "0", "used": "60", "reset": str(reset), "resource": "core"}
    assert (denial.status, denial.limit_headers()) == (403, expected), denial
    try:
        library.get_user("a").complete()
    except RateLimitExceededException:
        assert library.rate_limiting == (0, 60)
    else:
        raise AssertionError("the library saw no denial")

    window_end(60, 20)
    denial = client.exhaust("/search/issues", 30)
    assert denial.limit_headers()["resource"] == "search", denial
    library = Github(base_url=url(client.nodes.listen[0]), auth=Auth.AppAuthToken("first"), retry=None)
    library.get_user("a").complete()
    assert library.rate_limiting == (4999, 5000)

    # A secondary limit has its own message, and the headers still describe the primary one.
    denial = client.exhaust("/issues", 80, body={"title": "a"})
    assert "secondary" in denial.body["message"] and 1 <= int(denial.headers["retry-after"]) <= 60, denial
    assert denial.limit_headers()["limit"] == "5000" and denial.limit_headers()["remaining"] != "0", denial
    # Those requests took 400 of the endpoint's 900 points.
    assert "secondary" in client.exhaust("/issues", 500).body["message"]


def shopify(client: Client) -> None:
    header = "x-shopify-shop-api-call-limit"
    denial = client.exhaust("/orders.json", 40, 2)
    assert (denial.status, denial.headers[header], denial.headers["retry-after"]) == (429, "40/40", "1"), denial
    assert not denial.limit_headers(), denial
    assert client.send("/orders.json", host="other.test").headers[header] == "1/40"
    assert client.send("/orders.json", "plus").headers[header] == "1/400"


def slack(client: Client) -> None:
    tiers = {"rtm.connect": 1, "admin.users.list": 20, "admin.teams.list": 20, "chat.update": 50, "users.info": 100}
    for method, limit in tiers.items():
        window_end(60, 5)
        denial = client.exhaust(f"/api/{method}", limit)
        assert (denial.status, denial.body) == (429, {"ok": False, "error": "ratelimited"}), denial
        assert 1 <= int(denial.headers["retry-after"]) <= 60 and not denial.limit_headers(), denial
    for channel in ("C1", "C2"):
        denial = client.exhaust("/api/chat.postMessage", 1, 1, body={"channel": channel})
        assert (denial.status, denial.headers["retry-after"]) == (429, "1"), denial


def discord(client: Client) -> None:
    for channel in (1, 2):
        reset = window_end(5, 3)
        denial = client.exhaust(f"/channels/{channel}/messages", 5)
        wait = denial.headers["retry-after"]
        expected = {"limit": "5", "remaining": "0", "reset": str(reset), "reset-after": wait, "bucket": "messages"}
        assert (denial.status, denial.limit_headers()) == (429, expected | {"scope": "user"}), denial
        assert (denial.body["retry_after"], denial.body["global"]) == (int(wait), False), denial
    denial = client.exhaust("/users/1", 50, 50, key="second")
    assert denial.limit_headers() == {"scope": "global", "global": "true"} and denial.body["global"], denial


def reload_files(base: str) -> None:
    addresses = log_file("addresses.", ".txt")
    addresses.write_text("".join(f"{ipaddress.ip_address('10.0.0.0') + 2 * n}\n" for n in range(100_000)))
    template = log_file("denial.", ".json")
    template.write_text('{"old": {limit}}')
    denied = {"content_type": "application/json", "template_file": str(template)}
    rule = {"name": "listed", "for": f"addresses:{addresses}", "windows": "2/year", "denied": denied}
    with cluster(f"{base}reload: {{interval: 1s}}\nrules: [{json.dumps(rule)}]") as nodes:
        client = Client(nodes)
        assert [client.send("/").status for _ in range(6)] == [200] * 6
        subprocess.run(
            [weir_binary(), "limits", "set", "listed", "3/year", "--admin", text(nodes.admin[0])], check=True
        )
        addresses.write_text("# Loopback\r\n127.0.0.0/8\r\n", encoding="utf-16")
        wait_until("the list is reloaded", lambda: all(client.send("/").body == {"old": 3} for _ in range(NODES)))
        template.write_text('{"new": {limit}}')
        wait_until("the template is reloaded", lambda: all(client.send("/").body == {"new": 3} for _ in range(NODES)))


def run() -> bool:
    consumers = [
        {"name": name, "groups": [name], "keys": f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"}
        for name in CONSUMERS
    ]
    upstream, address = weir_echo()
    base = f"consumers: {json.dumps(consumers)}\nupstreams: [{{name: app, targets: '{url(address)}'}}]\n"
    with upstream:
        for policy in (github, shopify, stripe, slack, discord):
            with cluster(base + (root() / f"docs/examples/policies/{policy.__name__}.yaml").read_text()) as nodes:
                policy(Client(nodes))
            print(f"policies: {policy.__name__} passed", flush=True)
        reload_files(base)
    return True
