"""Counting, as real Envoy sees it in front of two replicas."""

import json
import tempfile
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from conformance.report import Report
from conformance.services import example, get
from processes import LOOPBACK, Address, free_address, root, wait_until

from .proxy import TIMEOUT, by_user, envoy, running
from .service import Replica, config_map, limit

DESCRIPTORS = (
    limit("small", 1, quota_mode=True),
    limit("large", 3, quota_mode=True),
    limit("default", 1, {"name": "default"}),
    limit("premium", 3, {"replaces": [{"name": "default"}]}),
    limit("watched", 1, shadow_mode=True),
    limit("plan", 100),
    limit("refunded", 3),
    limit("tokens", 10),
)
FROM_METADATA = {"dynamic_metadata": {"metadata_key": {"key": "tenant", "path": [{"key": "limit"}]}}}
ROUTES = {
    "/quota": [by_user("small"), by_user("large")],
    "/replaces": [by_user("default"), by_user("premium")],
    "/shadow": [by_user("watched")],
    "/override": [by_user("plan", limit=FROM_METADATA)],
    "/override-only": [by_user("unconfigured", limit=FROM_METADATA)],
    "/charge": [by_user("refunded")],
    "/refund": [by_user("refunded", hits_addend={"number": 2, "is_negative_hits": True})],
    "/tokens": [
        by_user("tokens", hits_addend={"number": 0}),
        by_user("tokens", hits_addend={"number": 20}, apply_on_stream_done=True),
    ],
}
TOKENS = 3_000


def run(report: Report) -> None:
    with config_map("edge", *DESCRIPTORS) as files, Replica(files.env) as first:
        first.await_health()
        with Replica(files.env | first.joining()) as second:
            second.await_health()
            with envoy([first.grpc], ROUTES) as front, envoy([second.grpc], ROUTES) as other:
                limits(report, front, first)
                across_replicas(report, (front, first), (other, second))
    token_budget(report)


def statuses(front: Address, path: str, count: int) -> list[int]:
    return [get(front, path, x_user="a")[0] for _ in range(count)]


def limits(report: Report, front: Address, replica: Replica) -> None:
    report.equal("quota mode denies once all quotas are spent", statuses(front, "/quota", 4), [200, 200, 200, 429])
    report.equal("a replaced limit does not apply", statuses(front, "/replaces", 4), [200, 200, 200, 429])
    report.equal("shadow mode denies nothing", statuses(front, "/shadow", 3), [200] * 3)
    report.equal("shadow mode is counted", replica.stats()["ratelimit.service.rate_limit.edge.watched.shadow_mode"], 2)
    report.equal("a limit in the request replaces the rule's", statuses(front, "/override", 3), [200, 200, 429])
    report.equal("a limit in the request needs no rule", statuses(front, "/override-only", 3), [200, 200, 429])
    headers = get(front, "/override", x_user="b")[1]
    report.equal("only Envoy adds headers", headers.get_all("x-ratelimit-limit"), ["2, 2;w=31536000"])
    report.equal("no headers by default", [name for name in headers if name.startswith("ratelimit")], [])


def across_replicas(report: Report, one: tuple[Address, Replica], other: tuple[Address, Replica]) -> None:
    (front, first), (other_front, second) = one, other
    wait_until("the other replica denies the override", lambda: statuses(other_front, "/override-only", 1) == [429], 5)
    report.equal("the limit is spent", statuses(front, "/charge", 3), [200] * 3)
    wait_until("the other replica has the hits", lambda: second.remaining("edge", "refunded") == 0)
    report.equal("a refund passes", statuses(other_front, "/refund", 1), [200])
    wait_until("the first replica has the refund", lambda: first.remaining("edge", "refunded") == 2)
    report.equal("a refund at another replica frees its hits", statuses(front, "/charge", 3), [200, 200, 429])
    report.equal("limit 10, cost 20 after the response: the first passes", statuses(front, "/tokens", 1), [200])
    wait_until("the other replica has the cost", lambda: second.remaining("edge", "tokens") == 0)
    denied = statuses(front, "/tokens", 1) + statuses(other_front, "/tokens", 1)
    report.equal("the next is denied at both replicas", denied, [429, 429])


class Model(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = json.dumps({"choices": [], "usage": {"total_tokens": TOKENS}}).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def token_budget(report: Report) -> None:
    """Runs docs/examples/token-budget, with a window that does not end meanwhile."""
    with tempfile.TemporaryDirectory() as directory, HTTPServer((LOOPBACK, 0), Model) as model:
        threading.Thread(target=model.serve_forever, daemon=True).start()
        rules = (root() / "docs/examples/token-budget/config/llm.yaml").read_text()
        (Path(directory) / "config").mkdir()
        (Path(directory) / "config/llm.yaml").write_text(rules.replace("unit: day", "unit: year"))
        with Replica({"RUNTIME_ROOT": directory}) as replica:
            replica.await_health()
            front = free_address()
            ports = {10000: front[1], 8081: replica.grpc[1], 9000: model.server_port}
            config = example("token-budget/envoy.yaml", ports)
            config.write_text(config.read_text().replace("0.02s", TIMEOUT))
            with running(config, front):
                passed = 0
                while passed < 20 and get(front, x_user_id="alice")[0] == 200:
                    passed += 1
                    wait_until("the cost is reported", partial(has_spent, replica, passed * TOKENS))
                report.equal("token budget: requests of 3,000 tokens that pass a budget of 10,000", passed, 4)
                report.equal("token budget: another user passes", get(front, x_user_id="bob")[0], 200)
        model.shutdown()


def has_spent(replica: Replica, tokens: int) -> bool:
    return replica.stats().get("ratelimit.service.rate_limit.llm.user.total_hits") == tokens
