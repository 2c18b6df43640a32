"""Rate limit services under test, and the configuration directories that they read."""

import json
import re
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from processes import LOOPBACK, Address, Process, free_address, http_status, url, wait_until, weir_binary

Json = dict[str, Any]


class Service(Process):
    """A process with the interface of envoyproxy/ratelimit, on free loopback ports."""

    def __init__(self, name: str, argv: Sequence[str | Path], env: dict[str, str], cpu: int | None = None):
        self.grpc, self.http, self.debug, self.prometheus = (free_address() for _ in range(4))
        ports = {"PROMETHEUS_ADDR": "{}:{}".format(*self.prometheus)}
        for prefix, (host, port) in (("GRPC_", self.grpc), ("", self.http), ("DEBUG_", self.debug)):
            ports |= {f"{prefix}HOST": host, f"{prefix}PORT": str(port)}
        super().__init__(name, argv, cpu=cpu, env={"USE_STATSD": "false", **env, **ports})

    def is_healthy(self) -> bool:
        self._check_running()
        return http_status(self.http, "/healthcheck") == 200

    def await_health(self) -> None:
        wait_until(f"{self.name} is healthy", self.is_healthy)

    def post(self, body: object) -> tuple[int, str]:
        """Sends `body` to `/json`."""
        request = urllib.request.Request(f"{url(self.http)}/json", json.dumps(body).encode())
        try:
            with urllib.request.urlopen(request, timeout=10) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def ask(self, domain: str, key: str, value: str = "a", **fields: object) -> int:
        """The status of a call with one descriptor."""
        return self.post({"domain": domain, "descriptors": [{"entries": [{"key": key, "value": value}], **fields}]})[0]

    def remaining(self, domain: str, key: str, value: str = "a") -> int:
        descriptor = {"entries": [{"key": key, "value": value}], "hitsAddend": 0}
        answer = json.loads(self.post({"domain": domain, "descriptors": [descriptor]})[1])
        return int(answer["statuses"][0].get("limitRemaining", 0))

    def rules(self) -> list[str]:
        return sorted(get(self.debug, "/rlconfig").splitlines())

    def stats(self) -> dict[str, int]:
        lines = re.findall(r"^(ratelimit\.service\.\S+): (\d+)$", get(self.debug, "/stats"), re.MULTILINE)
        return {name: int(count) for name, count in lines}


class Replica(Service):
    """`weir ratelimit`, started as the image's `/bin/ratelimit` is."""

    def __init__(self, env: dict[str, str], cpu: int | None = None):
        self.admin, self.gossip = free_address(), free_address()
        self._directory = tempfile.TemporaryDirectory()
        program = Path(self._directory.name) / "ratelimit"
        program.symlink_to(weir_binary())
        own = {
            "WEIR_NODE_ID": f"replica-{self.admin[1]}",
            "WEIR_ADMIN": "{}:{}".format(*self.admin),
            "WEIR_GOSSIP": "{}:{}".format(*self.gossip),
            "WEIR_DRAIN_DELAY": "0s",
            "WEIR_PEER_SERVICE": "off",
        }
        super().__init__("ratelimit", [program, "--ignored-argument"], own | env, cpu)

    def stop(self) -> int:
        code = super().stop()
        self._directory.cleanup()
        return code

    def findings(self) -> set[str]:
        return finding_codes(json.loads(get(self.admin, "/v1/status")))

    def generation(self) -> int:
        """The start time in microseconds."""
        return int(json.loads(get(self.admin, "/v1/peers"))["self"]["generation"])

    def live_peers(self) -> int:
        return sum(peer["state"] == "live" for peer in json.loads(get(self.admin, "/v1/peers"))["peers"])

    def joining(self) -> dict[str, str]:
        """The variable that makes another replica discover this one."""
        return {"WEIR_PEER_SERVICE": "{}:{}".format(*self.grpc)}


@contextmanager
def original(binary: Path, env: dict[str, str], cpu: int | None = None) -> Iterator[tuple[Service, Process]]:
    """envoyproxy/ratelimit and its Redis."""
    address = free_address()
    options = ["--bind", LOOPBACK, "--port", str(address[1]), "--save", "", "--appendonly", "no"]
    with Process("redis", ["redis-server", *options], cpu=cpu) as redis:
        redis.await_listening(address)
        backend = {"REDIS_SOCKET_TYPE": "tcp", "REDIS_URL": "{}:{}".format(*address)}
        with Service("original", [binary], env | backend, cpu) as service:
            service.await_health()
            yield service, redis


class ConfigMap:
    """A directory that changes as a mounted ConfigMap does: by a swap of its `..data` link."""

    def __init__(self, root: Path, config: Json):
        self._directory, self._version = root / "ratelimit" / "config", 0
        self._directory.mkdir(parents=True)
        self.write(config)
        (self._directory / "config.yaml").symlink_to("..data/config.yaml")
        # As in Istio's sample.
        self.env = {
            "RUNTIME_ROOT": str(root),
            "RUNTIME_SUBDIRECTORY": "ratelimit",
            "RUNTIME_WATCH_ROOT": "false",
            "RUNTIME_IGNOREDOTFILES": "true",
        }

    def write(self, config: Json) -> None:
        self._version += 1
        version = self._directory / f"..{self._version}"
        version.mkdir()
        # JSON is YAML.
        (version / "config.yaml").write_text(json.dumps(config))
        (self._directory / "..next").symlink_to(version.name)
        (self._directory / "..next").replace(self._directory / "..data")


@contextmanager
def config_map(domain: str, *descriptors: Json) -> Iterator[ConfigMap]:
    with tempfile.TemporaryDirectory() as root:
        yield ConfigMap(Path(root), {"domain": domain, "descriptors": descriptors})


def limit(key: str, requests: int, policy: Json | None = None, **fields: object) -> Json:
    """A descriptor whose window does not end during a test."""
    return {"key": key, "rate_limit": {"unit": "year", "requests_per_unit": requests, **(policy or {})}, **fields}


def finding_codes(status: Json) -> set[str]:
    """Without those about slow peers, which a busy machine causes."""
    return {finding["code"] for finding in status["findings"] if not finding["code"].startswith("burst-protection")}


def get(address: Address, path: str) -> str:
    with urllib.request.urlopen(url(address) + path, timeout=10) as response:
        return str(response.read().decode())
