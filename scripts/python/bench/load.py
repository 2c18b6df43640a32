"""Runs the load generators, and measures the CPU time of the proxies."""

import ctypes
import os
import re
import resource
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from processes import CLOCK_TICKS, CpuTime, Process, url

from .contestants import HOST, PATH, Contestant
from .features import Features

LIBC = ctypes.CDLL(None)
SECONDS_PER_UNIT = {"us": 1e-6, "ms": 1e-3, "s": 1.0}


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
    alone: bool = False
    """Contestants take turns, because throughput and latency require a dedicated CPU."""
    target: float = 1.0
    """Weir's cost relative to the cheaper of HAProxy and nginx."""

    @property
    def unit(self) -> str:
        return "µs/MB" if self.megabytes else "µs/request"


@dataclass(frozen=True)
class Traffic:
    """The result of one load generator."""

    requests: int
    seconds: float
    p99_ms: float | None = None


@dataclass(frozen=True)
class Sample:
    """One round of one contestant."""

    requests: int
    seconds: float
    p99_ms: float | None
    """The highest of its nodes. Only wrk reports it."""
    cpu: CpuTime
    """Of all its processes, over all requests."""
    resident_mib: float
    others: float
    """The number of CPUs that programs outside the benchmark used."""

    def cost(self, case: Case) -> float:
        """Microseconds per request, or per megabyte."""
        return self.cpu.total * 1e6 / self.requests / (case.megabytes or 1)

    def user_cost(self, case: Case) -> float:
        return self.cpu.user * 1e6 / self.requests / (case.megabytes or 1)


class LoadError(Exception):
    """A round that measures nothing, since requests failed."""


def measure(case: Case, contestants: Sequence[Contestant], upstream: Process, seconds: float, cpu: int) -> list[Sample]:
    """Loads all nodes of all contestants at the same time, each with its own load generator on `cpu`."""
    run = run_handshakes if case.handshakes else run_http2 if case.streams else run_wrk
    began, background = time.monotonic(), background_seconds(contestants, upstream)
    before = [cpu_time(one.processes) for one in contestants]
    with ThreadPoolExecutor(sum(len(one.nodes) for one in contestants)) as pool:
        running = [[pool.submit(run, case, node, seconds, cpu) for node in one.nodes] for one in contestants]
    used = [cpu_time(one.processes) - earlier for one, earlier in zip(contestants, before, strict=True)]
    others = max(0.0, background_seconds(contestants, upstream) - background) / (time.monotonic() - began)
    samples = []
    for contestant, generators, spent in zip(contestants, running, used, strict=True):
        traffic = [generator.result() for generator in generators]
        samples.append(
            Sample(
                requests=sum(one.requests for one in traffic),
                seconds=max(one.seconds for one in traffic),
                p99_ms=max((one.p99_ms for one in traffic if one.p99_ms is not None), default=None),
                cpu=spent,
                resident_mib=contestant.process.resident_bytes() / 2**20,
                others=others,
            )
        )
    return samples


def cpu_time(processes: Sequence[Process]) -> CpuTime:
    """The total is from CPU clocks, because the 10 ms ticks of /proc are several percent of a short round."""
    total = 0.0
    for pid in (pid for process in processes for pid in process.pids()):
        clock = ctypes.c_int()
        if error := LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
            raise OSError(error, os.strerror(error))
        total += time.clock_gettime(clock.value)
    user = sum(process.cpu_time().user for process in processes)
    return CpuTime(user, total - user)


def background_seconds(contestants: Sequence[Contestant], upstream: Process) -> float:
    """A counter of the CPU time used outside the benchmark. Load generators are children that have exited."""
    servers = cpu_time([upstream, *(process for one in contestants for process in one.processes)])
    usage = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return machine_busy() - servers.total - sum(one.ru_utime + one.ru_stime for one in usage)


def run_wrk(case: Case, contestant: Contestant, seconds: float, cpu: int) -> Traffic:
    options = ["--threads", "1", "--connections", str(case.connections), "--duration", f"{seconds:g}s", "--latency"]
    target = url(contestant.plain) + case.path
    output = pinned(["wrk", *options, *case.options, "--header", f"Host: {HOST}", "--timeout", "30s", target], cpu)
    p99 = re.search(r"99%\s+([\d.]+)([um]?s)", output)
    total = re.search(r"(\d+) requests in ([\d.]+)(m?s)", output)
    if not total or not p99 or not int(total[1]) or "Socket errors" in output:
        raise LoadError(f"{contestant.name}: {output}")
    denied = sum(map(int, re.findall(r"Non-2xx or 3xx responses: (\d+)", output)))
    if not case.denied[0] <= denied / int(total[1]) <= case.denied[1]:
        raise LoadError(f"{contestant.name}: {output}")
    return Traffic(int(total[1]), in_seconds(total[2], total[3]), 1000 * in_seconds(p99[1], p99[2]))


def run_http2(case: Case, contestant: Contestant, seconds: float, cpu: int) -> Traffic:
    return h2load(case, contestant, cpu, f"--max-concurrent-streams={case.streams}", f"--duration={seconds:g}")


def run_handshakes(case: Case, contestant: Contestant, seconds: float, cpu: int) -> Traffic:
    """Batches of connections with one request each. wrk would resume its TLS sessions."""
    began, requests = time.monotonic(), 0
    while time.monotonic() - began < seconds:
        requests += h2load(case, contestant, cpu, "--h1", f"--requests={case.connections}").requests
    return Traffic(requests, time.monotonic() - began)


def h2load(case: Case, contestant: Contestant, cpu: int, *more: str) -> Traffic:
    host, port = contestant.tls
    options = ["--threads=1", f"--clients={case.connections}", *more]
    # The name in the URL is what SNI and :authority say; the address is where to connect.
    target = [f"--connect-to={host}:{port}", f"https://{HOST}{case.path}"]
    output = pinned(["h2load", *options, *case.options, *target], cpu)
    counts = re.search(r"requests: (\d+) total, .* (\d+) succeeded, (\d+) failed, (\d+) errored", output)
    codes = re.search(r"status codes: (\d+) 2xx, (\d+) 3xx, (\d+) 4xx, (\d+) 5xx", output)
    taken = re.search(r"finished in ([\d.]+)(m?s)", output)
    if not (counts and codes and taken) or any(int(code) for code in codes.groups()[1:]) or int(counts[4]):
        raise LoadError(f"{contestant.name}: {output}")
    return Traffic(int(codes[1]), in_seconds(taken[1], taken[2]))


def in_seconds(number: str, unit: str) -> float:
    return float(number) * SECONDS_PER_UNIT[unit]


def pinned(argv: list[str], cpu: int) -> str:
    """Runs a load generator on one CPU, and returns its output."""
    done = subprocess.run(
        ["taskset", "--cpu-list", str(cpu), *argv], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    if done.returncode != 0:
        raise LoadError(f"{argv[0]}: {done.stdout}")
    return done.stdout


def machine_busy() -> float:
    """Seconds that all CPUs were not idle (proc(5): stat)."""
    user, nice, system, _idle, _iowait, irq, soft, steal, *_ = map(
        int, Path("/proc/stat").read_text().splitlines()[0].split()[1:]
    )
    return (user + nice + system + irq + soft + steal) / CLOCK_TICKS
