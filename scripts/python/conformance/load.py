"""wrk and h2load: as many requests as the machine gives, and every one has to be answered."""

import re
import subprocess

from processes import Weir, gateway_config, stopped_after, weir_echo

from .report import Report

CONNECTIONS = 64
# More than a generator gives up after: a busy machine is no failure.
TIMEOUT = "30s"
# Only detects a hang: a debug build on a busy machine needs about two minutes for the full run.
RUN_SECONDS_MAX = 600


def run(report: Report, *, quick: bool) -> None:
    seconds, requests = (2, 20_000) if quick else (10, 200_000)
    echo, upstream = weir_echo()
    with stopped_after(echo), Weir(gateway_config(upstream)) as weir:
        target = "http://{}:{}/".format(*weir.address)
        options = [f"--connections={CONNECTIONS}", f"--duration={seconds}s", f"--timeout={TIMEOUT}"]
        said = _output("wrk", *options, target)
        answered = re.search(r"(\d+) requests in", said)
        failures = re.findall(r"(?:Socket errors|Non-2xx or 3xx responses): .*", said)
        report.check(
            f"HTTP/1.1 over {CONNECTIONS} connections: every request is answered",
            answered is not None and int(answered[1]) > 0 and not failures,
            "; ".join(failures) or (answered[0] if answered else said),
        )
        said = _output("h2load", f"--requests={requests}", "--clients=8", "--max-concurrent-streams=8", target)
        counts = re.search(r"requests: .*", said)
        report.check(
            f"h2 with {CONNECTIONS} streams: every request is answered",
            f" {requests} succeeded, 0 failed, 0 errored, 0 timeout" in said
            and f"status codes: {requests} 2xx" in said,
            counts[0] if counts else said,
        )


def _output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, timeout=RUN_SECONDS_MAX, check=True).stdout
