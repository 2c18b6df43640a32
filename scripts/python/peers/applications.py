"""Flask on gunicorn, Starlette on uvicorn, and Node.js: what they are asked, and what they make of where they are."""

from dataclasses import replace
from functools import partial

from certificates import Certificate
from conformance.report import Report

from .clients import clients
from .exchange import Request
from .judge import judge
from .servers import behind, gunicorn, node, uvicorn

JSON = (("Content-Type", "application/json"),)
FORM = (("Content-Type", "application/x-www-form-urlencoded"),)
LARGE = bytes(range(256)) * 4096

REQUESTS = {
    "a GET": Request("/seen"),
    "a query with all that may stand in one": Request("/seen?a=1&a=2&b=%20+%2B&c&=d&e=%C3%A9&f=[0]&g={x}|y"),
    "an encoded path": Request("/seen/a%20b/%E2%82%AC;v=1/@:!$&'()*+,=~"),
    "an encoded percent sign": Request("/seen/100%25/%2525"),
    "lower-case percent-encoding": Request("/seen/%c3%a9"),
    "an encoded letter": Request("/seen/%61"),
    "empty segments": Request("/seen//a///b/"),
    "an address as part of a path": Request("/seen/https://example.com/x"),
    "an encoded slash": Request("/seen/group%2Fproject"),
    "fields": Request("/seen", fields=(
        ("Accept", "text/html;q=0.5, application/json"), ("Accept-Language", "de, en;q=0.5"), ("X-Empty", ""),
        ("Authorization", "Bearer a.b-c_d"), ("Cookie", 'a=1; b="x y"; c='), ("Referer", "https://example.com/?a=b"),
        ("X-Long", "x" * 7_000), ("Origin", "null"), ("Pragma", "no-cache"), ("DNT", "1"), ("X-Latin", "a;b,c:d"),
    )),
    "a DELETE": Request("/seen", "DELETE"),
    "a DELETE with a body": Request("/seen", "DELETE", JSON, b'{"ids": [1]}'),
    "an OPTIONS": Request("/seen", "OPTIONS"),
    "a POST without a body": Request("/seen", "POST"),
    "a POST of an empty body": Request("/seen", "POST", JSON, b""),
    "a POST of a form": Request("/seen", "POST", FORM, b"a=1&b=%20+"),
    "a PUT": Request("/seen", "PUT", JSON, b'{"a": 1}'),
    "a PATCH": Request("/seen", "PATCH", JSON, b'{"a": 1}'),
    "a GET with a body": Request("/seen", "GET", JSON, b'{"query": {}}'),
    "a large POST": Request("/seen", "POST", JSON, LARGE),
    "a large POST that asks first": Request("/seen", "POST", (("Expect", "100-continue"),), LARGE),
    "a POST in chunks": Request("/seen", "POST", JSON, LARGE, chunked=True),
    "several cookies": Request("/cookies"),
    "a relative redirect": Request("/redirect/relative"),
    "a redirect to an address that the application makes": Request("/redirect/absolute"),
    "a HEAD": Request("/status/200", "HEAD"),
    "a HEAD of a stream": Request("/stream", "HEAD"),
    "a stream": Request("/stream"),
    **{f"status {code}": Request(f"/status/{code}") for code in (201, 204, 206, 304, 400, 401, 404, 429, 500, 503)},
    "a HEAD of an error": Request("/status/404", "HEAD"),
}  # fmt: skip


def run(report: Report, certificate: Certificate) -> None:
    with clients(certificate.cert) as all_clients:
        for name, start in (("gunicorn", gunicorn), ("uvicorn", uvicorn), ("Node.js", node)):
            with behind(certificate, name, start) as pair:
                judge(report, pair, all_clients, REQUESTS)
        # Without the gateway only clients of HTTP/2 reach such a server.
        curls = [client for client in all_clients if client.name.startswith("curl")]
        directly = next(curl.send for curl in curls if curl.name == "curl, h2")
        start_h2 = partial(node, protocol="h2")
        with behind(certificate, "Node.js with HTTP/2", start_h2, upstream_options={"protocol": "h2"}) as pair:
            judge(report, pair, [replace(curl, direct=directly) for curl in curls], REQUESTS)
