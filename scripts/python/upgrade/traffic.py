"""Sends ordinary traffic to two versions, and compares the results: `python -m upgrade.traffic REVISION OLD NEW`.

Both binaries run the example configurations of the released REVISION. Their wall clock is frozen, so that statuses,
rate limit headers and billed usage must be equal. Only the differences in `CORRECTIONS` are accepted.
"""

from __future__ import annotations

import http.client
import itertools
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from conformance.report import Report, summary
from processes import Address, Process, free_address, http_status, log_file, url, wait_until, weir_echo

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

Results = dict[str, object]


@dataclass
class Node:
    """A running node of one version."""

    binary: Path
    listen: Address
    admin: Address

    def send(self, method: str, path: str, headers: dict[str, str], client: int = 0) -> object:
        """Returns the status and the rate limit headers. Each `client` has its own loopback address."""
        source = (f"127.0.{client // 250}.{1 + client % 250}", 0)
        with closing(http.client.HTTPConnection(*self.listen, timeout=30, source_address=source)) as connection:
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            response.read()
        limits = [field for field in response.getheaders() if re.search("(?i)ratelimit|retry-after", field[0])]
        return response.status, sorted(limits)

    def command(self, *args: str) -> str:
        argv = [str(self.binary), *args, "--admin", "{}:{}".format(*self.admin)]
        return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


@contextmanager
def running(binary: Path, config: str) -> Iterator[Node]:
    file = log_file("traffic.", ".yaml")
    file.write_text(config)
    node = Node(binary, free_address(), free_address())
    argv = [str(binary), "run", "--config", str(file), "--drain-delay", "0s", "--gossip", "127.0.0.1:0"]
    argv += ["--listen", "{}:{}".format(*node.listen), "--admin", "{}:{}".format(*node.admin)]
    # An example's own snapshot would pass the counts of one version to the other.
    argv += ["--snapshot", f"{file}.snapshot"]
    clock = {
        "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
        "FAKETIME": "2026-06-15 12:00:10",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }
    with Process("weir", argv, env=clock) as process:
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


def compare(report: Report, name: str, old: Results, new: Results) -> None:
    corrected = [pattern for example, pattern, _ in CORRECTIONS if example == name]
    differences = [
        f"\n    {request}: {old[request]}, now {new[request]}"
        for request in old
        if old[request] != new[request] and not any(re.fullmatch(pattern, request) for pattern in corrected)
    ]
    report.check(f"{name}: {len(old)} results match the release", not differences, "".join(differences[:10]))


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
    compare(report, "billing", bill(old), bill(new))
    report.end()
    print(summary([report], "traffic"))
    sys.exit(1 if report.failed else 0)


if __name__ == "__main__":
    main()
