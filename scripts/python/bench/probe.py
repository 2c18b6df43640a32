"""Whether a contestant does all that it is measured with."""

import subprocess
import time
from email.parser import BytesHeaderParser

from processes import wait_until

from .contestants import BODIES, ENVOY, HOST, PATH, Contestant, text_of
from .features import CLUSTER_LIMIT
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
            remaining.append(fields.get("ratelimit-remaining") or fields.get("x-ratelimit-remaining"))
        _, fields, body = fetch(contestant, scheme, f"{PATH}/told")
        forwarded = f"127.0.0.1 127.0.0.1 {scheme} {HOST} {fields.get('x-request-id')}"
        demand("the upstream gets the forwarding headers", body.decode() == forwarded)
        demand("the response says its way", "via" in fields)
        demand("another path has no route", fetch(contestant, scheme, "/elsewhere")[0][1] == "404")
        demand("the limit counts", contestant.name not in ("Weir", ENVOY) or len(set(remaining)) > 1)


def probe_replication(cluster: Contestant) -> None:
    """Waits until a limit that was used up on one node is enforced by the others."""

    def is_shared() -> bool:
        client = f"-HX-Client: {time.monotonic_ns() % 10**15}"
        for _ in range(CLUSTER_LIMIT):
            fetch(cluster, "http", f"{PATH}/small", client)
        return all(fetch(peer, "http", f"{PATH}/small", client)[0][1] == "429" for peer in cluster.peers)

    wait_until(f"{cluster.name} replicates its counts", is_shared)


def fetch(contestant: Contestant, scheme: str, path: str, *more: str) -> tuple[list[str], dict[str, str], bytes]:
    """Version and status, the fields, and the body."""
    address = contestant.plain if scheme == "http" else contestant.tls
    options = ["--silent", "--include", "--insecure", "--noproxy", "*", "--connect-to", f"::{text_of(address)}"]
    answer = subprocess.check_output(["curl", *options, *more, f"{scheme}://{HOST}{path}"])
    head, _, body = answer.partition(b"\r\n\r\n")
    status, _, lines = head.partition(b"\r\n")
    fields = {name.lower(): value for name, value in BytesHeaderParser().parsebytes(lines).items()}
    return status.decode().split()[:2], fields, body
