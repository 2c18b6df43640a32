"""A request as any client can send it, and what differs between two answers to it."""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote

from conformance.curl import Response

# What a gateway says to the server behind it of the client and of itself.
SAID_BY_GATEWAY = {
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
    "x-request-id",
}
# Of one connection (RFC 9110 §7.6.1) or answered by the gateway (§10.1.1), so different on both sides of it.
OF_CONNECTION = {"connection", "expect", "http2-settings", "keep-alive", "te", "upgrade"}
# Stands for the URL that a request is sent to, without a path.
BASE = "BASE"


@dataclass(frozen=True)
class Request:
    """What a client is told to send."""

    path: str
    method: str = "GET"
    fields: tuple[tuple[str, str], ...] = ()
    body: bytes | None = None
    chunked: bool = False


def differences(direct: Response, through: Response, bases: tuple[str, str]) -> list[str]:
    """What a client notices of the gateway. `bases` are the URLs that it was sent to: a server names itself by them."""
    wanted, found = (_without_base(answer, base) for answer, base in zip((direct, through), bases, strict=True))
    if found.status != wanted.status:
        # Then all else differs, too.
        return [f"status {found.status}, not {wanted.status}: {_reason(found.body)}"]
    faults = [*_unequal("", _by_name(found.end_to_end()), _by_name(wanted.end_to_end()))]
    if found.body != wanted.body:
        try:
            faults += _unequal("the server sees ", _seen(found.body), _seen(wanted.body))
        except ValueError, KeyError, TypeError:
            faults.append(f"body {_short(found.body)}, not {_short(wanted.body)}")
    return faults


def _without_base(response: Response, base: str) -> Response:
    """The response with a placeholder for where it came from."""
    host = base.partition("://")[2]

    def neutral(text: str) -> str:
        return text.replace(base, BASE).replace(host, "HOST")

    fields = [
        (name, neutral(value)) for name, value in response.fields if name not in OF_CONNECTION | {"content-length"}
    ]
    if (length := _length(response)) is not None:
        fields.append(("content-length", length))
    body = response.body.replace(base.encode(), BASE.encode()).replace(host.encode(), b"HOST")
    return replace(response, fields=fields, body=body)


def _length(response: Response) -> str | None:
    """What the response says of its length, where that counts (RFC 9112 §6.3)."""
    lengths = {int(value) for value in response.values("content-length")}
    # To have nothing is the same with and without a length.
    if lengths <= {0} or response.status == 204 or response.values("transfer-encoding"):
        return None
    return "that of the body" if lengths == {len(response.body)} else str(lengths)


def _by_name(fields: Iterable[Iterable[str]]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for name, value in fields:
        found.setdefault(name, []).append(value)
    return found


def _seen(body: bytes) -> dict[str, Any]:
    """What an application says that it was sent, without what has to differ."""
    seen: dict[str, Any] = json.loads(body)
    fields = _by_name(seen.pop("fields"))
    seen |= {name: _as_browsers_send(seen[name]) for name in ("target", "url") if name in seen}
    if "transfer-encoding" in fields:
        fields["transfer-encoding"] = [coding.lower() for coding in fields["transfer-encoding"]]
    if fields.get("content-length") == ["0"]:
        # To have no body is the same with and without it (RFC 9112 §6.3).
        del fields["content-length"]
    return seen | {name: values for name, values in fields.items() if name not in SAID_BY_GATEWAY | OF_CONNECTION}


def _as_browsers_send(target: str) -> str:
    """With those characters percent-encoded that browsers encode, and the gateway for other clients."""
    path, mark, query = target.partition("?")
    path, query = re.sub("[{}`]", _encoded, path), re.sub('["<>]', _encoded, query)
    return path + mark + query


def _encoded(found: re.Match[str]) -> str:
    return quote(found[0])


def _unequal(what: str, found: dict[str, Any], wanted: dict[str, Any]) -> Iterator[str]:
    for name in sorted(found.keys() | wanted.keys()):
        if found.get(name) != wanted.get(name):
            yield f"{what}{name} {_short(found.get(name))}, not {_short(wanted.get(name))}"


def _reason(body: bytes) -> str:
    """The beginning of an error page, or what the gateway says in its own."""
    said = re.search(rb'"message":("[^"]*")', body)
    return said[1].decode() if said else _short(body)


def _short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 120 else f"{text[:100]}… ({len(text)} characters)"
