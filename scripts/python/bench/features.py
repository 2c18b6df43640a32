"""The features that a workload needs, configured alike in each proxy."""

import base64
import hashlib
import json
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

ISSUER = "https://id.example/"
CLUSTER_LIMIT = 20


@dataclass(frozen=True)
class Features:
    """The default is a limit by client address that is counted and never reached."""

    weir: dict[str, Any] = field(default_factory=dict)
    """Sections that replace those of the base configuration."""
    baseline: dict[str, Any] | None = None
    """The sections of a second Weir, which replaces the other contestants."""
    haproxy: str = ""
    """More lines for the frontend."""
    haproxy_key: str = "src"
    haproxy_key_type: str = "ip"
    limit: int = 1_000_000_000
    """Requests per minute, for HAProxy and Envoy."""
    envoy: dict[str, Any] | None = field(default_factory=dict)
    """More fields for the HTTP connection manager; `None` if the workload is not configured for Envoy."""
    envoy_key: dict[str, Any] = field(default_factory=lambda: {"remote_address": {}})
    """The rate limit action. Its descriptor key must be `remote_address`."""
    nginx: str | None = ""
    """More directives for the location; `None` if open source nginx lacks the feature."""
    # `burst` takes what a rate per millisecond would deny.
    nginx_rate: str = "2000000r/s"
    nginx_burst: str = "burst=1000000 nodelay"
    rsa_certificate: bool = False
    nodes: int = 1


def per_minute(limit: int, by: str) -> dict[str, Any]:
    return {"rules": [{"name": "per-client", "by": by, "windows": [f"{limit}/minute"]}]}


DENYING = Features(weir=per_minute(1, "ip"), limit=1, nginx_rate="1r/m", nginx_burst="")

CLUSTER = Features(
    weir=per_minute(CLUSTER_LIMIT, "header:x-client"),
    haproxy_key="req.hdr(x-client)",
    haproxy_key_type="string len 16",
    limit=CLUSTER_LIMIT,
    envoy_key={"request_headers": {"header_name": "x-client", "descriptor_key": "remote_address"}},
    nginx=None,
    nodes=3,
)
# HAProxy has no token bucket, so it keeps its sliding window.
BUCKET_RULE = {"name": "per-client", "by": "header:x-client", "rate": f"{CLUSTER_LIMIT}/minute", "burst": CLUSTER_LIMIT}
BUCKET_CLUSTER = replace(CLUSTER, weir={"rules": [BUCKET_RULE]})


def access_log(directory: Path) -> Features:
    """HAProxy cannot open a log file, and writes to its standard output, which is a file."""
    file = {"@type": "type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog"}
    return Features(
        weir={"access_log": {"format": "text", "path": str(directory / "weir.log")}},
        haproxy="log stdout format raw local0\n  option httplog\n"
        "  capture request header Referer len 256\n  capture request header User-Agent len 256",
        nginx=f"access_log {directory}/nginx.log combined;",
        envoy={"access_log": [{"name": "file", "typed_config": {**file, "path": str(directory / "envoy.log")}}]},
    )


def jwt(directory: Path, route: dict[str, Any]) -> tuple[Features, str]:
    """Verification of an RS256 signature, the issuer and the expiry. Also returns a valid token."""
    private, public = directory / "jwt.key", directory / "jwt.pem"
    openssl("genrsa", "-out", private, "2048")
    openssl("rsa", "-in", private, "-pubout", "-out", public)
    parts = ({"alg": "RS256", "typ": "JWT"}, {"iss": ISSUER, "sub": "user-1", "scope": "read", "exp": 4_102_444_800})
    message = b".".join(base64url(json.dumps(part).encode()) for part in parts)
    token = message + b"." + base64url(openssl("dgst", "-sha256", "-sign", private, text=message))
    deny = "http-request deny deny_status 401 unless"
    haproxy = [
        "http-request set-var(txn.now) date()",
        f"{deny} {{ http_auth_bearer,jwt_payload_query('$.iss') -m str {ISSUER} }}",
        f"{deny} {{ http_auth_bearer,jwt_payload_query('$.exp','int'),sub(txn.now) -m int gt 0 }}",
        f'{deny} {{ http_auth_bearer,jwt_verify(RS256,"{public}") -m int 1 }}',
    ]
    weir = {
        "routes": [{**route, "auth": {"from": "jwt"}}],
        "consumers": [{"name": "app", "tokens": [{"issuer": ISSUER, "public_key": public.read_text()}]}],
    }
    return Features(weir=weir, haproxy="\n  ".join(haproxy), nginx=None, envoy=None), token.decode()


def cached_key(key: str, route: dict[str, Any]) -> Features:
    """A limit by customer, whom `external_auth.cache` identifies. The baseline has the key in `consumers`."""
    digest = hashlib.sha256(key.encode()).hexdigest()
    cache = {"headers": "x-api-key"}
    auth = {"upstream": "app", "path": "/verify", "copy_headers": ["x-customer", "x-plan"], "cache": cache}
    return Features(
        weir={"routes": [{**route, "external_auth": auth}], **per_minute(Features.limit, "header:x-customer")},
        baseline={
            "routes": [{**route, "auth": {"from": "header:x-api-key"}}],
            "consumers": [{"name": "a", "groups": "paid", "keys": f"sha256:{digest}"}],
            **per_minute(Features.limit, "consumer"),
        },
    )


def base64url(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def openssl(*args: str | Path, text: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *args], input=text, capture_output=True, check=True).stdout
