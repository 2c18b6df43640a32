"""The OpenAI and Anthropic SDKs against a mock, under token and spending limits."""

import asyncio
import json
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from itertools import takewhile
from pathlib import Path
from typing import Any

import anthropic
import openai

from certificates import Certificate
from conformance.report import Report
from llm_mock import Call, Json, Mock, budget_rules
from processes import Weir, gateway_config, log_file, url, wait_until, weir_binary

BUDGET, HOLD = 1_000_000, 50_000
CALL = Call(cache_read=5000, cache_write=300, text='"usage": {"output_tokens": 1} \u00e9')
DENIAL = "API rate limit exceeded for `budget` ($1/month)"
PROMPT: Any = [{"role": "user", "content": "hello"}]


@dataclass(frozen=True)
class Sdks:
    """Each method makes one call with the default options, and returns its events. The SDKs validate their types."""

    url: str
    team: str
    call: Call

    def options(self) -> dict[str, Any]:
        headers = {"x-team": self.team, "x-call": self.call.header()}
        return {"api_key": "test", "default_headers": headers, "_strict_response_validation": True}

    def openai(self) -> Any:
        return openai.OpenAI(base_url=f"{self.url}/v1", **self.options())

    def anthropic(self) -> Any:
        return anthropic.Anthropic(base_url=self.url, **self.options())

    def chat(self) -> list[Any]:
        return [self.openai().chat.completions.create(model="large", messages=PROMPT)]

    def chat_stream(self) -> list[Any]:
        return list(self.openai().chat.completions.create(model="large", messages=PROMPT, stream=True))

    def chat_stream_with_usage(self) -> list[Any]:
        options = {"stream": True, "stream_options": {"include_usage": True}}
        return list(self.openai().chat.completions.create(model="large", messages=PROMPT, **options))

    def chat_stream_until_finished(self) -> list[Any]:
        with self.openai().chat.completions.create(model="large", messages=PROMPT, stream=True) as stream:
            return list(takewhile(lambda chunk: not chunk.choices[0].finish_reason, stream))

    def responses(self) -> list[Any]:
        return [self.openai().responses.create(model="large", input="hello")]

    def responses_stream(self) -> list[Any]:
        return list(self.openai().responses.create(model="large", input="hello", stream=True))

    def embeddings(self) -> list[Any]:
        return [self.openai().embeddings.create(model="large", input="hello")]

    def messages(self) -> list[Any]:
        return [self.anthropic().messages.create(model="large", max_tokens=100, messages=PROMPT)]

    def messages_stream(self) -> list[Any]:
        return list(self.anthropic().messages.create(model="large", max_tokens=100, messages=PROMPT, stream=True))

    def abandoned_stream(self) -> None:
        with self.anthropic().messages.create(model="large", max_tokens=100, messages=PROMPT, stream=True) as stream:
            next(iter(stream))


def check_usage(report: Report, weir: Weir, mock: Mock, logged: Callable[[str], list[Json]]) -> None:
    chats = ("chat", "chat_stream", "chat_stream_with_usage", "chat_stream_until_finished")
    for name in (*chats, "responses", "responses_stream", "embeddings", "messages", "messages_stream"):
        call = Call(output=0) if name == "embeddings" else CALL
        direct, proxied = (
            [event.model_dump() for event in getattr(sdks, name)()]
            for sdks in (Sdks(url(mock.address), "direct", call), Sdks(weir.url, name, call))
        )
        report.check(f"{name}: the SDK receives the same events", proxied == direct != [], f"{len(proxied)} events")
        (line,) = logged(name)
        charged = {"tokens": mock.tokens[name], "budget": mock.cost[name]}, call.model, None
        report.equal(f"{name}: its usage is charged", (line["cost"], line["model"], line.get("estimated")), charged)


def check_estimates(report: Report, weir: Weir, logged: Callable[[str], list[Json]]) -> None:
    Sdks(f"{weir.url}/unread", "no-usage", CALL).chat_stream()
    (line,) = logged("no-usage")
    report.equal(
        "a stream without `llm` costs the hold", (line["cost"]["budget"], line["estimated"]), (HOLD, "missing")
    )
    Sdks(weir.url, "abandoned", Call(input=100_000, gate="closed")).abandoned_stream()
    (line,) = logged("abandoned")
    found = (line["cost"]["budget"], line["estimated"])
    report.equal("an abandoned stream costs its reported input", found, (200_010, "disconnect"))
    report.equal("both are counted", weir.metric("weir_rule_cost_estimates_total", 'rule="budget"'), 2)
    report.equal("the missing usage is a problem", weir.metric("weir_problems", "cost-unreadable"), 1)


