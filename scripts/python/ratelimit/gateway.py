"""The parts of Envoy Gateway that its rate limit pods see: certificates, environment and xDS server.

The source is internal/infrastructure/kubernetes/ratelimit in envoyproxy/gateway.
"""

import queue
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Self

import grpc
from envoy.service.discovery.v3 import ads_pb2_grpc, discovery_pb2

from processes import Address

NODE_ID = "envoy-ratelimit"
SERVER_NAME = "envoy-gateway"
TYPE_URL = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig"

POD_ENVIRONMENT = {
    "RUNTIME_ROOT": "/data",
    "RUNTIME_SUBDIRECTORY": "ratelimit",
    "RUNTIME_IGNOREDOTFILES": "true",
    "RUNTIME_WATCH_ROOT": "false",
    "LOG_LEVEL": "info",
    "USE_STATSD": "false",
    "CONFIG_TYPE": "GRPC_XDS_SOTW",
    "CONFIG_GRPC_XDS_SERVER_URL": f"{SERVER_NAME}:18001",
    "CONFIG_GRPC_XDS_NODE_ID": NODE_ID,
    "GRPC_SERVER_USE_TLS": "true",
    "GRPC_SERVER_TLS_CERT": "/certs/tls.crt",
    "GRPC_SERVER_TLS_KEY": "/certs/tls.key",
    "GRPC_SERVER_TLS_CA_CERT": "/certs/ca.crt",
    "CONFIG_GRPC_XDS_SERVER_USE_TLS": "true",
    "CONFIG_GRPC_XDS_CLIENT_TLS_CERT": "/certs/tls.crt",
    "CONFIG_GRPC_XDS_CLIENT_TLS_KEY": "/certs/tls.key",
    "CONFIG_GRPC_XDS_SERVER_TLS_CACERT": "/certs/ca.crt",
    "FORCE_START_WITHOUT_INITIAL_CONFIG": "true",
    "REDIS_SOCKET_TYPE": "tcp",
    "REDIS_URL": "redis.redis.svc:6379",
    "USE_PROMETHEUS": "true",
    "PROMETHEUS_ADDR": ":19001",
    "PROMETHEUS_MAPPER_YAML": "/etc/statsd-exporter/conf.yaml",
}


class Certificates:
    """An RSA CA, and a directory of certificates for each name."""

    def __init__(self, directory: Path):
        self._directory = directory
        self.ca, self._ca_key = directory / "ca.crt", directory / "ca.key"
        self._request(self.ca, self._ca_key, "-subj", "/CN=ca")

    def issue(self, name: str) -> tuple[Path, Path]:
        """The certificate and key of `name`; the same ones each time."""
        directory = self._directory / name
        cert, key = directory / "tls.crt", directory / "tls.key"
        if not directory.exists():
            directory.mkdir()
            (directory / "ca.crt").write_bytes(self.ca.read_bytes())
            extensions = ["-addext", f"subjectAltName=DNS:{name}", "-addext", "basicConstraints=CA:FALSE"]
            self._request(cert, key, "-subj", f"/CN={name}", "-CA", self.ca, "-CAkey", self._ca_key, *extensions)
        return cert, key

    def channel(self, address: Address, server: str, client: str | None = None) -> grpc.Channel:
        cert, key = (path.read_bytes() for path in self.issue(client)) if client else (None, None)
        credentials = grpc.ssl_channel_credentials(self.ca.read_bytes(), key, cert)
        options = [("grpc.ssl_target_name_override", server), ("grpc.use_local_subchannel_pool", 1)]
        return grpc.secure_channel("{}:{}".format(*address), credentials, options)

    @staticmethod
    def _request(cert: Path, key: Path, *options: str | Path) -> None:
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]
        subprocess.run([*command, "-out", cert, "-keyout", key, *options], check=True, capture_output=True)


@contextmanager
def certificates() -> Iterator[Certificates]:
    with tempfile.TemporaryDirectory() as directory:
        yield Certificates(Path(directory))


def environment(tls: Certificates, xds: Address, name: str = NODE_ID) -> dict[str, str]:
    """`POD_ENVIRONMENT` for a local process, with the certificate of `name`."""
    directory = tls.issue(name)[0].parent
    return {variable: value.replace("/certs", str(directory)) for variable, value in POD_ENVIRONMENT.items()} | {
        "CONFIG_GRPC_XDS_SERVER_URL": "{}:{}".format(*xds),
        "CONFIG_GRPC_XDS_SERVER_TLS_SAN": SERVER_NAME,
        "PROMETHEUS_MAPPER_YAML": str(directory / "missing.yaml"),
    }


class XdsServer:
    """An ADS server that requires client certificates.

    Like go-control-plane, it answers whenever a client's version differs from its own, also after a NACK.
    """

    def __init__(self, address: Address, tls: Certificates, *resources: bytes):
        self.requests: list[Any] = []
        self.metadata: dict[str, str] = {}
        self._snapshot = (1, resources)
        self._streams: list[queue.Queue[Any]] = []
        cert, key = (path.read_bytes() for path in tls.issue(SERVER_NAME))
        credentials = grpc.ssl_server_credentials([(key, cert)], tls.ca.read_bytes(), require_client_auth=True)
        self._server = grpc.server(ThreadPoolExecutor(16))
        ads_pb2_grpc.add_AggregatedDiscoveryServiceServicer_to_server(self, self._server)
        self._server.add_secure_port("{}:{}".format(*address), credentials)
        self._server.start()

    def publish(self, *resources: bytes) -> str:
        """Replaces all resources, and returns the new version."""
        self._snapshot = (self._snapshot[0] + 1, resources)
        for events in self._streams:
            events.put("changed")
        return str(self._snapshot[0])

    def StreamAggregatedResources(self, requests: Iterator[Any], context: Any) -> Iterator[Any]:
        self.metadata = dict(context.invocation_metadata())
        events: queue.Queue[Any] = queue.Queue()
        self._streams.append(events)

        def receive() -> None:
            with suppress(grpc.RpcError):
                for request in requests:
                    self.requests.append(request)
                    events.put(request)
            events.put(None)

        threading.Thread(target=receive, daemon=True).start()
        waiting, nonce = None, 0
        while (event := events.get()) is not None:
            if not isinstance(event, str) and event.response_nonce == (str(nonce) if nonce else ""):
                waiting = event if (event.node.id, event.type_url) == (NODE_ID, TYPE_URL) else None
            version, resources = self._snapshot
            if waiting and waiting.version_info != str(version):
                waiting, nonce = None, nonce + 1
                packed = [{"type_url": TYPE_URL, "value": resource} for resource in resources]
                yield discovery_pb2.DiscoveryResponse(
                    version_info=str(version), resources=packed, type_url=TYPE_URL, nonce=str(nonce)
                )

    def DeltaAggregatedResources(self, _requests: object, context: Any) -> None:
        context.abort(grpc.StatusCode.UNIMPLEMENTED, "state of the world only")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._server.stop(0).wait()
