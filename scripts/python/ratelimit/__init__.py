"""Tests and a benchmark of `weir ratelimit`, the replacement for envoyproxy/ratelimit."""
