"""Traffic for a build that counts what it runs. More kinds than are measured: what is missing here is not made fast."""

import os
import subprocess
from contextlib import ExitStack
from dataclasses import replace

from processes import NEVER_DENIES, Address, Process, stopped_after, url

from .contestants import HOST, PATH, scratch, start_upstream, start_weir, start_weir_nodes, text_of
from .load import Case, measure
from .probe import probe
from .workloads import BROWSER_HEADERS, cases, headers

REQUESTS = 20_000
# The workloads of `scripts/bench` whose features the other traffic lacks, and the duration of each.
WORKLOADS = ("browser", "denied", "jwt", "cached-key", "close", "cluster", "cluster-bucket", "tls-ec", "tls-rsa")
SECONDS = 4
BROWSER = headers(*BROWSER_HEADERS, "x-forwarded-for: 192.0.2.7")
# A gateway behind a balancer, with many routes, that logs, changes fields and denies.
BUSY = {
    "routes": [
        {"name": "api", "path_prefix": PATH, "upstream": "app", "response_headers": {"set": {"X-Served-By": "weir"}}},
        *({"name": f"route-{number}", "path_prefix": f"/{number}", "upstream": "app"} for number in range(5_000)),
    ],
    "rules": [
        {"name": "per-client", "by": "ip", "windows": ["5000/second", NEVER_DENIES]},
        {"name": "per-session", "by": "cookie:session", "windows": [NEVER_DENIES]},
    ],
    "proxy": {"workers": 1, "trusted_proxies": ["127.0.0.0/8"], "header_case": "title"},
}


def main() -> None:
    upstream, address = start_upstream(None)
    body = scratch() / "body"
    body.write_bytes(bytes(2_000))
    with stopped_after(upstream), ExitStack() as stack:
        plain = start_weir(address, None)
        stack.enter_context(plain.process)
        probe(plain)
        log = {"format": "json", "path": str(scratch() / "access.log")}
        busy = start_weir(address, None, (), (), None, False, access_log=log, **BUSY)
        stack.enter_context(busy.process)
        for weir, requests in ((plain, REQUESTS), (busy, REQUESTS // 4)):
            for way in (("http", weir.plain, "--h1"), ("https", weir.tls, "--h1"), ("https", weir.tls, "-m8")):
                ask(way, "small", 2 * requests)
                ask(way, "medium?page=2", requests // 2, *BROWSER)
                ask(way, "small", requests // 4, f"--data={body}")
                ask(way, "large", requests // 100)
        for case in cases():
            if case.name in WORKLOADS:
                run_workload(case, upstream, address)
            if case.name == "cluster":
                rules = [{**rule, "mode": "bounded"} for rule in case.features.weir["rules"]]
                run_workload(replace(case, features=replace(case.features, weir={"rules": rules})), upstream, address)


def run_workload(case: Case, upstream: Process, address: Address) -> None:
    cpus = os.sched_getaffinity(0)
    with ExitStack() as stack:
        measure(case, [start_weir_nodes(stack, address, min(cpus), case.features)], upstream, SECONDS, max(cpus))


def ask(way: tuple[str, Address, str], name: str, requests: int, *options: str) -> None:
    scheme, address, protocol = way
    command = ["h2load", protocol, f"--requests={requests}", "--clients=16", f"--connect-to={text_of(address)}"]
    done = subprocess.run([*command, *options, f"{scheme}://{HOST}{PATH}/{name}"], capture_output=True, check=True)
    if b" 0 errored" not in done.stdout or b" 0 5xx" not in done.stdout:
        raise RuntimeError(f"{url(address, scheme)}: {done.stdout.decode()}")


if __name__ == "__main__":
    main()
