"""The image that is released: small, shut, and the same wherever it is built."""

from __future__ import annotations

import subprocess
import tarfile
import tempfile
from pathlib import Path

from conformance.report import Report
from processes import root

from .podman import Podman

# The largest binary measured in docs/benchmarks.md (24.8 MB), Debian 12's glibc, libgcc and CA certificates (3.4 MB),
# and a fifth more for growth. The bound detects debug information or a base image that gets in by mistake.
BYTES_MAX = 34_000_000


def run(report: Report) -> None:
    with Podman() as podman, tempfile.TemporaryDirectory() as elsewhere:
        _copy_sources(Path(elsewhere))
        # Each builds the binary, too.
        one, other = (
            podman.command(sources / "scripts" / "build-image", "--no-cache").splitlines()[-1]
            for sources in (root(), Path(elsewhere))
        )
        report.check("built in two places, it is the same", one == other, f"{one}, {other}")
        image = podman.inspect(one)
        report.check(f"it has at most {BYTES_MAX:,} bytes", image["Size"] <= BYTES_MAX, f"{image['Size']:,}")
        report.equal("it runs as nobody", image["Config"]["User"], "65532:65532")
        shut = ["--read-only", "--cap-drop=all", "--security-opt=no-new-privileges", "--network=none"]
        report.check("it needs nothing else", podman("run", "--rm", *shut, one, "--version").startswith("weir "))


def _copy_sources(directory: Path) -> None:
    """What is under version control here, as it is now."""
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=root(), capture_output=True, text=True, check=True)
    archive = directory / "sources.tar"
    with tarfile.open(archive, "w") as sources:
        for name in filter(None, listed.stdout.split("\0")):
            sources.add(root() / name, name)
    with tarfile.open(archive) as sources:
        sources.extractall(directory, filter="data")
    archive.unlink()
