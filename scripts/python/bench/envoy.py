"""Envoy with envoyproxy/ratelimit and Redis: the contestant that, like Weir, enforces one limit across a cluster."""

import json
from contextlib import ExitStack
from pathlib import Path

from certificates import Certificate, make_certificate
from conformance.services import envoy_binary
from processes import Address, free_address
from ratelimit.proxy import SERVICE_CLUSTER, TIMEOUT, cluster, running, service_cluster, socket, typed
from ratelimit.service import Json, config_map, original

from .contestants import ENVOY, HOST, PATH, Contestant, clustered, scratch, version_of
from .features import Features

DOMAIN = "bench"
# Envoy's own X-Forwarded-For replaces a loopback client address with the address of the host.
FORWARDING_HEADERS = {
    "x-forwarded-for": "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
    "x-real-ip": "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
    "x-forwarded-host": "%REQ(:authority)%",
}


def start_envoy(stack: ExitStack, upstream: Address, cpu: int, features: Features, ratelimit: Path) -> Contestant:
    """All nodes share one rate limit service and one Redis, both with default settings and on the same CPU."""
    rule = {"key": "remote_address", "rate_limit": {"unit": "minute", "requests_per_unit": features.limit}}
    files = stack.enter_context(config_map(DOMAIN, rule))
    service, redis = stack.enter_context(original(ratelimit, files.env, cpu))
    service.await_listening(service.grpc)
    clusters = [service_cluster([service.grpc], None, 0), cluster("app", [upstream])]
    manager = connection_manager(features)
    version = envoy_version()
    nodes = []
    for _ in range(features.nodes):
        directory, plain, tls = scratch(), free_address(), free_address()
        certificate = make_certificate(directory, HOST, rsa=features.rsa_certificate)
        listeners = [listener(tls, manager, certificate), listener(plain, manager)]
        config = directory / "envoy.json"
        config.write_text(json.dumps({"static_resources": {"listeners": listeners, "clusters": clusters}}))
        nodes.append(Contestant(ENVOY, version, stack.enter_context(running(config, plain, cpu)), plain, tls))
    nodes[0].services = [service, redis]
    return clustered(nodes)


def envoy_version() -> str:
    return version_of(str(envoy_binary()), "--version").partition("version: ")[2]


def connection_manager(features: Features) -> Json:
    # By default, Envoy admits a request whose rate limit call fails or takes 20 ms, which would go unnoticed.
    limiter = typed(
        "filters.http.ratelimit.v3.RateLimit",
        domain=DOMAIN,
        timeout=TIMEOUT,
        failure_mode_deny=True,
        enable_x_ratelimit_headers="DRAFT_VERSION_03",
        rate_limit_service={
            "transport_api_version": "V3",
            "grpc_service": {"envoy_grpc": {"cluster_name": SERVICE_CLUSTER}},
        },
    )
    route = {
        "match": {"prefix": f"{PATH}/"},
        "route": {"cluster": "app", "rate_limits": [{"actions": [features.envoy_key]}]},
        "request_headers_to_add": [
            {"header": {"key": name, "value": value}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD"}
            for name, value in FORWARDING_HEADERS.items()
        ],
    }
    return typed(
        "filters.network.http_connection_manager.v3.HttpConnectionManager",
        stat_prefix=DOMAIN,
        use_remote_address=True,
        skip_xff_append=True,
        always_set_request_id_in_response=True,
        via="1.1 envoy",
        route_config={"virtual_hosts": [{"name": "api", "domains": [HOST], "routes": [route]}]},
        http_filters=[
            {"name": "limiter", "typed_config": limiter},
            {"name": "router", "typed_config": typed("filters.http.router.v3.Router")},
        ],
        **(features.envoy or {}),
    )


def listener(address: Address, manager: Json, certificate: Certificate | None = None) -> Json:
    chain: Json = {"filters": [{"name": "http", "typed_config": manager}]}
    if certificate:
        files = {"certificate_chain": certificate.cert, "private_key": certificate.key}
        context = {
            "tls_certificates": [{name: {"filename": str(path)} for name, path in files.items()}],
            "tls_params": {"tls_minimum_protocol_version": "TLSv1_3"},
            "alpn_protocols": ["h2", "http/1.1"],
        }
        config = typed("transport_sockets.tls.v3.DownstreamTlsContext", common_tls_context=context)
        chain["transport_socket"] = {"name": "envoy.transport_sockets.tls", "typed_config": config}
    return {"address": socket(address), "filter_chains": [chain]}
