"""The top-level Dockerfile and Compose file, as `docker compose up --build` uses them. Podman is the engine."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from conformance.report import Report
from processes import Process, root, wait_until

from . import ratelimit
from .containers import check_compose
from .image import check_confinement
from .podman import Podman

DOCKERFILE = root() / "Dockerfile"
# The part of the official Rust image's packages that the build uses.
PACKAGES = "ca-certificates,gcc,libc6-dev"


def run(report: Report) -> None:
    with Podman() as podman, _base_image(podman), _docker_api(podman) as host:
        # Podman has the API of Docker's classic builder, but not that of BuildKit.
        compose = ["env", f"DOCKER_HOST={host}", "DOCKER_BUILDKIT=0", "docker-compose"]
        project = yaml.safe_load(podman.command(*compose, "--project-directory", root(), "config"))

        def up(file: Path) -> None:
            podman.command(*compose, "--file", file, "up", "--build", "--detach")

        check_compose(report, podman, project, up)
        mode = podman.command(*compose, "--project-directory", root(), "exec", "weir-1", "weir", "mode", "local")
        report.check("compose: `weir mode` switches all nodes", "on 3 nodes" in mode, mode)
        podman.remove_all()
        image = project["services"]["echo"]["image"]
        check_confinement(report, podman, image)
        ratelimit.check(report, podman, image)


@contextmanager
def _docker_api(podman: Podman) -> Iterator[str]:
    """Serves Docker's API for the containers of `podman`, and yields its address."""
    with tempfile.TemporaryDirectory() as directory:
        socket = Path(directory) / "podman.sock"
        command = ["podman", "system", "service", "--time=0", f"unix://{socket}"]
        with Process("podman", command, env=podman.environment):
            wait_until("Podman listens", socket.exists)
            yield f"unix://{socket}"


@contextmanager
def _base_image(podman: Podman) -> Iterator[None]:
    """Provides the image that the Dockerfile starts from. Afterwards, removes it and the layers of the build."""
    name = next(line.split()[1] for line in DOCKERFILE.read_text().splitlines() if line.startswith("FROM "))
    # Or an image of an earlier run could pass for the result of this one.
    podman("rmi", "--all", "--force")
    try:
        if os.environ.get("WEIR_PULL_BASE_IMAGE") == "1":
            podman("pull", name)
        else:
            _build_stand_in(podman, name)
        yield
    finally:
        podman.remove_all()
        podman("rmi", "--all", "--force")


def _build_stand_in(podman: Podman, name: str) -> None:
    """Builds Debian 12 with the host's Rust toolchain and downloaded crates, so that no image registry is needed."""
    podman.command("cargo", "fetch", "--locked", "--manifest-path", root() / "Cargo.toml")
    toolchain = Path(podman.command("rustc", "--print", "sysroot"))
    registry = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry"
    with tempfile.TemporaryDirectory() as directory:
        system, archive = Path(directory) / "system", Path(directory) / "system.tar"
        podman.command("debootstrap", "--variant=minbase", f"--include={PACKAGES}", "bookworm", system)
        for part in ("bin", "lib"):
            shutil.copytree(toolchain / part, system / "usr/local/rust" / part, symlinks=True)
        for part in ("cache", "index"):
            shutil.copytree(registry / part, system / "usr/local/cargo/registry" / part)
        podman.command("tar", "--create", "--file", archive, "--directory", system, ".")
        variables = ["PATH=/usr/local/rust/bin:/usr/bin", "CARGO_HOME=/usr/local/cargo", "CARGO_NET_OFFLINE=true"]
        podman("import", *(f"--change=ENV {variable}" for variable in variables), archive, name)
