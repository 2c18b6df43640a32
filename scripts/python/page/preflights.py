"""CORS in a real browser, with its preflight cache, where any site may read a URL and only one may write to it."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from playwright.sync_api import Browser

from conformance.report import Report
from processes import LOOPBACK, Weir, url

WRITES = ["POST", "DELETE"]
# The settings of the route for reads, and of that for writes.
LAYOUTS: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "listed-reads": ({"methods": ["GET"]}, {}),
    "listed-writes": ({}, {"methods": WRITES}),
    "listed-options": ({"methods": ["GET", "OPTIONS"]}, {"methods": WRITES}),
    "closed-writes": ({}, {"methods": WRITES, "cors": "off"}),
}
# Each write follows a read whose preflight has asked for the same header.
READ_AND_WRITE = """async ([target, method]) => {
    const options = {credentials: "include", headers: {"content-type": "application/json"}};
    const call = (method) => fetch(target, {...options, method}).then((response) => response.status, () => 0);
    return [await call("GET"), await call(method)];
}"""
# Sends each of `calls`, a method and its headers, and returns the statuses.
CALL_ALL = """async ([target, calls]) => {
    const statuses = [];
    for (const [method, headers] of calls) {
        statuses.push(await fetch(target, {method, headers}).then((response) => response.status, () => 0));
    }
    return statuses;
}"""


class Site(ThreadingHTTPServer):
    """Serves an empty page, and records the method of each request."""

    def __init__(self) -> None:
        super().__init__((LOOPBACK, 0), Handler)
        self.methods: list[str] = []
        self.url = url((LOOPBACK, self.server_port))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class Handler(BaseHTTPRequestHandler):
    server: Site

    def do_GET(self) -> None:
        self.server.methods.append(self.command)
        self.send_response_only(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_POST = do_DELETE = do_OPTIONS = do_GET


def check(report: Report, browser: Browser) -> None:
    routes_by_method(report, browser)
    routes_by_header(report, browser)


def routes_by_header(report: Report, browser: Browser) -> None:
    """Only one site may call version 2 of an API, and only another one, or any site, may call the rest."""
    version = {"x-api-version": "2"}
    with Site() as app, Site() as own, Site() as other:
        routes: list[dict[str, Any]] = []
        for name, origin in (("open", "*"), ("restricted", other.url)):
            common = {"path_prefix": f"/{name}", "upstream": "app"}
            conditions = {"methods": WRITES, "headers": version}
            routes += [
                {"name": f"{name}-2", "cors": {"origins": [own.url], "max_age": "1h"}, **common, **conditions},
                {"name": name, "cors": {"origins": [origin], "max_age": "1h"}, **common},
            ]
        # The earlier calls of each case fill the browser's cache with the method and the header of the last one.
        cases = [
            ("the allowed site", own, "restricted", [("DELETE", version), ("DELETE", {})], [200, 0], ["DELETE"]),
            ("the allowed site", own, "open", [("DELETE", version), ("DELETE", {})], [200, 200], ["DELETE"] * 2),
        ]
        unknown = {"x-api-version": "3"}
        cases.append(("the allowed site with another value", own, "restricted", [("DELETE", unknown)], [0], []))
        writes = [(method, headers) for headers in (unknown, version) for method in WRITES]
        for name in ("open", "restricted"):
            cases.append(("another site with each value", other, name, writes, [200, 200, 0, 0], WRITES))
        calls = [("DELETE", {}), ("GET", version), ("DELETE", version)]
        for name in ("open", "restricted"):
            cases.append(("another site", other, name, calls, [200, 200, 0], ["DELETE", "GET"]))
        with Weir({"upstreams": [{"name": "app", "targets": [app.url]}], "routes": routes}) as weir:
            for label, site, name, calls, statuses, methods in cases:
                page = browser.new_page()
                page.goto(site.url)
                app.methods.clear()
                found = page.evaluate(CALL_ALL, [f"{weir.url}/{name}", [list(call) for call in calls]])
                report.equal(
                    f"a header route beside the {name} one: {label}", (found, app.methods), (statuses, methods)
                )
                page.close()


def routes_by_method(report: Report, browser: Browser) -> None:
    with Site() as app, Site() as own, Site() as other:
        routes = [
            {"name": f"{name}-{len(origins)}", "path_prefix": f"/{name}", "upstream": "app"}
            | {"cors": {"origins": origins, "credentials": True, "max_age": "1h"}, **settings}
            for name, layout in LAYOUTS.items()
            for settings, origins in zip(layout, ([own.url, other.url], [own.url]), strict=True)
        ]
        with Weir({"upstreams": [{"name": "app", "targets": [app.url]}], "routes": routes}) as weir:
            for site, label in ((own, "the allowed site"), (other, "another site")):
                page = browser.new_page()
                page.goto(site.url)
                for name, method in ((name, method) for name in LAYOUTS for method in WRITES):
                    app.methods.clear()
                    statuses = page.evaluate(READ_AND_WRITE, [f"{weir.url}/{name}/{method}", method])
                    may_write = site is own and name != "closed-writes"
                    expected = ([200, 200], ["GET", method]) if may_write else ([200, 0], ["GET"])
                    report.equal(f"{name}: GET and {method} of {label}", (statuses, app.methods), expected)
                page.close()
