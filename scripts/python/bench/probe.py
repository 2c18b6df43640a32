"""Whether a contestant does all that it is measured with."""

from __future__ import annotations

import subprocess
from email.parser import BytesHeaderParser

from .contestants import BODIES, HOST, PATH, Contestant, text_of
from .load import LoadError


def probe(contestant: Contestant) -> None:
    """Over each protocol: bodies come whole, the upstream is told of the client, others' paths have no route, and the
    limit counts, where its proxy tells of that."""

    def demand(what: str, holds: bool) -> None:
        if not holds:
            raise LoadError(f"{contestant.name}, {scheme}: it is not so that {what}")

    for scheme, version in (("http", "HTTP/1.1"), ("https", "HTTP/2")):
        remaining = []
        for name, whole in BODIES.items():
            status, fields, body = fetch(contestant, scheme, f"{PATH}/{name}")
            demand(f"the {name} body comes whole", status == [version, "200"] and body == whole)
            remaining.append(fields.get("ratelimit-remaining"))
        _, fields, body = fetch(contestant, scheme, f"{PATH}/told")
        demand("the upstream knows client and request", body.decode() == f"127.0.0.1 {fields.get('x-request-id')}")
        demand("the response says its way", "via" in fields)
        demand("another path has no route", fetch(contestant, scheme, "/elsewhere")[0][1] == "404")
        demand("the limit counts", contestant.name != "Weir" or len(set(remaining)) > 1)


def fetch(contestant: Contestant, scheme: str, path: str) -> tuple[list[str], dict[str, str], bytes]:
    """Version and status, the fields, and the body."""
    address = contestant.plain if scheme == "http" else contestant.tls
    options = ["--silent", "--include", "--insecure", "--noproxy", "*", "--connect-to", f"::{text_of(address)}"]
    answer = subprocess.run(["curl", *options, f"{scheme}://{HOST}{path}"], capture_output=True, check=True).stdout
    head, _, body = answer.partition(b"\r\n\r\n")
    status, _, lines = head.partition(b"\r\n")
    fields = {name.lower(): value for name, value in BytesHeaderParser().parsebytes(lines).items()}
    return status.decode().split()[:2], fields, body
