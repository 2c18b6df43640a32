"""Envoy in front of a rate limit service."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from conformance.services import envoy_binary
from processes import Address, Process, free_address, log_file, weir_echo

from .gateway import Certificates
from .service import Json

TYPES = "type.googleapis.com/envoy.extensions"
# The machine may be busy, and a timeout must not look like an admission.
TIMEOUT = "5s"
# As in Istio. Envoy sends it as the authority, although it is not a valid one.
SERVICE_CLUSTER = "outbound|8081||ratelimit.default.svc.cluster.local"


@contextmanager
def running(config: Path, front: Address, cpu: int | None = None) -> Iterator[Process]:
    options = ["--log-level", "warn", "--disable-hot-restart", "--concurrency", "1"]
    with Process("envoy", [envoy_binary(), "--config-path", config, *options], cpu=cpu) as process:
        process.await_listening(front)
        yield process


@contextmanager
def envoy(
    services: list[Address],
    routes: dict[str, list[Json]],
    tls: Certificates | None = None,
    calls_per_connection: int = 0,
) -> Iterator[Address]:
    """Runs Envoy for the domain `edge`. `routes` has the `rate_limits` of each path; a failed call results in 500."""
    front = free_address()
    plan = {"metadata_namespace": "tenant", "value": {"limit": {"requests_per_unit": 2, "unit": "YEAR"}}}
    limiter = {
        "domain": "edge",
        "timeout": TIMEOUT,
        "failure_mode_deny": True,
        "enable_x_ratelimit_headers": "DRAFT_VERSION_03",
        "rate_limit_service": {
            "transport_api_version": "V3",
            "grpc_service": {"envoy_grpc": {"cluster_name": SERVICE_CLUSTER}},
        },
    }
    manager = typed(
        "filters.network.http_connection_manager.v3.HttpConnectionManager",
        stat_prefix="edge",
        route_config={
            "virtual_hosts": [{"name": "all", "domains": ["*"], "routes": [route(*each) for each in routes.items()]}]
        },
        http_filters=[
            {"name": "metadata", "typed_config": typed("filters.http.set_metadata.v3.Config", metadata=[plan])},
            {"name": "limiter", "typed_config": typed("filters.http.ratelimit.v3.RateLimit", **limiter)},
            {"name": "router", "typed_config": typed("filters.http.router.v3.Router")},
        ],
    )
    listener = {"address": socket(front), "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}]}
    file = log_file("envoy.", ".json")
    echo, upstream = weir_echo()
    clusters = [service_cluster(services, tls, calls_per_connection), cluster("app", [upstream])]
    file.write_text(json.dumps({"static_resources": {"listeners": [listener], "clusters": clusters}}))
    with echo, running(file, front):
        yield front


def by_user(key: str, **fields: object) -> Json:
    """An entry of `rate_limits` whose descriptor has the header `x-user` under `key`."""
    return {"actions": [{"request_headers": {"header_name": "x-user", "descriptor_key": key}}], **fields}


def route(path: str, rate_limits: list[Json]) -> Json:
    per_route = typed("filters.http.ratelimit.v3.RateLimitPerRoute", rate_limits=rate_limits)
    return {
        "match": {"path": path},
        "route": {"cluster": "app"},
        "typed_per_filter_config": {"limiter": per_route},
    }


def cluster(name: str, addresses: list[Address]) -> Json:
    endpoints = [{"endpoint": {"address": socket(address)}} for address in addresses]
    return {"name": name, "load_assignment": {"cluster_name": name, "endpoints": [{"lb_endpoints": endpoints}]}}


def service_cluster(services: list[Address], tls: Certificates | None, calls_per_connection: int) -> Json:
    options = typed(
        "upstreams.http.v3.HttpProtocolOptions",
        explicit_http_config={"http2_protocol_options": {}},
        common_http_protocol_options={"max_requests_per_connection": calls_per_connection},
    )
    result = cluster(SERVICE_CLUSTER, services)
    result["typed_extension_protocol_options"] = {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": options}
    if tls:
        cert, key = tls.issue("envoy")
        context = {
            "validation_context": {"trusted_ca": {"filename": str(tls.ca)}},
            "tls_certificates": [{"certificate_chain": {"filename": str(cert)}, "private_key": {"filename": str(key)}}],
        }
        config = typed("transport_sockets.tls.v3.UpstreamTlsContext", common_tls_context=context)
        result["transport_socket"] = {"name": "envoy.transport_sockets.tls", "typed_config": config}
    return result


def typed(name: str, **fields: object) -> Json:
    return {"@type": f"{TYPES}.{name}", **fields}


def socket(address: Address) -> Json:
    return {"socket_address": {"address": address[0], "port_value": address[1]}}
