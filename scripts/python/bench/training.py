"""Traffic for a build that counts what it runs. More kinds than are measured: what is missing here is not made fast."""

from __future__ import annotations

import subprocess
from contextlib import ExitStack

from processes import NEVER_DENIES, Address, stopped_after, url

from .contestants import HOST, PATH, scratch, start_upstream, start_weir, text_of
from .idle import start_cluster
from .probe import probe
from .workloads import BROWSER_HEADERS, headers

REQUESTS = 20_000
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
        nodes = start_cluster(stack, address)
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
        for node in nodes:
            ask(("http", node.address, "--h1"), "small", REQUESTS // 4)


def ask(way: tuple[str, Address, str], name: str, requests: int, *options: str) -> None:
    scheme, address, protocol = way
    command = ["h2load", protocol, f"--requests={requests}", "--clients=16", f"--connect-to={text_of(address)}"]
    done = subprocess.run([*command, *options, f"{scheme}://{HOST}{PATH}/{name}"], capture_output=True, check=True)
    if b" 0 errored" not in done.stdout or b" 0 5xx" not in done.stdout:
        raise RuntimeError(f"{url(address, scheme)}: {done.stdout.decode()}")


if __name__ == "__main__":
    main()
