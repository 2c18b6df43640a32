"""Runs a process under callgrind and reads its profiles (https://valgrind.org/docs/manual/cl-format.html)."""

import re
import subprocess
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from processes import Process

# Fixed sizes make results comparable between hosts. The last level is the size of a small L2 cache.
CACHES = ["--I1=32768,8,64", "--D1=32768,8,64", "--LL=524288,8,64"]
# The callgrind events that each metric adds up.
METRICS = {
    "instructions": ("Ir",),
    "l1_instruction_misses": ("I1mr",),
    "l1_data_misses": ("D1mr", "D1mw"),
    "last_level_instruction_misses": ("ILmr",),
    "last_level_data_misses": ("DLmr", "DLmw"),
}


@dataclass(frozen=True)
class Profile:
    path: Path
    costs: dict[str, Counter[str]]
    """For each metric, the cost of each function without its callees."""


def command(directory: Path) -> list[str]:
    """The command prefix that writes profiles to `directory`, which must be empty."""
    tool = ["valgrind", "--tool=callgrind", "--separate-threads=yes", "--cache-sim=yes", *CACHES]
    return [*tool, f"--callgrind-out-file={directory}/callgrind"]


def dump(process: Process, directory: Path) -> Profile:
    """Returns the profile of the busiest thread since the previous dump."""
    earlier = set(directory.iterdir())
    subprocess.run(["callgrind_control", "--dump", str(process.pid)], check=True, capture_output=True)
    threads = [read(path) for path in set(directory.iterdir()) - earlier]
    return max(threads, key=lambda profile: profile.costs["instructions"].total())


def read(path: Path) -> Profile:
    """callgrind_annotate is not used, because it attributes callees to the first function of a partial profile."""
    names: dict[str, str] = {}
    costs: dict[str, Counter[str]] = {metric: Counter() for metric in METRICS}
    events: list[str] = []
    function, is_call = "", False
    for line in path.read_text(errors="replace").splitlines():
        if line.startswith("events:"):
            events = line.split()[1:]
        elif named := re.match(r"(c?)fn=(\(\d+\)) ?(.*)", line):
            # Only the first use of a number includes the name.
            name = names.setdefault(named[2], named[3])
            function = function if named[1] else name
        elif line.startswith("calls="):
            is_call = True
        elif re.match(r"[-+*\d]", line):
            if not is_call:
                # Trailing zeros are omitted.
                counts = dict(zip(events, map(int, line.split()[1:]), strict=False))
                for metric, parts in METRICS.items():
                    costs[metric][function] += sum(counts.get(event, 0) for event in parts)
            is_call = False
    return Profile(path, costs)
