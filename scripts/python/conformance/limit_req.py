"""nginx and Weir get the same requests with each pair of settings in docs/from-nginx.md, and must answer alike."""

import re
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path

from processes import (
    LOOPBACK,
    Address,
    NodeProcess,
    Process,
    address_flags,
    free_address,
    http_status,
    root,
    wait_until,
    weir_echo,
)

from .report import Report
from .services import nginx_settings

PAGE = (root() / "docs/from-nginx.md").read_text()
# The rate is a thirtieth of the page's, so that a busy machine refills no token while a burst arrives.
SLOWER = {"10r/s": "20r/m", "10/second": "20/minute", "wait: 1s": "wait: 30s"}
TOKEN_SECONDS = 3
LIMIT_REQ = "limit_req zone=clients burst=5 nodelay;"
BURST = 8

Request = tuple[str, dict[str, str]]
PLAIN: Request = ("/api/", {})


@dataclass(frozen=True)
class Case:
    """The replacements in both examples, the kinds of requests, and the number of 200 responses to a burst of each."""

    nginx: dict[str, str]
    weir: dict[str, str]
    admitted: list[int]
    requests: list[Request] = field(default_factory=lambda: [PLAIN])
    upstream_delay: str | None = None


CASES = {
    "a burst": Case({}, {}, [6, 0], [("/api/users", {}), ("/apix", {})]),
    "no burst": Case({" burst=5 nodelay": ""}, {"burst: 6": "burst: 1"}, [1]),
    "a queue": Case({" nodelay": ""}, {"burst: 6": "burst: 1, queue: {wait: 1s, requests_max: 5}"}, [6]),
    "a delay": Case({"nodelay": "delay=2"}, {"burst: 6": "burst: 3, queue: {wait: 1s, requests_max: 3}"}, [6]),
    "connections": Case(
        {
            "server {": "limit_conn_zone $binary_remote_addr zone=connections:1m; server {",
            LIMIT_REQ: "limit_conn connections 3; limit_conn_status 429;",
        },
        {"rate: 10/second, burst: 6": "concurrent: 3"},
        [3],
        upstream_delay=f"{TOKEN_SECONDS}s",
    ),
    "a dry run": Case({"nodelay;": "nodelay; limit_req_dry_run on;"}, {"burst: 6": "burst: 6, shadow: true"}, [BURST]),
    "a status": Case({"status 429": "status 503"}, {"burst: 6": "burst: 6, denied: {status: 503}"}, [6]),
    "a header": Case(
        {"$binary_remote_addr": "$http_x_api_key"},
        {"by: ip": "by: header:x-api-key, missing: skip"},
        [6, 6, BURST],
        [("/api/", {"X-Api-Key": "a"}), ("/api/", {"X-Api-Key": "b"}), PLAIN],
    ),
    "a proxy in front": Case(
        {"server {": "set_real_ip_from 127.0.0.1; real_ip_header X-Forwarded-For; real_ip_recursive on; server {"},
        {"rules:": "proxy: {trusted_proxies: [127.0.0.1]}\nrules:"},
        [6, 6],
        [("/api/", {"X-Forwarded-For": f"192.0.2.{client}, 127.0.0.1"}) for client in (1, 2)],
    ),
    "an exact path": Case(
        {"location /api/": "location = /api/"}, {"path_starts_with": "path"}, [6, 0], [PLAIN, ("/api/users", {})]
    ),
}


def replaced(text: str, replacements: dict[str, str]) -> str:
    for old, new in replacements.items():
        text = text.replace(old, new)
    return text


def example(language: str, replacements: dict[str, str]) -> str:
    [text] = re.findall(rf"(?ms)^```{language}\n(.*?)^```", PAGE)
    return replaced(text, replacements)


def send_bursts(address: Address, requests: list[Request]) -> list[Counter[tuple[int, int]]]:
    """For each kind of request, counts the responses by status and by the number of tokens that they waited for."""

    def send(request: Request) -> tuple[int, int]:
        connection = HTTPConnection(*address, timeout=60)
        connection.request("GET", request[0], headers=request[1])
        status = connection.getresponse().status
        connection.close()
        return status, int((time.monotonic() - started) / TOKEN_SECONDS + 0.1)

    with ThreadPoolExecutor(BURST * len(requests)) as pool:
        started = time.monotonic()
        bursts = [pool.map(send, [request] * BURST) for request in requests]
        return [Counter(burst) for burst in bursts]


def responses(case: Case) -> list[list[Counter[tuple[int, int]]]]:
    """The responses of nginx, and those of Weir."""
    echo, upstream = weir_echo(case.upstream_delay)
    nginx_address, weir_address, admin = free_address(), free_address(), free_address()
    with echo, tempfile.TemporaryDirectory() as directory:

        def write(name: str, text: str, listen: Address) -> Path:
            file = Path(directory, name)
            file.write_text(replaced(text, SLOWER | {":8000": f":{listen[1]}", ":9000;": f":{upstream[1]};"}))
            return file

        nginx_text = nginx_settings(f"events {{}}\nhttp {{\n{example('nginx', case.nginx)}}}\n", directory)
        weir_text = example("yaml", case.weir | {":9000]": f":{upstream[1]}]"})
        flags = address_flags(admin=admin, gossip=(LOOPBACK, 0))
        with (
            Process("nginx", ["/usr/sbin/nginx", "-c", write("nginx.conf", nginx_text, nginx_address)]) as nginx,
            NodeProcess("weir", "--config", write("weir.yaml", weir_text, weir_address), *flags),
            ThreadPoolExecutor(2) as pool,
        ):
            nginx.await_listening(nginx_address)
            wait_until("weir is ready", lambda: http_status(admin, "/readyz") == 200)
            return list(pool.map(lambda it: send_bursts(it, case.requests), (nginx_address, weir_address)))


def run(report: Report, *, quick: bool) -> None:
    tested = [(example("nginx", case.nginx), example("yaml", case.weir)) for case in CASES.values()]
    for cells in re.findall(r"(?m)^\| (`.*?) \| (.*?) \|", PAGE):
        spans = [re.findall("`(.*?)`", cell) for cell in cells]
        is_tested = any(all(span in pair[side] for side in (0, 1) for span in spans[side]) for pair in tested)
        report.check(f"a case has {cells[0]}", is_tested)
    for name, case in CASES.items():
        # Their requests wait for many seconds.
        if quick and "queue" in str(case.weir):
            continue
        of_nginx, of_weir = responses(case)
        report.equal(f"{name}: Weir answers as nginx does", of_weir, of_nginx)
        admitted = [sum(count for (status, _), count in burst.items() if status == 200) for burst in of_weir]
        report.equal(f"{name}: admitted", admitted, case.admitted)
