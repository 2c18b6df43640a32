"""Processes under test: started on free loopback ports, awaited, measured, and ended by their own pid."""

import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self

Address = tuple[str, int]

LOOPBACK = "127.0.0.1"
START_SECONDS = 60.0
STOP_SECONDS = 15.0
# Linux hands out ports from 32768 on to those who ask for any: below that nobody takes one by chance.
FIRST_PORT, LAST_PORT = 12_000, 27_000
PORTS_PER_BLOCK = 100
CLOCK_TICKS = os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
# More than any run sends: a limit that is decided on every request and denies none.
NEVER_DENIES = "1000000000/minute"

_next_port = FIRST_PORT + os.getpid() % (LAST_PORT - FIRST_PORT)
_claimed_blocks: dict[int, socket.socket] = {}


def root() -> Path:
    """The top of the source tree."""
    return Path(__file__).resolve().parents[2]


def weir_binary() -> Path:
    """The binary under test, as `WEIR_BIN` names it."""
    return Path(os.environ["WEIR_BIN"]).resolve()


def _claim_block(port: int) -> None:
    """Binds the first port of the block of `port` until this process exits. Raises `OSError` if another has it.

    Otherwise, a simultaneous suite could take the port of a server that is starting or restarting.
    """
    first = port - port % PORTS_PER_BLOCK
    if first not in _claimed_blocks:
        _claimed_blocks[first] = socket.create_server((LOOPBACK, first))


def free_address() -> Address:
    """A loopback address that nobody listens on, for servers that cannot choose one themselves."""
    global _next_port
    for _ in range(LAST_PORT - FIRST_PORT):
        _next_port += 1
        if _next_port >= LAST_PORT:
            _next_port = FIRST_PORT
        with socket.socket() as probe:
            try:
                _claim_block(_next_port)
                probe.bind((LOOPBACK, _next_port))
            except OSError:
                continue
        return LOOPBACK, _next_port
    raise RuntimeError("no free port")


def wait_until[T](what: str, condition: Callable[[], T | None], seconds: float = START_SECONDS) -> T:
    """Asks `condition` until it answers something, and returns that."""
    deadline = time.monotonic() + seconds
    while True:
        answer = condition()
        if answer:
            return answer
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what}: not within {seconds:g} s")
        time.sleep(0.02)


def await_new_day() -> None:
    """Waits for midnight if it is near, so that daily and monthly limits do not reset during a test."""
    while datetime.now(UTC).strftime("%H:%M") >= "23:57":
        time.sleep(1)


def accepts(address: Address) -> bool:
    """Whether something listens there."""
    try:
        socket.create_connection(address, timeout=1).close()
    except OSError:
        return False
    return True


@dataclass(frozen=True)
class CpuTime:
    """Processor time in seconds."""

    user: float
    system: float

    @property
    def total(self) -> float:
        return self.user + self.system

    def __sub__(self, earlier: CpuTime) -> CpuTime:
        return CpuTime(self.user - earlier.user, self.system - earlier.system)


