"""nginx with files: compression, ranges, conditions, redirects to folders, uploads."""

from certificates import Certificate
from conformance.report import Report

from .clients import clients
from .exchange import Request
from .judge import judge
from .servers import nginx_behind

GZIP = (("Accept-Encoding", "gzip"),)


def ranged(value: str, *more: tuple[str, str]) -> Request:
    return Request("/data.bin", fields=(("Range", value), *more))


REQUESTS = {
    "a page, compressed": Request("/page.html", fields=GZIP),
    "a script, compressed": Request("/script.js", fields=GZIP),
    "a page for a client that takes no coding": Request("/page.html", fields=(("Accept-Encoding", "identity"),)),
    "a HEAD of what would be compressed": Request("/page.html", "HEAD", GZIP),
    "an empty file": Request("/empty.txt"),
    "a large file": Request("/data.bin"),
    "a HEAD of a large file": Request("/data.bin", "HEAD"),
    "a range": ranged("bytes=100-199"),
    "the end of a file": ranged("bytes=-5"),
    "a range beyond the end": ranged("bytes=2000000-"),
    "a range of a changed file": ranged("bytes=0-9", ("If-Range", '"other"')),
    "If-None-Match with any": Request("/small.txt", fields=(("If-None-Match", "*"),)),
    "If-Modified-Since in the future": Request(
        "/small.txt", fields=(("If-Modified-Since", "Tue, 01 Jan 2030 00:00:00 GMT"),)
    ),
    "If-Match that fails": Request("/small.txt", fields=(("If-Match", '"other"'),)),
    "an absolute redirect": Request("/absolute"),
    "a relative redirect": Request("/relative"),
    "a folder without its slash": Request("/folder"),
    "a missing file": Request("/missing"),
    "a missing file, with a dot segment": Request("/folder/../missing"),
    "a PUT of a file": Request("/stored/a%20file.txt", "PUT", body=b"x" * 100_000),
    "a PUT of an empty file": Request("/stored/a%20file.txt", "PUT", body=b""),
    "a PUT of a file in chunks": Request("/stored/a%20file.txt", "PUT", body=b"x" * 100_000, chunked=True),
    "a MKCOL of what exists": Request("/stored/folder/", "MKCOL"),
    "a COPY": Request("/stored/a%20file.txt", "COPY", (("Destination", "/stored/copy.txt"),)),
    "a DELETE of a missing file": Request("/stored/none", "DELETE"),
    "a method that is not allowed": Request("/page.html", "POST", body=b"x"),
    "an upload that is too large": Request("/page.html", "POST", body=bytes(8 << 20)),
}


def run(report: Report, certificate: Certificate) -> None:
    with clients(certificate.cert) as all_clients, nginx_behind(certificate) as pair:
        judge(report, pair, all_clients, REQUESTS)
