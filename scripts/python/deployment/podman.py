"""Podman, with storage and networks of its own under `target/`: nobody else's containers are touched."""

import json
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

from processes import root, wait_until

# A namespace in which a test runs may allow no more than the limits that Podman would otherwise ask for.
CONTAINERS = """\
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "{directory}/networks"
"""
STORAGE = """\
[storage]
driver = "overlay"
graphroot = "{directory}/storage"
runroot = "{directory}/run"
"""
CGROUPS = Path("/sys/fs/cgroup")


class Podman:
    """Removes its containers, pods and networks at the end; images stay for the next time."""

    def __init__(self) -> None:
        directory = root() / "target" / "kubernetes" / "podman"
        (directory / "networks").mkdir(parents=True, exist_ok=True)
        self.environment = dict(os.environ)
        for variable, name, text in (
            ("CONTAINERS_CONF", "containers.conf", CONTAINERS),
            ("CONTAINERS_STORAGE_CONF", "storage.conf", STORAGE),
        ):
            (directory / name).write_text(text.format(directory=directory))
            self.environment[variable] = str(directory / name)

    def __call__(self, *args: str | Path, given: str | None = None) -> str:
        """What `podman` says to `args`, and to `given` as its input."""
        return self.command("podman", *args, given=given)

    def compose(self, file: Path, *args: str) -> str:
        """What `podman-compose` says about `file`."""
        return self.command(Path(sys.executable).with_name("podman-compose"), "--file", file, *args)

    def play(self, manifest: str, *options: str) -> None:
        """Starts the pods of a Kubernetes manifest."""
        self("kube", "play", "--start=false", *options, "-", given=manifest)
        # With cgroup v2, Podman 4.3 gives a pod's cgroup a filter that denies every device, even /dev/null. The runtime
        # creates a missing cgroup again, without that filter.
        for pod in self("pod", "ps", "--quiet", "--no-trunc").split():
            with suppress(FileNotFoundError):
                (CGROUPS / "libpod_parent" / pod).rmdir()
            self("pod", "start", pod)

    def command(self, *command: str | Path, given: str | None = None) -> str:
        """What a program says that uses these containers."""
        done = subprocess.run(command, env=self.environment, input=given, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
        return done.stdout.strip()

    def inspect(self, name: str) -> dict[str, Any]:
        """All that Podman knows of a container or an image."""
        [found] = json.loads(self("inspect", name))
        assert isinstance(found, dict)
        return found

    def remove_all(self) -> None:
        """Ends and removes every container and network of this storage, at once."""
        self("pod", "rm", "--force", "--all", "--time", "0")
        self("rm", "--force", "--all", "--time", "0")
        self("network", "prune", "--force")

    def __enter__(self) -> Self:
        # Only cgroup v2 has this file, and only below the real root: these tests then run in a container, as on GitHub.
        if (CGROUPS / "cgroup.type").exists():
            wait_until("the container's top cgroup is empty", _vacate_top_cgroup)
        self.remove_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.remove_all()


def _vacate_top_cgroup() -> bool:
    """Moves its processes to a child, and returns whether there were none. A cgroup that has processes cannot enable
    controllers for its children (cgroups(7), "no internal processes" rule)."""
    child = CGROUPS / "init"
    child.mkdir(exist_ok=True)
    processes = (CGROUPS / "cgroup.procs").read_text().split()
    for process in processes:
        with suppress(ProcessLookupError):
            (child / "cgroup.procs").write_text(process)
    return not processes
