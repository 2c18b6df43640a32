"""The load of each case, and what it cost the proxy."""

from __future__ import annotations

import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from processes import CLOCK_TICKS, CpuTime, Process, url

from .contestants import HOST, PATH, Contestant
from .features import Features


@dataclass(frozen=True)
class Case:
    """What is asked for, by how many connections."""

    name: str
    title: str
    connections: int = 64
    streams: int = 0
    """Concurrent requests of each connection; 0 for HTTP/1.1."""
    path: str = f"{PATH}/small"
    megabytes: float = 0
    """Of the body, if the cost is told per megabyte; otherwise 0."""
    options: tuple[str, ...] = field(default=(), compare=False)
    """More for the load generator."""
    handshakes: bool = False
    """Each request has a new TLS connection, without session resumption."""
    features: Features = field(default_factory=Features, compare=False)
    denied: tuple[float, float] = (0, 0)
    """The least and the largest share of responses that are not 2xx."""
    target: float = 1.0
    """Weir's cost relative to the cheaper of HAProxy and nginx."""

    @property
    def unit(self) -> str:
        return "µs/MB" if self.megabytes else "µs/request"


@dataclass(frozen=True)
class Sample:
    """One round of one contestant."""

    requests: int
    seconds: float
    cpu: CpuTime
    """Of the proxy, over all requests."""
    resident_mib: float
    others: float
    """Processors' time that neither the proxy nor the load, but other programs took, as a share of one processor."""

    def cost(self, case: Case) -> float:
        """Microseconds per request, or per megabyte."""
        return self.cpu.total * 1e6 / self.requests / (case.megabytes or 1)

    def user_cost(self, case: Case) -> float:
        return self.cpu.user * 1e6 / self.requests / (case.megabytes or 1)


class LoadError(Exception):
    """A round that measures nothing, since requests failed."""


def measure(case: Case, contestant: Contestant, upstream: Process, seconds: float, cpu: int) -> Sample:
    """One round. The nodes of a cluster are loaded at once, and their costs are added."""
    busy, own = machine_busy(), upstream.cpu_time().total
    nodes = contestant.nodes
    run = run_handshakes if case.handshakes else run_http2 if case.streams else run_wrk
    before = [node.process.cpu_time() for node in nodes]
    with ThreadPoolExecutor(len(nodes)) as pool:
        requests, durations, generators = zip(*pool.map(lambda node: run(case, node, seconds, cpu), nodes), strict=True)
    each = [node.process.cpu_time() - earlier for node, earlier in zip(nodes, before, strict=True)]
    used = CpuTime(sum(one.user for one in each), sum(one.system for one in each))
    own = upstream.cpu_time().total - own + used.total + sum(generators)
    others = max(0.0, machine_busy() - busy - own) / max(durations)
    return Sample(sum(requests), max(durations), used, contestant.process.resident_bytes() / 2**20, others)


def run_wrk(case: Case, contestant: Contestant, seconds: float, cpu: int) -> tuple[int, float, float]:
    """Requests, seconds, and processor time of the load generator."""
    options = ["--threads", "1", "--connections", str(case.connections), "--duration", f"{seconds:g}s"]
    target = url(contestant.plain) + case.path
    output, generator = pinned(
        ["wrk", *options, *case.options, "--header", f"Host: {HOST}", "--timeout", "30s", target], cpu
    )
    total = re.search(r"(\d+) requests in ([\d.]+)(m?s)", output)
    if not total or not int(total[1]) or "Socket errors" in output:
        raise LoadError(f"{contestant.name}: {output}")
    denied = sum(map(int, re.findall(r"Non-2xx or 3xx responses: (\d+)", output)))
    if not case.denied[0] <= denied / int(total[1]) <= case.denied[1]:
        raise LoadError(f"{contestant.name}: {output}")
    return int(total[1]), float(total[2]) / (1000 if total[3] == "ms" else 1), generator


def run_http2(case: Case, contestant: Contestant, seconds: float, cpu: int) -> tuple[int, float, float]:
    return h2load(case, contestant, cpu, f"--max-concurrent-streams={case.streams}", f"--duration={seconds:g}")


def run_handshakes(case: Case, contestant: Contestant, seconds: float, cpu: int) -> tuple[int, float, float]:
    """Batches of connections with one request each. wrk would resume its TLS sessions."""
    began, requests, generator = time.monotonic(), 0, 0.0
    while time.monotonic() - began < seconds:
        done, _, used = h2load(case, contestant, cpu, "--h1", f"--requests={case.connections}")
        requests, generator = requests + done, generator + used
    return requests, time.monotonic() - began, generator


def h2load(case: Case, contestant: Contestant, cpu: int, *more: str) -> tuple[int, float, float]:
    host, port = contestant.tls
    options = ["--threads=1", f"--clients={case.connections}", *more]
    # The name in the URL is what SNI and :authority say; the address is where to connect.
    target = [f"--connect-to={host}:{port}", f"https://{HOST}{case.path}"]
    output, generator = pinned(["h2load", *options, *case.options, *target], cpu)
    counts = re.search(r"requests: (\d+) total, .* (\d+) succeeded, (\d+) failed, (\d+) errored", output)
    codes = re.search(r"status codes: (\d+) 2xx, (\d+) 3xx, (\d+) 4xx, (\d+) 5xx", output)
    taken = re.search(r"finished in ([\d.]+)(m?s)", output)
    if not (counts and codes and taken) or any(int(code) for code in codes.groups()[1:]) or int(counts[4]):
        raise LoadError(f"{contestant.name}: {output}")
    return int(codes[1]), float(taken[1]) / (1000 if taken[2] == "ms" else 1), generator


def pinned(argv: list[str], cpu: int) -> tuple[str, float]:
    """Runs a load generator on one processor. What it printed, and its processor time in seconds."""
    child = subprocess.Popen(
        ["taskset", "--cpu-list", str(cpu), *argv], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert child.stdout is not None
    output = child.stdout.read()
    used = Path(f"/proc/{child.pid}/stat").read_text().rpartition(")")[2].split()
    if child.wait() != 0:
        raise LoadError(f"{argv[0]}: {output}")
    return output, (int(used[11]) + int(used[12])) / CLOCK_TICKS


def machine_busy() -> float:
    """Seconds that all processors were not idle (proc(5): stat)."""
    user, nice, system, _idle, _iowait, irq, soft, steal, *_ = map(
        int, Path("/proc/stat").read_text().splitlines()[0].split()[1:]
    )
    return (user + nice + system + irq + soft + steal) / CLOCK_TICKS
