"""Nodes on loopback with encrypted gossip, which keep their addresses across restarts."""

import json
import subprocess
import urllib.request
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from processes import Address, NodeProcess, Process, free_address, http_status, log_file, url, wait_until, weir_binary

NODES = 3
NAMES = tuple(f"node-{node}" for node in range(NODES))


def text(address: Address) -> str:
    return "{}:{}".format(*address)


class Cluster:
    """One node per name, identified by its index. They are ready inside a `with` block, and stop at its end.

    All nodes get `flags`. With `has_service`, each also offers the rate limit service, at its address in `services`.
    """

    def __init__(
        self,
        config: Path,
        *flags: str,
        names: Sequence[str] = NAMES,
        has_service: bool = False,
        binary: Path | None = None,
        env: dict[str, str] | None = None,
    ):
        self._binaries, self._env = [binary for _ in names], env
        self.listen, self.admin, self._gossip = ([free_address() for _ in names] for _ in range(3))
        self.services = [free_address() for _ in names] if has_service else []
        self.processes: list[Process] = []
        self._config, self._flags, self._names = config, flags, list(names)
        self._key = log_file("gossip.", ".key")
        self._key.write_bytes(subprocess.check_output([weir_binary(), "keygen"]))

    def __enter__(self) -> Self:
        try:
            for node in range(len(self._names)):
                self.processes.append(self._start(node))
            self._await_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.stop()

    def get(self, node: int, path: str) -> Any:
        """Returns a JSON document of the admin API."""
        with urllib.request.urlopen(url(self.admin[node]) + path, timeout=30) as response:
            return json.load(response)

    def restart(self, node: int, binary: Path | None = None) -> None:
        """Restarts a node gracefully, with another `binary` if one is given."""
        self._binaries[node] = binary or self._binaries[node]
        self._stop(node)
        self.processes[node] = self._start(node)
        self._await_ready()

    def add(self, name: str) -> None:
        """Starts another node with the binary of the first, and waits until it is ready."""
        self._names.append(name)
        self._binaries.append(self._binaries[0])
        for addresses in filter(None, (self.listen, self.admin, self._gossip, self.services)):
            addresses.append(free_address())
        self.processes.append(self._start(len(self.processes)))
        self._await_ready()

    def remove_last(self) -> None:
        """Stops the last node gracefully, and waits until the others have noticed."""
        self._stop(-1)
        del self.processes[-1], self._names[-1], self._binaries[-1]
        for addresses in filter(None, (self.listen, self.admin, self._gossip, self.services)):
            addresses.pop()
        self._await_ready()

    def _stop(self, node: int) -> None:
        process = self.processes[node]
        if (status := process.stop()) != 0:
            raise RuntimeError(f"{process.name} exited with {status}; see {process.log}")

    def _node_flags(self, node: int) -> dict[str, object]:
        own: dict[str, object] = {
            "--config": self._config,
            "--node-id": self._names[node],
            "--gossip-key-file": self._key,
            "--listen": text(self.listen[node]),
            "--admin": text(self.admin[node]),
            "--gossip": text(self._gossip[node]),
            "--seed": ",".join(map(text, self._gossip)),
        }
        if self.services:
            own["--ratelimit-listen"] = text(self.services[node])
        return own

    def _start(self, node: int) -> Process:
        flags = [f"{flag}={value}" for flag, value in self._node_flags(node).items()]
        return NodeProcess(self._names[node], *flags, *self._flags, binary=self._binaries[node], env=self._env)

    def _await_ready(self) -> None:
        nodes = range(len(self._names))
        for node in nodes:
            # Fails with the log of a node that has exited.
            self.processes[node].await_listening(self.admin[node])
        wait_until("all nodes are ready", lambda: all(map(self._is_ready, nodes)), seconds=120)

    def _is_ready(self, node: int) -> bool:
        if http_status(self.admin[node], "/readyz") != 200:
            return False
        peers = len(self._names) - 1
        return peers == 0 or [peer["state"] for peer in self.get(node, "/v1/peers")["peers"]].count("live") == peers