class Process:
    """A child process, its children included where it is measured."""

    def __init__(
        self,
        name: str,
        argv: Sequence[str | Path],
        *,
        cpu: int | None = None,
        env: dict[str, str] | None = None,
        log: Path | None = None,
    ):
        self.name = name
        self.log = log or log_file(f"{name}.", ".log")
        pin = ["taskset", "--cpu-list", str(cpu)] if cpu is not None else []
        with self.log.open("w") as output:
            self._child = subprocess.Popen(
                [*pin, *map(str, argv)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                env={**os.environ, **(env or {})},
            )

    @property
    def pid(self) -> int:
        return self._child.pid

    def is_running(self) -> bool:
        return self._child.poll() is None

    def await_output(self, pattern: str) -> re.Match[str]:
        """The first match in what the process has said, once it has."""

        def look() -> re.Match[str] | None:
            self._check_running()
            return re.search(pattern, self.log.read_text(errors="replace"))

        return wait_until(f"{self.name} says `{pattern}`", look)

    def await_listening(self, address: Address) -> None:
        def look() -> bool:
            self._check_running()
            return accepts(address)

        wait_until(f"{self.name} listens on {address[1]}", look)

    def _check_running(self) -> None:
        if not self.is_running():
            raise RuntimeError(f"{self.name} ended by itself:\n{self.log.read_text(errors='replace')[-4000:]}")

    def pids(self) -> list[int]:
        """The process and its children, such as the workers of nginx."""
        found = [self.pid]
        for pid in found:
            try:
                children = Path(f"/proc/{pid}/task/{pid}/children").read_text()
            except OSError:
                continue
            found.extend(int(child) for child in children.split())
        return found

    def cpu_time(self) -> CpuTime:
        """What the process and its living children have used (proc(5): stat, fields 14 and 15)."""
        user = system = 0
        for pid in self.pids():
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            user, system = user + int(fields[11]), system + int(fields[12])
        return CpuTime(user / CLOCK_TICKS, system / CLOCK_TICKS)

    def resident_bytes(self) -> int:
        """The memory that the process and its children have in RAM."""
        return sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * PAGE_BYTES for pid in self.pids())

    def anonymous_bytes(self) -> int:
        """The resident memory without mapped files, which the kernel can reclaim at any time (proc(5): RssAnon)."""
        return int(re.findall(r"RssAnon:\s*(\d+) kB", Path(f"/proc/{self.pid}/status").read_text())[0]) * 1024

    def peak_resident_bytes(self) -> int:
        """The highest resident memory so far of the process alone (proc(5): VmHWM)."""
        return int(re.findall(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{self.pid}/status").read_text())[0]) * 1024

    def signal(self, number: int) -> None:
        """Sends a signal to the process alone."""
        self._child.send_signal(number)

    def stop(self) -> int:
        """Ends the process, politely first. Its exit code."""
        self._child.terminate()
        try:
            return self._child.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self._child.kill()
            return self._child.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()


def log_directory() -> Path:
    """Where processes log, kept until the next `cargo clean`."""
    directory = root() / "target" / "conformance" / "logs"
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def log_file(prefix: str, suffix: str) -> Path:
    """A new file among the logs."""
    descriptor, path = tempfile.mkstemp(suffix, prefix, log_directory())
    os.close(descriptor)
    return Path(path)


def faked_clock(faketime: str) -> dict[str, str]:
    """The environment of a process whose wall clock is `faketime`, such as `+2s` or a date (libfaketime)."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    return {"LD_PRELOAD": str(library), "FAKETIME": faketime, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


def address_flags(**addresses: Address) -> list[str]:
    """Flags such as `--listen=127.0.0.1:8000`."""
    return [f"--{flag}={host}:{port}" for flag, (host, port) in addresses.items()]


class NodeProcess(Process):
    """`weir run` with `flags`, which need not become ready; `under` is a command that runs it, such as valgrind."""

    def __init__(
        self,
        name: str,
        *flags: str | Path,
        binary: Path | None = None,
        under: Sequence[str] = (),
        cpu: int | None = None,
        env: dict[str, str] | None = None,
    ):
        # Nobody looks at readiness while it stops.
        super().__init__(name, [*under, binary or weir_binary(), "run", "--drain-delay=0s", *flags], cpu=cpu, env=env)


class Weir(NodeProcess):
    """A ready node with the configuration `config`, on ports that it has chosen."""

    def __init__(
        self, config: dict[str, Any], *, cpu: int | None = None, under: Sequence[str] = (), binary: Path | None = None
    ):
        file = self._file = log_file("weir.", ".yaml")
        self._write(config)
        ports = address_flags(admin=(LOOPBACK, 0), gossip=(LOOPBACK, 0))
        super().__init__("weir", "--config", file, *ports, binary=binary, under=under, cpu=cpu)
        try:
            line = self.await_output(r"weir: node .*").group()
            self.addresses = [_address(text) for text in re.findall(r"//([\d.]+:\d+)", line.partition(", admin")[0])]
            self.admin = _address(re.search(r"admin http://([\d.:]+)", line).group(1))  # type: ignore[union-attr]
            self.gossip = _address(re.findall(r"gossip ([\d.:]+)", line)[0])
            wait_until("weir is ready", lambda: http_status(self.admin, "/readyz") == 200)
        except BaseException:
            self.stop()
            raise

    def _write(self, config: dict[str, Any]) -> None:
        # JSON is YAML.
        self._file.write_text(json.dumps({"node_id": "conformance", "listen": f"{LOOPBACK}:0", **config}, indent=1))

    def reload(self, config: dict[str, Any]) -> None:
        """Replaces the configuration and requests a reload, without waiting for it."""
        self._write(config)
        self.signal(signal.SIGHUP)

    @property
    def address(self) -> Address:
        """The first of its listeners."""
        return self.addresses[0]

    @property
    def url(self) -> str:
        return url(self.address)

    def metric(self, name: str, label: str = "") -> float:
        return metric(self.admin, name, label)


def gateway_config(upstream: Address, **sections: Any) -> dict[str, Any]:
    """A configuration with one upstream, a route to it, and a limit that is counted and never reached."""
    upstream_options = sections.pop("upstream_options", {})
    return {
        "rules": [{"name": "per-client", "by": "ip", "windows": [NEVER_DENIES]}],
        "upstreams": [{"name": "app", "targets": [url(upstream)], **upstream_options}],
        "routes": [{"name": "app", "path_prefix": "/", "upstream": "app"}],
        **sections,
    }


def weir_echo(delay: str | None = None) -> tuple[Process, Address]:
    """An upstream that counts what reaches it (`/_echo/count`)."""
    argv: list[str | Path] = [
        weir_binary(),
        "echo",
        "--listen",
        f"{LOOPBACK}:0",
        *(["--delay", delay] if delay else []),
    ]
    echo = Process("echo", argv)
    return echo, _address(echo.await_output(r"listening on \S*?([\d.]+:\d+)").group(1))


def python_module(module: str, *args: str, name: str) -> Process:
    """A Python program of this directory or of the virtual environment."""
    here = str(Path(__file__).resolve().parent)
    return Process(name, [sys.executable, "-m", module, *args], env={"PYTHONPATH": here, "PYTHONUNBUFFERED": "1"})


def url(address: Address, scheme: str = "http") -> str:
    return f"{scheme}://{address[0]}:{address[1]}"


def http_status(address: Address, path: str) -> int | None:
    try:
        with urllib.request.urlopen(url(address) + path, timeout=5) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


def metric(admin: Address, name: str, label: str = "") -> float:
    """The sum of the samples of a metric that have `label`, such as `outcome="applied"`."""
    samples = re.findall(rf"^{re.escape(name)}(\{{.*\}})? (\S+)", metrics(admin), re.MULTILINE)
    return sum(float(value) for labels, value in samples if label in labels)


def metrics(admin: Address) -> str:
    """All metrics of a node, as its admin API tells Prometheus."""
    with urllib.request.urlopen(f"{url(admin)}/metrics", timeout=10) as response:
        text: str = response.read().decode()
    return text


def _address(text: str) -> Address:
    host, _, port = text.rpartition(":")
    return host, int(port)


@contextmanager
def stopped_after(*processes: Process) -> Iterator[None]:
    """Ends `processes` in the reverse order."""
    try:
        yield
    finally:
        for process in reversed(processes):
            process.stop()


def has_hung_up(stream: socket.socket) -> bool:
    """Whether the peer has closed, without reading."""
    poll = select.poll()
    poll.register(stream, select.POLLRDHUP | select.POLLHUP | select.POLLERR)
    return bool(poll.poll(0))
