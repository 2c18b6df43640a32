"""Uploads that are refused while they come: every client has to get to read why (RFC 9112 §9.6)."""

from dataclasses import replace

from certificates import Certificate
from conformance.report import Report
from processes import NEVER_DENIES

from .clients import FAILURES, Client, clients
from .exchange import Request
from .judge import judge as compare_all
from .judge import record
from .servers import Pair, behind, gunicorn, node, uvicorn

# More than the buffers between two sockets take.
BODY = bytes(32 << 20)

# Routes on which a gateway refuses requests; on the first, all but one in a year.
REFUSING = {
    "rules": [
        {"name": "per-client", "by": "ip", "windows": [NEVER_DENIES]},
        {"name": "uploads", "by": "ip", "windows": ["1/year"], "route": "limited"},
    ],
    "routes": [
        {"name": "limited", "path_prefix": "/limited", "upstream": "app", "cors": {"origins": "*"}},
        {"name": "closed", "path_prefix": "/closed", "upstream": "app", "auth": "on"},
        {"name": "small", "path_prefix": "/seen/small", "upstream": "app", "body_bytes_max": 1000},
        {"name": "app", "upstream": "app"},
    ],
}
REFUSED = {
    429: Request("/limited", "POST", body=BODY),
    401: Request("/closed", "POST", body=BODY),
    413: Request("/seen/small", "POST", body=BODY),
}


def run(report: Report, certificate: Certificate) -> None:
    with clients(certificate.cert) as all_clients:
        # httpx over HTTP/2 fails with every server that ends a stream before the client has.
        able = [client for client in all_clients if not client.name.startswith("httpx, h2")]
        with behind(certificate, "Node.js", node, **REFUSING) as pair:
            # All clients have the same address, and with this the limit is used up.
            able[0].send(pair.through("http"), Request("/limited"))
            for status, request in REFUSED.items():
                asking = replace(request, fields=(("Expect", "100-continue"),))
                judge(report, pair, able, status, f"{status} to an upload", request)
                judge(report, pair, able, status, f"{status} to an upload in chunks", replace(request, chunked=True))
                judge(report, pair, able, status, f"{status} to an upload that asks first", asking)
        for name, start in (("gunicorn", gunicorn), ("uvicorn", uvicorn), ("Node.js", node)):
            with behind(certificate, name, start) as pair:
                compare_all(
                    report, pair, able, {"an upload that it refuses": Request("/status/401", "POST", body=BODY)}
                )


def judge(report: Report, pair: Pair, clients: list[Client], status: int, name: str, request: Request) -> None:
    """Every client reads the status, and is served again."""
    faults: dict[str, list[str]] = {}
    for client in clients:
        base = pair.through(client.scheme)
        try:
            found = str([client.send(base, sent).status for sent in (request, Request("/seen"))])
        except FAILURES as error:
            found = str(error)[-200:]
        if found != str([status, 200]):
            faults.setdefault(found, []).append(client.name)
    record(report, name, faults)
