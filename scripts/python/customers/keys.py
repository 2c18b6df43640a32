"""Self-service API keys on three nodes, against a service and an upstream that keep their own counts."""

import http.client
import json
import signal
import subprocess
import tempfile
import threading
import time
from collections import Counter
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count

from bench.options import raise_file_limit
from processes import LOOPBACK, Process, await_new_day, free_address, metric, root, url, wait_until, weir_echo

from .cluster import NODES, Cluster, cluster, text
from .recipes import blocks
from .scale import export

TTL = 1
STALE = 5
# Every key has this prefix, which must appear in no log.
SECRET = "secret-"


class Backend(ThreadingHTTPServer):
    """The authentication service, below `/verify`, and the upstream. A customer has the name of its key."""

    request_queue_size = 1024

    def __init__(self) -> None:
        super().__init__((LOOPBACK, 0), Handler)
        self.plans: dict[str, str] = {}
        self.calls: list[str] = []
        self.served: list[str] = []
        self.header_names: set[str] = set()
        # The status of every answer during an outage. Zero closes the connection instead.
        self.failure: int | None = None
        self.is_answering = threading.Event()
        self.is_answering.set()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    server: Backend

    def do_GET(self) -> None:
        if not self.path.startswith("/verify"):
            self.server.served.append(self.headers["x-customer"])
            return self.reply(200, self.headers["x-customer"], self.headers["x-plan"])
        name = "+".join(self.headers.get_all("x-api-key", [])).replace(SECRET, "")
        self.server.calls.append(name)
        self.server.header_names.update(self.headers)
        self.server.is_answering.wait()
        plan = self.server.plans.get(name, "") if self.path == "/verify" else ""
        if self.server.failure != 0:
            self.reply(self.server.failure or (200 if plan else 401), name, plan)

    def reply(self, status: int, name: str, plan: str) -> None:
        self.send_response_only(status)
        for header, value in {"x-customer": name, "x-plan": plan, "content-length": "0"}.items():
            self.send_header(header, value)
        with suppress(ConnectionError):
            self.end_headers()


def configuration(backend: Backend) -> str:
    def route(name: str, **settings: object) -> dict[str, object]:
        service = {"upstream": "backend", "path": "/verify", "timeout": "1m", "copy_headers": ["x-customer", "x-plan"]}
        auth = {**service, "cache": {"headers": "x-api-key", "ttl": "1h"}, **settings}
        return {"name": name, "path": f"/{name}", "upstream": "app", "external_auth": auth}

    short = {"headers": "x-api-key", "ttl": f"{TTL}s", "stale_if_error": f"{STALE}s"}
    paid = {"name": "paid", "for": "header:x-plan=paid", "windows": "2000000/year", "counters": "shared"}
    rule = {"name": "plan", "by": "header:x-customer", "windows": "1000000/year", "report": True, "overrides": [paid]}
    open_route = {"name": "open", "upstream": "backend"}
    target = url((LOOPBACK, backend.server_port))
    config = {
        "upstreams": [{"name": name, "targets": target} for name in ("app", "backend")],
        "routes": [route("long"), route("short", cache=short), route("other", path="/verify-other"), open_route],
        "rules": [rule],
        "proxy": {"workers": 2},
        "access_log": {"format": "json"},
        "log": {"filter": "weir=debug"},
    }
    return json.dumps(config)


def begin(nodes: Cluster, node: int, path: str, *keys: str) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(*nodes.listen[node % NODES], timeout=60)
    connection.putrequest("GET", path)
    connection.putheader("x-customer", "forged")
    for key in keys:
        connection.putheader("x-api-key", SECRET + key)
    connection.endheaders()
    return connection


def finish(connection: http.client.HTTPConnection) -> str | int:
    """Returns the plan that the upstream has seen, or the status of an error."""
    with closing(connection):
        response = connection.getresponse()
        return response.headers["x-plan"] if response.status == 200 else response.status


def ask_all(nodes: Cluster, path: str, *keys: str) -> set[str | int]:
    return {finish(begin(nodes, node, path, *keys)) for node in range(NODES)}


def a_new_key_works_directly_after_a_denial(nodes: Cluster, backend: Backend) -> None:
    assert ask_all(nodes, "/long", "new") == {401}
    backend.plans["new"] = "free"
    assert ask_all(nodes, "/long", "new") == {"free"}


def upgrades_and_revocations_apply_within_the_ttl(nodes: Cluster, backend: Backend) -> None:
    for plan, expected in (("free", "free"), ("paid", "paid"), ("", 401)):
        backend.plans["changing"] = plan
        deadline = time.monotonic() + TTL
        while time.monotonic() < deadline:
            assert ask_all(nodes, "/short", "changing") <= {"free", "paid", expected}
        assert ask_all(nodes, "/short", "changing") == {expected}


def concurrent_requests_make_one_call_per_node(nodes: Cluster, backend: Backend) -> None:
    backend.plans["busy"] = "free"
    backend.is_answering.clear()
    first = begin(nodes, 0, "/long", "busy")
    wait_until("the first call arrives", lambda: "busy" in backend.calls)
    first.close()
    waiting = [begin(nodes, node, "/long", "busy") for node in range(1000)]
    wait_until("all wait", lambda: sum(metric(admin, "weir_requests_in_flight") for admin in nodes.admin) == 1000)
    backend.is_answering.set()
    assert set(map(finish, waiting)) == {"free"}
    assert backend.calls.count("busy") == NODES


