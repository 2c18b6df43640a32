"""A table of requests, sent by every client with and without the gateway."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import repeat

from conformance.curl import Response
from conformance.report import Report

from .clients import FAILURES, Client, Send
from .exchange import BASE, Request, differences
from .servers import Pair


def judge(report: Report, pair: Pair, clients: list[Client], requests: dict[str, Request]) -> None:
    """Records for each request, by its name, which clients notice the gateway and by what."""
    for name, request in requests.items():
        # Clients that would send the same directly share the answer.
        direct = {send: outcome(send, pair.direct, request) for send in {client.direct for client in clients}}
        faults: dict[str, list[str]] = {}
        with ThreadPoolExecutor(len(clients)) as pool:
            bases = [pair.through(client.scheme) for client in clients]
            answers = pool.map(outcome, [client.send for client in clients], bases, repeat(request))
            for client, base, answer in zip(clients, bases, answers, strict=True):
                if found := compare(direct[client.direct], answer, (pair.direct, base)):
                    faults.setdefault(found, []).append(client.name)
        record(report, f"{pair.name}: {name}", faults)


def outcome(send: Send, base: str, request: Request) -> Response | str:
    """The response, or why the client has none."""
    try:
        fields = tuple((name, value.replace(BASE, base)) for name, value in request.fields)
        return send(base, replace(request, fields=fields))
    except FAILURES as error:
        return str(error).rpartition("curl: ")[2][-200:]


def compare(direct: Response | str, through: Response | str, bases: tuple[str, str]) -> str:
    """What a client notices of the gateway."""
    if isinstance(direct, str):
        return f"without the gateway: {direct}"
    return through if isinstance(through, str) else "; ".join(differences(direct, through, bases))


def record(report: Report, name: str, faults: dict[str, list[str]]) -> None:
    """Records a check, which holds without faults; each has the names of those that found it."""
    report.check(name, not faults, " | ".join(f"{', '.join(who)}: {what}" for what, who in faults.items()))
