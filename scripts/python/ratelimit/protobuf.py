"""Encodes the protobuf messages that have no published Python classes, and those of the benchmark."""

from typing import Any

SHOULD_RATE_LIMIT = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
UNITS = {"unknown": 0, "second": 1, "minute": 2, "hour": 3, "day": 4, "month": 5, "year": 6, "week": 7}


def varint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number: int, value: int | str | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    data = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(data)) + data


def request(domain: str, *descriptors: list[tuple[str, str]], hits: int = 0) -> bytes:
    """A `RateLimitRequest`."""
    encoded = (b"".join(field(1, field(1, key) + field(2, value)) for key, value in each) for each in descriptors)
    addend = field(3, hits) if hits else b""
    return field(1, domain) + b"".join(field(2, descriptor) for descriptor in encoded) + addend


def config(domain: str, *descriptors: bytes) -> bytes:
    """A `RateLimitConfig` (api/ratelimit/config/ratelimit/v3/rls_conf.proto in envoyproxy/ratelimit)."""
    return field(1, domain) + field(2, domain) + b"".join(field(3, descriptor) for descriptor in descriptors)


def descriptor(key: str, value: str = "", *children: bytes, **limit: Any) -> bytes:
    """A `RateLimitDescriptor` of the same file; `limit` has `unit` and `requests`."""
    policy = field(3, field(1, UNITS[limit["unit"]]) + field(2, limit["requests"])) if limit else b""
    return field(1, key) + field(2, value) + policy + b"".join(field(4, child) for child in children)
