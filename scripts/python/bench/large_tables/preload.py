"""Builds and controls `preload.c`."""

import math
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from processes import log_file

from ..contestants import scratch
from .tables import DAY


class Gap(NamedTuple):
    """The CPU time of a gossip thread between two reads of its socket."""

    cpu_seconds: float
    pid: int
    ended_at: float


class Preload:
    """The wall clock and the gaps of the nodes that have `env`.

    In at least `lead_seconds`, that clock reaches `midnight`, when a window of `period` seconds also starts.
    """

    def __init__(self, period: int, lead_seconds: int) -> None:
        # The scratch directory may forbid executable files.
        library = log_file("preload.", ".so")
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-O2", "-Wall", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        self._log = scratch() / "gaps"
        self._log.touch()
        start = math.ceil(time.time()) + lead_seconds
        self._offset = -start % math.lcm(period, DAY)
        self.midnight = start + self._offset
        self.env = {
            "LD_PRELOAD": str(library),
            "BENCH_CLOCK_OFFSET": str(self._offset),
            "BENCH_GAP_LOG": str(self._log),
        }

    def now(self) -> float:
        return time.time() + self._offset

    def gaps(self, began: float, ended: float) -> list[Gap]:
        lines = map(str.split, self._log.read_text().split("\n")[:-1])
        return [Gap(float(cpu), int(pid), float(at)) for at, pid, cpu in lines if began <= float(at) < ended]
