"""The image that is released: small, shut, and the same wherever it is built."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from conformance.report import Report
from processes import root

from .podman import Podman

# The size in benches/README.md, which includes Debian 12's glibc, libgcc and CA certificates (3.5 MB), and 2% more
# for growth. The bound detects debug information or a base image that gets in by mistake.
BYTES_MAX = 34_000_000
# Written by `scripts/train`. Training is not deterministic, so both builds use one profile.
PROFILE = Path("target/weir.profdata")


def run(report: Report) -> None:
    with Podman() as podman, tempfile.TemporaryDirectory() as elsewhere:
        _copy_sources(Path(elsewhere))
        one, other = (_build(podman, sources) for sources in (root(), Path(elsewhere)))
        report.check("built in two places, it is the same", one == other, f"{one}, {other}")
        image = podman.inspect(one)
        report.check(f"it has at most {BYTES_MAX:,} bytes", image["Size"] <= BYTES_MAX, f"{image['Size']:,}")
        check_confinement(report, podman, one)


def check_confinement(report: Report, podman: Podman, image: str) -> None:
    report.equal("it runs as nobody", podman.inspect(image)["Config"]["User"], "65532:65532")
    shut = ["--read-only", "--cap-drop=all", "--security-opt=no-new-privileges", "--network=none"]
    report.check("it needs nothing else", podman("run", "--rm", *shut, image, "--version").startswith("weir "))


def _build(podman: Podman, sources: Path) -> str:
    """Builds the binary and the image as `scripts/release` does, and returns the image ID."""
    scripts = sources / "scripts"
    command: list[str | Path] = [scripts / "build-release", "--guided", PROFILE]
    binary = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()[-1]
    return podman.command("env", f"WEIR_BIN={binary}", scripts / "build-image", "--no-cache").splitlines()[-1]


def _copy_sources(directory: Path) -> None:
    """Copies the profile and the current content of the files under version control."""
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=root(), capture_output=True, text=True, check=True)
    for name in [PROFILE, *map(Path, filter(None, listed.stdout.split("\0")))]:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(root() / name, directory / name, follow_symlinks=False)