def only_approved_keys_outlast_an_outage_until_their_deadline(nodes: Cluster, backend: Backend) -> None:
    backend.plans |= dict.fromkeys(("known", "denied", "unseen"), "free")
    assert ask_all(nodes, "/short", "denied") == {"free"}
    del backend.plans["denied"]
    wait_until("the key is denied", lambda: ask_all(nodes, "/short", "denied") == {401})
    earliest = time.monotonic() + TTL + STALE
    assert ask_all(nodes, "/short", "known") == {"free"}
    latest = time.monotonic() + TTL + STALE
    for number in count():
        backend.failure = (500, 429, 0)[number % 3]
        is_over = time.monotonic() > latest
        found = ask_all(nodes, "/short", "known")
        assert ask_all(nodes, "/short", "denied") == ask_all(nodes, "/short", "unseen") == {503}
        if time.monotonic() < earliest:
            assert found == {"free"}
        elif is_over:
            assert found == {503}
            break
        time.sleep(0.1)
    wait_until("the finding", lambda: all(metric(admin, "weir_problems", "auth-stale") for admin in nodes.admin))
    backend.failure = None
    wait_until("the key works again", lambda: ask_all(nodes, "/short", "known") == {"free"})


def keys_repeated_headers_and_services_share_no_entry(nodes: Cluster, backend: Backend) -> None:
    backend.plans |= {"a": "free", "b": "paid", "a+b": "both"}
    for keys, expected in (("a", "free"), ("b", "paid"), ("ab", "both"), ("ba", 401), ("aa", 401), ("", 401)):
        assert ask_all(nodes, "/long", *keys) == {expected}, keys
    for separator in ("", ",", ", "):
        assert ask_all(nodes, "/long", f"a{separator}{SECRET}b") == {401}
    assert ask_all(nodes, "/other", "a") == {401}
    # The open route serves these spellings, with the authentication of the route that they resemble.
    assert ask_all(nodes, "/long;a", "a") == {"free"}
    assert ask_all(nodes, "/other;a", "a") == {401}
    assert backend.header_names == {"host", "x-api-key"}, backend.header_names


def an_entry_survives_invalid_keys_and_a_reload(nodes: Cluster, backend: Backend) -> None:
    backend.plans["kept"] = "free"
    assert ask_all(nodes, "/long", "kept") == {"free"}
    assert all(ask_all(nodes, "/long", f"invalid-{number}") == {401} for number in range(50))
    for process in nodes.processes:
        process.signal(signal.SIGHUP)
        process.await_output("configuration reloaded")
    assert ask_all(nodes, "/long", "kept") == {"free"}
    assert backend.calls.count("kept") == NODES


def the_export_equals_the_upstream_count_and_no_key_is_logged(nodes: Cluster, backend: Backend) -> None:
    served = Counter(backend.served)
    assert "forged" not in served
    wait_until("the exports are exact", lambda: all(export(nodes, node) == served for node in range(NODES)))
    for process in nodes.processes:
        log = process.log.read_text()
        assert "authentication service responded" in log and SECRET not in log


def the_commands_of_the_manual_print_what_it_shows() -> None:
    page = (root() / "docs/customers.md").read_text()
    first, *others = blocks(page, "sh")
    commands = next(block for block in others if "backend.py" in block).splitlines()
    session = next(block for block in blocks(page, "console") if "$ backend " in block).splitlines()
    commands += [line.removeprefix("$ ") for line in session if line.startswith("$ ")]
    expected = [line for line in session if not line.startswith("$ ")]
    example = root() / "docs/examples/backend.py"
    service = free_address()
    upstream, address = weir_echo()
    config = example.with_name("self-service.yaml").read_text().partition("\nlimits:")[0]
    config = config.replace("127.0.0.1:9000", text(address)).replace("127.0.0.1:9100", text(service))
    with (
        upstream,
        tempfile.TemporaryDirectory() as directory,
        Process("backend", ["env", "-C", directory, "python3", example, "serve", str(service[1])]) as backend,
        cluster(config) as nodes,
    ):
        backend.await_listening(service)
        send = first[first.index("send()") :].replace("127.0.0.1:8000", "${nodes[n % 3]}")
        lines = [f"nodes=({' '.join(map(text, nodes.listen))})", send, *(it for it in commands if not it.endswith("&"))]
        script = "\n".join(lines).replace("docs/", f"{root()}/docs/").replace("127.0.0.1:8001", text(nodes.admin[1]))
        printed = subprocess.check_output(["bash", "-ec", script], cwd=directory, text=True, timeout=120)
    assert printed.splitlines() == expected, printed


def run() -> bool:
    raise_file_limit()
    await_new_day()
    with Backend() as backend, cluster(configuration(backend)) as nodes:
        for check in (
            a_new_key_works_directly_after_a_denial,
            upgrades_and_revocations_apply_within_the_ttl,
            concurrent_requests_make_one_call_per_node,
            keys_repeated_headers_and_services_share_no_entry,
            an_entry_survives_invalid_keys_and_a_reload,
            only_approved_keys_outlast_an_outage_until_their_deadline,
            the_export_equals_the_upstream_count_and_no_key_is_logged,
        ):
            print(check.__name__.replace("_", " "), flush=True)
            check(nodes, backend)
        backend.shutdown()
    the_commands_of_the_manual_print_what_it_shows()
    return True
