"""A mock of the OpenAI and Anthropic APIs, which keeps its own account of tokens and money for each team."""

import asyncio
import json
import math
import socket
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass
from fractions import Fraction
from typing import Any

from processes import LOOPBACK, Address

Json = dict[str, Any]

CHAT, RESPONSES, EMBEDDINGS, MESSAGES = "/v1/chat/completions", "/v1/responses", "/v1/embeddings", "/v1/messages"
PRICES = {
    "large": {"input": 2, "cache_read": 0.2, "cache_write": 2.5, "output": 10},
    "large-mini": {"input": 0.15, "cache_read": 0.075, "cache_write": 0.15, "output": 0.6},
}
# The price of each model that the mock serves.
MODELS = {"large-2026-01-01": "large", "large-mini-2026-01-01": "large-mini"}


@dataclass(frozen=True)
class Call:
    """The response that a client requests in the header `x-call`."""

    model: str = "large-2026-01-01"
    input: int = 1000
    cache_read: int = 0
    cache_write: int = 0
    output: int = 100
    text: str = " word"
    deltas: int = 3
    status: int = 200
    # The name of a semaphore in `Mock.gates`. Each event after the first waits for it.
    gate: str = ""

    def header(self) -> str:
        return json.dumps(asdict(self))

    def tokens(self) -> int:
        return self.input + self.cache_write + self.output

    def cost(self) -> int:
        """In millionths of the currency."""
        prices = PRICES[MODELS[self.model]].items()
        return math.ceil(sum(Fraction(str(price)) * getattr(self, kind) for kind, price in prices))

    def openai_usage(self, input_name: str, output_name: str) -> Json:
        total_input = self.input + self.cache_read + self.cache_write
        return {
            input_name: total_input,
            output_name: self.output,
            "total_tokens": total_input + self.output,
            f"{input_name}_details": {"cached_tokens": self.cache_read, "cache_write_tokens": self.cache_write},
            f"{output_name}_details": {"reasoning_tokens": self.output // 2},
        }


def event(data: Json) -> str:
    name = f"event: {data['type']}\n" if "type" in data else ""
    return f"{name}data: {json.dumps(data, separators=(',', ':'))}\n\n"


def chat(call: Call, request: Json) -> Iterator[str]:
    common = {"id": "chatcmpl-" + "a" * 29, "created": 1_800_000_000, "model": call.model}
    common |= {"service_tier": "default", "system_fingerprint": "fp_0123456789"}
    choice = {"index": 0, "logprobs": None, "finish_reason": "stop"}
    usage = call.openai_usage("prompt_tokens", "completion_tokens")
    if not request.get("stream"):
        choices = [{**choice, "message": {"role": "assistant", "content": call.text * call.deltas}}]
        yield json.dumps({**common, "object": "chat.completion", "choices": choices, "usage": usage})
        return
    has_usage = request.get("stream_options", {}).get("include_usage")
    chunk = {**common, "object": "chat.completion.chunk", "choices": [], **({"usage": None} if has_usage else {})}
    delta = event({**chunk, "choices": [{**choice, "delta": {"content": call.text}, "finish_reason": None}]})
    yield from [delta] * call.deltas
    yield event({**chunk, "choices": [{**choice, "delta": {}}]})
    if has_usage:
        yield event({**chunk, "usage": usage})
    yield "data: [DONE]\n\n"


def responses(call: Call, request: Json) -> Iterator[str]:
    part = {"type": "output_text", "text": call.text * call.deltas, "annotations": []}
    item = {"id": "msg_1", "type": "message", "role": "assistant", "status": "completed", "content": [part]}
    empty = {"id": "resp_1", "object": "response", "created_at": 1_800_000_000, "model": call.model, "usage": None}
    empty |= {"output": [], "parallel_tool_calls": True, "tool_choice": "auto", "tools": []}
    whole = {**empty, "output": [item], "usage": call.openai_usage("input_tokens", "output_tokens")}
    if not request.get("stream"):
        yield json.dumps(whole)
        return
    place = {"item_id": "msg_1", "output_index": 0, "content_index": 0, "logprobs": []}
    events: list[Json] = [
        {"type": "response.created", "response": empty},
        *[{"type": "response.output_text.delta", **place, "delta": call.text}] * call.deltas,
        {"type": "response.output_text.done", **place, "text": part["text"]},
        {"type": "response.completed", "response": whole},
    ]
    yield from (event({**data, "sequence_number": number}) for number, data in enumerate(events))


def embeddings(call: Call, _: Json) -> Iterator[str]:
    data = [{"object": "embedding", "index": 0, "embedding": [-0.0123] * 256}]
    usage = {"prompt_tokens": call.input, "total_tokens": call.input}
    yield json.dumps({"object": "list", "data": data, "model": call.model, "usage": usage})


def messages(call: Call, request: Json) -> Iterator[str]:
    usage = {"input_tokens": call.input, "output_tokens": call.output}
    usage |= {"cache_read_input_tokens": call.cache_read, "cache_creation_input_tokens": call.cache_write}
    message = {"id": "msg_1", "type": "message", "role": "assistant", "model": call.model}
    if not request.get("stream"):
        content = [{"type": "text", "text": call.text * call.deltas}]
        yield json.dumps({**message, "content": content, "stop_reason": "end_turn", "usage": usage})
        return
    start = {**message, "content": [], "usage": {**usage, "output_tokens": 1}}
    yield event({"type": "message_start", "message": start})
    yield event({"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}})
    delta = event({"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": call.text}})
    yield from [delta] * call.deltas
    yield event({"type": "content_block_stop", "index": 0})
    end = {"delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": call.output}}
    yield event({"type": "message_delta", **end})
    yield event({"type": "message_stop"})


APIS = {CHAT: chat, RESPONSES: responses, EMBEDDINGS: embeddings, MESSAGES: messages}


async def read_head(reader: asyncio.StreamReader) -> tuple[str, dict[str, str]]:
    """Returns the second word of the start line, which is the path or the status, and the headers."""
    start, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    fields = (line.partition(":") for line in lines)
    return start.split(" ")[1], {name.lower(): value.strip() for name, _, value in fields}


class Mock:
    """The server. The header `x-team` names the account."""

    def __init__(self, host: str = LOOPBACK) -> None:
        self.tokens: Counter[str] = Counter()
        self.cost: Counter[str] = Counter()
        self.gates: dict[str, asyncio.Semaphore] = {}
        self.encodings: set[str] = set()
        self._listener = socket.create_server((host, 0))
        self.address: Address = self._listener.getsockname()

    async def start(self) -> asyncio.Server:
        return await asyncio.start_server(self._serve, sock=self._listener, backlog=4096)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(asyncio.IncompleteReadError, asyncio.CancelledError, ConnectionError):
            while True:
                path, headers = await read_head(reader)
                request = json.loads(await reader.readexactly(int(headers["content-length"])))
                await self._respond(path, headers, request, writer)
        writer.close()

    async def _respond(self, path: str, headers: dict[str, str], request: Json, writer: asyncio.StreamWriter) -> None:
        call = Call(**json.loads(headers["x-call"]))
        if "x-forwarded-for" in headers:
            self.encodings.add(headers.get("accept-encoding", ""))
        parts = ['{"error": {"message": "overloaded"}}']
        if call.status == 200:
            if path != CHAT and "stream_options" in request:
                raise ConnectionError("only chat completions accept `include_usage`")
            parts = list(APIS[path](call, request))
            self.tokens[headers["x-team"]] += call.tokens()
            self.cost[headers["x-team"]] += call.cost()
        kind = "text/event-stream" if len(parts) > 1 else "application/json"
        pending = f"HTTP/1.1 {call.status} X\r\nContent-Type: {kind}\r\nTransfer-Encoding: chunked\r\n\r\n"
        for number, part in enumerate(parts):
            if number > 0 and call.gate:
                writer.write(pending.encode())
                pending = ""
                await self.gates[call.gate].acquire()
            pending += f"{len(part):x}\r\n{part}\r\n"
        writer.write(f"{pending}0\r\n\r\n".encode())
        await writer.drain()


def budget_rules(budget: int, hold: int) -> list[Json]:
    """A token limit that is never reached, and a `budget` for each team."""
    tokens = {"name": "tokens", "windows": "1000000000/year", "hits": {"usage": "tokens", "all": 2000}}
    cost = {"name": "budget", "windows": f"{budget}/month", "hits": {"usage": "cost", "all": hold, "prices": PRICES}}
    return [{**rule, "by": "header:x-team"} for rule in (tokens, cost)]
