"""The ports and settings of one replica."""

import json
import socket
import subprocess
import tempfile
from pathlib import Path

import grpc

from conformance.report import Report
from conformance.services import HEALTH
from processes import LOOPBACK, http_status, wait_until, weir_binary

from . import protobuf
from .gateway import certificates
from .service import Replica, config_map, get, limit

SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"


def run(report: Report) -> None:
    statistics(report)
    health(report)
    client_certificates(report)
    swapped_root(report)
    refused = subprocess.run(
        [weir_binary(), "ratelimit"], env={"GRPC_PORT": "x", "SHADOW_MODE": "yes"}, capture_output=True, text=True
    )
    named = [line.partition(":")[0] for line in refused.stderr.splitlines()]
    report.equal("all invalid variables are named", (refused.returncode, named), (1, ["GRPC_PORT", "SHADOW_MODE"]))


def statistics(report: Report) -> None:
    with config_map("edge", limit("user", 2)) as files, socket.create_server((LOOPBACK, 0)) as statsd:
        statsd.settimeout(30)
        sink = {"USE_STATSD": "true", "STATSD_HOST": LOOPBACK, "STATSD_PORT": str(statsd.getsockname()[1])}
        extras = {"USE_PROMETHEUS": "true", "EXTRA_TAGS": "zone:a", "STATS_FLUSH_INTERVAL": "1h"}
        with Replica(files.env | sink | extras) as replica:
            replica.await_health()
            report.equal("/json", [replica.ask("edge", "user") for _ in range(3)], [200, 200, 429])
            report.equal("/json rejects unknown fields", replica.post({"domian": "edge"})[0], 400)
            report.equal("the debug port answers a probe of any path", http_status(replica.debug, "/healthz"), 200)
            rule = "edge.user: unit=YEAR requests_per_unit=2, shadow_mode: false, quota_mode: false"
            report.equal("/rlconfig", replica.rules(), [rule])
            with grpc.insecure_channel("{}:{}".format(*replica.grpc)) as channel:
                channel.unary_unary(protobuf.SHOULD_RATE_LIMIT)(protobuf.request("edge", [("user", "a")]), timeout=10)
            page = get(replica.prometheus, "/metrics").splitlines()
            for line in (
                'ratelimit_service_rate_limit_total_hits{domain="edge",key1="user"} 4',
                'ratelimit_service_rate_limit_over_limit{domain="edge",key1="user"} 2',
                'ratelimit_service_response_time_seconds_count{grpc_method="ShouldRateLimit"} 1',
                "ratelimit_service_config_load_success 1",
                "weir_peers_live 0",
                'weir_ratelimit_problem{code="gossip-unencrypted"} 1',
            ):
                report.check(f"Prometheus: {line}", line in page)
            admin = "{}:{}".format(*replica.admin)
            status = subprocess.run([weir_binary(), "status", "--admin", admin], capture_output=True, text=True)
            report.check("without a key, `weir status` warns", "WEIR_GOSSIP_KEY" in status.stdout, status.stderr)
            report.check("without a key, the log warns", "WEIR_GOSSIP_KEY" in replica.log.read_text())
            report.equal("SIGTERM ends it", replica.stop(), 0)
        with statsd.accept()[0] as connection:
            lines = connection.makefile().read().splitlines()
        expected = "ratelimit.service.rate_limit.edge.user.total_hits.__zone=a:4|c"
        report.check("statsd gets a last flush", expected in lines, "" if expected in lines else str(lines))


def health(report: Report) -> None:
    with config_map("") as files, tempfile.TemporaryDirectory() as directory:
        settings = {"GRPC_UDS": f"{directory}/grpc", "HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED": "true"}
        with Replica(files.env | settings) as replica:
            replica.await_output("listening on")
            with grpc.insecure_channel(f"unix:{directory}/grpc") as channel:

                def states() -> tuple[int | None, bytes, bytes]:
                    check = channel.unary_unary(HEALTH)
                    of_server, of_service = (check(protobuf.field(1, name), timeout=10) for name in ("", "ratelimit"))
                    return http_status(replica.http, "/healthcheck"), of_server, of_service

                report.equal("unhealthy without a valid configuration", states(), (500, SERVING, NOT_SERVING))
                files.write({"domain": "edge"})
                replica.await_health()
                report.equal("healthy with one, over a Unix socket", states(), (200, SERVING, SERVING))


def client_certificates(report: Report) -> None:
    with config_map("edge") as files, certificates() as tls:
        cert, key = tls.issue("server")
        env = files.env | {
            "GRPC_SERVER_USE_TLS": "true",
            "GRPC_SERVER_TLS_CERT": str(cert),
            "GRPC_SERVER_TLS_KEY": str(key),
            "GRPC_CLIENT_TLS_CACERT": str(tls.ca),
            "GRPC_CLIENT_TLS_SAN": "envoy",
            "LOG_LEVEL": "info",
        }
        with Replica(env) as replica:

            def answers(server: str, client: str | None) -> bool:
                with tls.channel(replica.grpc, server, client) as channel:
                    try:
                        return bool(channel.unary_unary(HEALTH)(b"", timeout=10) == SERVING)
                    except grpc.RpcError:
                        return False

            replica.await_health()
            accepted = [answers("server", client) for client in ("envoy", "other", None)]
            report.equal("only the named client is accepted", accepted, [True, False, False])
            connect = ["openssl", "s_client", "-groups", "X25519:P-384", "-connect", "{}:{}".format(*replica.grpc)]
            session = subprocess.run(connect, input="", capture_output=True, text=True, timeout=30).stdout
            report.check("a client gets the key exchange that it prefers", "Temp Key: X25519" in session)
            with Replica(env | replica.joining()) as second:
                second.await_health()
                report.equal("replicas find each other despite that", second.live_peers(), 1)
                key.write_text("damaged")
                wait_until("the damaged key is reported", lambda: "certificate-refused" in replica.findings())
                report.check("a damaged key keeps the previous certificate", answers("server", "envoy"))
                for path, renewed in zip((cert, key), tls.issue("renewed"), strict=True):
                    path.write_bytes(renewed.read_bytes())
                wait_until("the renewed certificate is served", lambda: answers("renewed", "envoy"))
                for each in (replica, second):
                    each.await_output("gossip keys rotated")
                report.equal("a renewed key keeps the cluster together", replica.live_peers(), 1)


def swapped_root(report: Report) -> None:
    """By default, only a swap of RUNTIME_ROOT reloads."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)

        def write(version: str, requests: int) -> None:
            (directory / version / "config").mkdir(parents=True, exist_ok=True)
            config = {"domain": "edge", "descriptors": [limit("user", requests)]}
            (directory / version / "config/edge.yaml").write_text(json.dumps(config))

        write("1", 1)
        (directory / "current").symlink_to("1")
        with Replica({"RUNTIME_ROOT": str(directory / "current")}) as replica:
            replica.await_health()
            write("1", 2)
            wait_until("the ignored change is reported", lambda: "change-ignored" in replica.findings())
            report.equal("a change in place is not loaded", replica.remaining("edge", "user"), 1)
            write("2", 3)
            (directory / "next").symlink_to("2")
            (directory / "next").replace(directory / "current")
            wait_until("the swapped root is loaded", lambda: replica.remaining("edge", "user") == 3)
            report.check("a swapped root clears the finding", "change-ignored" not in replica.findings())
