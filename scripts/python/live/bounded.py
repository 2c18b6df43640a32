"""Bounded mode under load, through an upgrade from 0.8.0, a rollback, a restart of all pods and further rollouts."""

import os
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from conformance.report import Report
from processes import wait_until

from .release import TIMEOUT, Json, Release, new_release, released_chart

OLD_CHART_COMMIT = "c7536c58"
PODS = 3
LIMIT = 30
PERIOD_SECONDS = 10
# Requests stay clear of the end of a window, so that each is decided in the window that its path names.
QUIET_SECONDS = 2
# The requests that reached the upstream, by window.
arrivals: Counter[int] = Counter()


class Upstream(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        arrivals[int(self.path[1:])] += 1
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def run(report: Report) -> None:
    host = os.environ["WEIR_TEST_HOST"]
    with ThreadingHTTPServer((host, 0), Upstream) as upstream:
        threading.Thread(target=upstream.serve_forever, daemon=True).start()
        values: Json = {
            "syncMode": "bounded",
            "replicas": PODS,
            "service": {"externalTrafficPolicy": "Cluster"},
            "config": {
                "proxy": {"drain_delay": "2s"},
                "rules": [{"name": "plan", "by": "header:x-client", "windows": [f"{LIMIT}/{PERIOD_SECONDS}s"]}],
                "upstreams": [{"name": "app", "targets": [f"http://{host}:{upstream.server_port}"]}],
            },
        }
        with new_release("weir-bounded", values) as release:
            _check_operations(report, release)
        upstream.shutdown()


def _check_operations(report: Report, release: Release) -> None:
    repository, _, tag = os.environ["WEIR_OLD_IMAGE"].rpartition(":")
    with released_chart(OLD_CHART_COMMIT) as directory:
        release.chart("install", f"--set=image.repository={repository},image.tag={tag}", directory=directory)
    release.wait_for_rollout("statefulset")
    address = release.get("service/weir")["status"]["loadBalancer"]["ingress"][0]["ip"]

    @contextmanager
    def operation(name: str) -> Iterator[list[int]]:
        """Fills the list with the admitted requests of each window, until the whole limit is admitted again."""
        first, admitted = _window(), list[int]()
        yield admitted
        release.wait_for_rollout("statefulset")
        last = _window()
        wait_until("a window admits the limit", lambda: _window() > last and arrivals[_window()] >= LIMIT, seconds=90)
        admitted += (arrivals[window] for window in range(first, _window() + 1))
        report.check(f"{name} never exceeds the limit", max(admitted) <= LIMIT, str(admitted))

    with _load(address):
        with operation("an upgrade"):
            release.chart("upgrade")
        with operation("a rollback"):
            release.helm("rollback")
        with operation("another upgrade"):
            release.chart("upgrade")
        with operation("a restart of all pods"):
            release.kubectl("delete", "pods", *(f"weir-{index}" for index in range(PODS)), TIMEOUT)
        for number in (1, 2):
            with operation(f"rollout {number}") as admitted:
                release.chart("upgrade", f"--set-string=podAnnotations.rollout={number}")
            report.check(f"rollout {number} leaves no window empty", min(admitted) > 0, str(admitted))


def _window() -> int:
    return int(time.time() // PERIOD_SECONDS)


@contextmanager
def _load(address: str) -> Iterator[None]:
    """Sends several times the limit in each window, each request on a new connection."""
    stop = threading.Event()

    def send() -> None:
        while not stop.wait(0.05):
            window, elapsed = divmod(time.time(), PERIOD_SECONDS)
            if elapsed < PERIOD_SECONDS - QUIET_SECONDS:
                connection = HTTPConnection(address, timeout=0.5)
                with suppress(OSError, HTTPException):
                    connection.request("GET", f"/{int(window)}", headers={"X-Client": "one"})
                    connection.getresponse().read()
                connection.close()

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