def attempt(call: Callable[[], object], errors: list[Any]) -> None:
    try:
        call()
    except (openai.RateLimitError, anthropic.RateLimitError) as error:
        errors.append(error)


def check_denials(report: Report, weir: Weir, logged: Callable[[str], list[Json]]) -> None:
    for name in ("chat", "messages"):
        call = getattr(Sdks(weir.url, f"spent-{name}", replace(CALL, output=BUDGET // 10)), name)
        call()
        logged(f"spent-{name}")
        errors: list[Any] = []
        # A daemon thread, because an SDK that follows Retry-After would sleep until the end of the month.
        thread = threading.Thread(target=attempt, args=(call, errors), daemon=True)
        began = time.monotonic()
        thread.start()
        thread.join(90)
        waits = [error.response.headers["retry-after"] for error in errors]
        detail = f"after {time.monotonic() - began:.2f} s, with Retry-After {waits}"
        report.check(f"{name}: a spent monthly budget raises RateLimitError", len(errors) == 1, detail)
        report.check(f"{name}: the error names the budget", DENIAL in str(errors), str(errors))
    script = ["node", str(Path(__file__).with_name("llm_error.cjs")), weir.url, "spent-chat"]
    printed = subprocess.run(script, capture_output=True, text=True, timeout=90, check=True).stdout.strip()
    report.equal("Node.js shows the budget", printed, f"RateLimitError insufficient_quota: 429 {DENIAL}")


def check_commands(report: Report, weir: Weir) -> None:
    """Commands read and print dollars, and JSON and CSV keep their integers."""
    for command, expected in (
        ("limits", "$1/month"),
        ("limits --json", '"1000000/month"'),
        ("limits show chat", "$0.00475 of $1/month"),
        ("limits top", "$0.05 of $1/month"),
        ("usage --rule budget --format table", "chat - $0.00475 $1 month"),
        ("usage --rule budget", ",4750,1000000"),
        ("limits set budget $2.50/month --client chat", "chat has $2.50/month"),
        ("limits set budget $3/month --keep --dry-run", "still $1/month"),
        ("limits set budget $3/month", "budget: $3/month, active"),
        ("limits set budget $0.01/month", "a cost of $0.05 per request exceeds the limit of $0.01"),
        ("limits set tokens $3/year", "`hits.usage: cost`"),
        ("limits set tokens $3/year --client chat", "`hits.usage: cost`"),
    ):
        argv = [str(weir_binary()), *command.split(), "--admin", "{}:{}".format(*weir.admin)]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
        printed = " ".join((done.stdout + done.stderr).split())
        report.check(f"weir {command}", expected in printed, expected if expected in printed else printed)


def run(report: Report, certificate: Certificate) -> None:
    async def serve_during_checks() -> None:
        mock = Mock()
        mock.gates["closed"] = asyncio.Semaphore(0)
        server = await mock.start()
        await asyncio.to_thread(check_all, report, mock)
        server.close()

    asyncio.run(serve_during_checks())


def check_all(report: Report, mock: Mock) -> None:
    log = log_file("llm.", ".jsonl")

    def logged(team: str) -> list[Json]:
        def read() -> list[Json]:
            lines = map(json.loads, log.read_text().split("\n")[:-1])
            return [line for line in lines if line["counted"].endswith(team)]

        return wait_until(f"the access log has {team}", read)

    access_log = {"format": "json", "path": str(log)}
    routes = [
        {"name": "llm", "upstream": "app", "llm": "on"},
        {"name": "unread", "upstream": "app", "path_prefix": "/unread", "strip_prefix": True},
    ]
    rules = [{**rule, "report": True} for rule in budget_rules(BUDGET, HOLD)]
    config = gateway_config(mock.address, rules=rules, routes=routes, access_log=access_log)
    with Weir(config) as weir:
        check_usage(report, weir, mock, logged)
        check_estimates(report, weir, logged)
        check_denials(report, weir, logged)
        check_commands(report, weir)
    report.equal("the upstream is asked not to compress", mock.encodings, {"identity"})
