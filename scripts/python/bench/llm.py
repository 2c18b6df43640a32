"""Measures the accuracy and the overhead of `hits.usage`."""

import argparse
import asyncio
import json
import random
import resource
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from statistics import median

from conformance.report import Report
from llm_mock import APIS, CHAT, EMBEDDINGS, MESSAGES, MODELS, Call, Json, Mock, budget_rules, read_head
from processes import NEVER_DENIES, Weir, gateway_config, wait_until

HOLD, AMPLE = 50_000, 1_000_000_000
METERED = budget_rules(AMPLE, 1)
UNMETERED = [{"name": rule["name"], "by": rule["by"], "windows": NEVER_DENIES} for rule in METERED]


@dataclass
class Client:
    """One keep-alive connection. An SDK would use more CPU than the gateway."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    @classmethod
    async def to(cls, weir: Weir) -> Client:
        return cls(*await asyncio.open_connection(*weir.address))

    async def begin(self, team: str, call: Call, path: str = CHAT, stream: bool = True) -> tuple[str, dict[str, str]]:
        options = {"stream_options": {"include_usage": True}} if path == CHAT else {}
        return await self.post(team, call, path, json.dumps({"stream": stream, **options}))

    async def post(self, team: str, call: Call, path: str, body: str) -> tuple[str, dict[str, str]]:
        headers = f"Host: llm\r\nx-team: {team}\r\nx-call: {call.header()}\r\nContent-Length: {len(body)}"
        self.writer.write(f"POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}".encode())
        return await read_head(self.reader)

    async def event(self) -> None:
        await self.reader.readuntil(b"\n\n\r\n")

    async def finish(self, headers: dict[str, str]) -> None:
        if "content-length" in headers:
            await self.reader.readexactly(int(headers["content-length"]))
            return
        while size := int(await self.reader.readline(), 16):
            await self.reader.readexactly(size + 2)
        await self.reader.readline()

    async def ask(self, team: str, call: Call, path: str = CHAT, stream: bool = True) -> dict[str, str]:
        status, headers = await self.begin(team, call, path, stream)
        await self.finish(headers)
        if int(status) != call.status:
            raise RuntimeError(f"status {status} for {call}")
        return headers


@contextmanager
def cluster(mock: Mock, rules: list[Json], size: int, **sections: Json | list[Json]) -> Iterator[list[Weir]]:
    with ExitStack() as stack:
        nodes: list[Weir] = []
        for number in range(size):
            seeds = ["{}:{}".format(*node.gossip) for node in nodes]
            config = gateway_config(
                mock.address, rules=rules, node_id=f"n{number}", cluster={"seeds": seeds}, **sections
            )
            config["proxy"] = {"workers": 1, "drain_timeout": "0s"}
            config["upstreams"][0]["connections_max"] = 10_000
            nodes.append(stack.enter_context(Weir(config)))
        wait_until("the nodes have joined", lambda: all(node.metric("weir_peers_live") == size - 1 for node in nodes))
        yield nodes


def random_call(rng: random.Random, path: str) -> Call:
    """Costs less than HOLD."""
    call = Call(rng.choice(list(MODELS)), rng.randint(1, 8000), output=0, status=rng.choices([200, 429], [19, 1])[0])
    if path == EMBEDDINGS:
        return call
    cache_read, cache_write = rng.choice([0, rng.randint(1, 50_000)]), rng.choice([0, 1024])
    text = rng.choice([" word", '"usage": {"input_tokens": 1}', "\\\u00e9\n"])
    return replace(call, cache_read=cache_read, cache_write=cache_write, output=rng.randint(1, 2000), text=text)


async def totals(report: Report, mock: Mock) -> None:
    rng, teams = random.Random(1), [f"team-{number}" for number in range(20)]
    paths = rng.choices(list(APIS), k=10_000)
    calls = iter([(rng.choice(teams), random_call(rng, path), path, rng.random() < 0.6) for path in paths])

    async def send(node: Weir) -> None:
        client = await Client.to(node)
        for call in calls:
            await client.ask(*call)
        client.writer.close()

    async def charged(node: Weir) -> dict[str, tuple[int, int]]:
        client, found = await Client.to(node), {}
        for team in teams:
            # An error is free, and its headers show the remaining hits after the holds.
            headers = await client.ask(team, Call(status=500))
            tokens, cost = (int(headers[f"x-ratelimit-remaining-{period}"]) for period in ("year", "month"))
            found[team] = (AMPLE - 2000 - tokens, AMPLE - HOLD - cost)
        client.writer.close()
        return found

    # By default, nodes do not replicate changes that are tiny next to the limit.
    with cluster(mock, budget_rules(AMPLE, HOLD), 3, sync={"epsilon": 0}) as nodes:
        await asyncio.gather(*(send(node) for node in nodes * 10))
        expected = {team: (mock.tokens[team], mock.cost[team]) for team in teams}
        tokens, cost = map(sum, zip(*expected.values(), strict=True))
        for number, node in enumerate(nodes):
            deadline = time.monotonic() + 30
            while (found := await charged(node)) != expected and time.monotonic() < deadline:
                await asyncio.sleep(0.2)
            report.equal(
                f"node {number} has the mock's {tokens:,} tokens and cost of {cost:,}, by team", found, expected
            )
        report.equal("estimates", sum(node.metric("weir_rule_cost_estimates_total") for node in nodes), 0)


async def budget(report: Report, mock: Mock) -> None:
    limit, rng = 10_000_000, random.Random(2)

    async def stream(node: Weir, team: str, call: Call, answered: asyncio.Barrier) -> bool:
        client = await Client.to(node)
        status, headers = await client.begin(team, call)
        await answered.wait()
        await client.finish(headers)
        client.writer.close()
        return status == "200"

    async def wave(nodes: list[Weir], team: str, is_full_cost: bool) -> int:
        """No stream ends before all 200 have their status."""
        gate = mock.gates[team] = asyncio.Semaphore(0)
        answered = asyncio.Barrier(201)
        outputs = [HOLD // 10 if is_full_cost else rng.randint(1, HOLD // 10) for _ in range(200)]
        calls = [Call(input=0, output=output, gate=team) for output in outputs]
        streams = asyncio.gather(*(stream(nodes[at % 3], team, call, answered) for at, call in enumerate(calls)))
        await answered.wait()
        for _ in range(2000):
            gate.release()
        return sum(await streams)

    with cluster(mock, budget_rules(limit, HOLD), 3) as nodes:
        for trial in range(10):
            team, room = f"spent-{trial}", rng.randint(2 * HOLD, 20 * HOLD)
            client = await Client.to(nodes[trial % 3])
            await client.ask(team, Call(input=0, output=(limit - room) // 10))
            client.writer.close()
            passed = [await wave(nodes, team, trial % 2 == 0) for _ in range(3)]
            detail = f"room for {room // HOLD} holds, {passed} passed, {mock.cost[team]:,} of {limit:,} spent"
            report.check(
                "three waves of 200 streams stay within the budget", passed[0] > 0 and mock.cost[team] <= limit, detail
            )


@contextmanager
def pair(mock: Mock) -> Iterator[tuple[Weir, Weir]]:
    """A node with two ordinary rules, and one whose two rules have `hits.usage`."""
    with cluster(mock, UNMETERED, 1) as (without,), cluster(mock, METERED, 1) as (metered,):
        yield without, metered


async def paced(mock: Mock, node: Weir, name: str, path: str, events: int) -> list[float]:
    """Streams one event at a time, as a model does. Returns the seconds from the mock to the client for each."""
    client, times = await Client.to(node), []
    gate = mock.gates[name] = asyncio.Semaphore(0)
    _, headers = await client.begin("pace", Call(deltas=events, gate=name), path)
    await client.event()
    for _ in range(events - 1):
        began = time.perf_counter()
        gate.release()
        await client.event()
        times.append(time.perf_counter() - began)
    for _ in range(10):
        gate.release()
    await client.finish(headers)
    client.writer.close()
    return times


async def delay(report: Report, mock: Mock) -> None:
    with pair(mock) as nodes:
        times: tuple[list[float], list[float]] = [], []
        for _ in range(10):
            for node, found in zip(nodes, times, strict=True):
                found += await paced(mock, node, "delay", CHAT, 500)
        without, metered = (median(found) * 1000 for found in times)
        detail = f"{metered - without:.4f} ms (medians {without:.4f} and {metered:.4f})"
        report.check("added delay per event is under 0.1 ms", metered - without < 0.1, detail)


async def memory(report: Report, mock: Mock) -> None:
    mock.gates["closed"] = asyncio.Semaphore(0)

    async def bytes_per_stream(node: Weir) -> float:
        clients, sizes = [], []
        for _ in range(8):
            for _ in range(400):
                clients.append(await Client.to(node))
                await clients[-1].begin("memory", Call(gate="closed"))
                await clients[-1].event()
            sizes.append(node.resident_bytes())
        for client in clients:
            client.writer.close()
        # The median leaves out the steps in which the allocator grows its own tables.
        return median(after - before for before, after in pairwise(sizes)) / 400

    with pair(mock) as nodes:
        without, metered = [await bytes_per_stream(node) for node in nodes]
    detail = f"{metered - without:.0f} bytes ({without:.0f} and {metered:.0f})"
    report.check("added memory per stream is under 1 KiB", metered - without < 1024, detail)


def cpu_nanoseconds(node: Weir) -> int:
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{node.pid}/task").glob("*/schedstat"))


async def cpu(report: Report, mock: Mock) -> None:
    streams, events = 20, 300

    async def at_once(node: Weir, path: str) -> None:
        client = await Client.to(node)
        await client.ask("burst", Call(deltas=events), path)
        client.writer.close()

    with pair(mock) as nodes:
        for path, is_paced in ((CHAT, True), (MESSAGES, True), (CHAT, False)):
            rounds: list[list[float]] = []
            for _ in range(15):
                rounds.append([])
                for node in nodes:
                    before = cpu_nanoseconds(node)
                    if is_paced:
                        await asyncio.gather(*(paced(mock, node, f"cpu-{n}", path, events) for n in range(streams)))
                    else:
                        await asyncio.gather(*(at_once(node, path) for _ in range(streams)))
                    rounds[-1].append((cpu_nanoseconds(node) - before) / streams / events / 1000)
            ratio = median(metered / without for without, metered in rounds)
            detail = "{:.3f} ({:.2f} and {:.2f} µs per event)".format(ratio, *map(median, zip(*rounds, strict=True)))
            if is_paced:
                report.check(f"CPU ratio for {path} is at most 1.15", ratio <= 1.15, detail)
            else:
                print(f"       CPU ratio for {path} with all events in one write: {detail}")


async def request(report: Report, mock: Mock) -> None:
    """A conversation of 1 MB in turns of source code, with and without `llm: on`."""
    turn = {"role": "user", "content": Path(__file__).read_text()[:2000]}
    body = json.dumps({"messages": [turn] * (1_000_000 // len(json.dumps(turn))), "model": "large", "stream": True})
    routes = [{"name": name, "headers": {"x-team": name}, "upstream": "app", "llm": name} for name in ("off", "on")]
    with cluster(mock, METERED, 1, routes=routes) as (node,):
        client = await Client.to(node)
        rounds: dict[str, list[tuple[float, float]]] = {"off": [], "on": []}
        for name in list(rounds) * 200:
            before, began = cpu_nanoseconds(node), time.perf_counter()
            status, headers = await client.post(name, Call(input=1, output=1), CHAT, body)
            await client.finish(headers)
            if status != "200":
                raise RuntimeError(f"status {status}")
            rounds[name].append(((time.perf_counter() - began) * 1000, (cpu_nanoseconds(node) - before) / 1e6))
        client.writer.close()
    for at, kind in enumerate(("latency", "CPU time")):
        without, read = (median(times[at] for times in found) for found in rounds.values())
        detail = f"{read - without:.3f} ms (medians {without:.3f} and {read:.3f})"
        report.check(f"added {kind} for a request of 1 MB is at most 1 ms", read - without <= 1, detail)


PARTS = {part.__name__: part for part in (totals, budget, delay, memory, cpu, request)}


async def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/benches/llm", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)}")
    parts = parser.parse_args().parts or list(PARTS)
    if unknown := set(parts) - set(PARTS):
        parser.error(f"unknown part {unknown.pop()}")
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    report, mock = Report("llm"), Mock()
    server = await mock.start()
    for part in parts:
        print(f"{part}:", flush=True)
        await PARTS[part](report, mock)
    server.close()
    return 1 if report.failed else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
