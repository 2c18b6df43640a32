"""A page in Chromium: it does what pages do, and says what it noticed."""

import json
import os
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from certificates import Certificate
from conformance.report import Report
from processes import Process, http_status, wait_until

from .refusals import REFUSING
from .servers import Pair, behind, uvicorn

# It looks up and connects to nothing but this machine.
OPTIONS = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    # The certificate vouches for itself.
    "--ignore-certificate-errors",
]


@contextmanager
def chromium(page: str) -> Iterator[None]:
    """Keeps the URL `page` open, with a new profile."""
    # Chromium's sandbox does not work for root.
    options = [*OPTIONS, *(["--no-sandbox"] if os.geteuid() == 0 else [])]
    with (
        tempfile.TemporaryDirectory(prefix="peers.browser.", ignore_cleanup_errors=True) as profile,
        Process("chromium", ["chromium", *options, f"--user-data-dir={profile}", page]),
    ):
        yield


def visit(pair: Pair, run: str, base: str) -> dict[str, Any]:
    """What the page found when it was opened at a URL."""

    def found() -> Any:
        with urllib.request.urlopen(f"{pair.direct}/found", timeout=10) as response:
            return json.load(response).get(run)

    with chromium(f"{base}/page?run={run}"):
        outcomes = json.dumps(wait_until("the page is done", found, 60))
    for name in (base, base.replace("http", "ws", 1)):
        outcomes = outcomes.replace(name, "BASE")
    neutral: dict[str, Any] = json.loads(outcomes.replace(run, "RUN"))
    return neutral


def run(report: Report, certificate: Certificate) -> None:
    with behind(certificate, "uvicorn", uvicorn, **REFUSING) as pair:
        assert http_status(pair.weir.address, "/limited") == 429
        direct = visit(pair, "run-0", pair.direct)
        failed = {check: found for check, found in direct.items() if isinstance(found, dict)}
        report.equal("without the gateway nothing fails", failed, {})
        for number, scheme in enumerate(("http", "https"), 1):
            through = visit(pair, f"run-{number}", pair.through(scheme))
            for check, wanted in direct.items():
                report.equal(f"{scheme}: {check}", through.get(check), wanted)
