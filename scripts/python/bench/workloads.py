"""The workloads of the comparison, and Weir's target for each relative to the better of HAProxy and nginx."""

from . import features
from .contestants import BODIES, HOST, PATH, ROUTE, scratch
from .features import Features
from .load import Case

BROWSER_HEADERS = (
    "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
    "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8",
    "Accept-Encoding: gzip, deflate, br, zstd",
    "Accept-Language: en-US,en;q=0.9",
    "Cache-Control: max-age=0",
    "Cookie: session=0123456789abcdef0123456789abcdef; theme=dark; consent=necessary",
    "Referer: https://www.example/products?page=2",
    'Sec-Ch-Ua: "Chromium";v="140", "Not=A?Brand";v="24"',
    "Sec-Ch-Ua-Mobile: ?0",
    'Sec-Ch-Ua-Platform: "Linux"',
    "Sec-Fetch-Dest: document",
    "Sec-Fetch-Mode: navigate",
    "Sec-Fetch-Site: same-site",
    "Upgrade-Insecure-Requests: 1",
)
API_KEY = "k" * 43
POST = 'wrk.method = "POST"\nwrk.body = string.rep("x", 4096)'
# wrk's summary cannot tell a denial from an error.
ADMITTED_OR_DENIED = """
response = function(status)
  if status ~= 200 and status ~= 429 then print("status " .. status) os.exit(1) end
end
"""
RANDOM_CLIENT = f"""
init = function() math.randomseed(os.time() * 1000 + tonumber(wrk.port)) end
request = function()
  return "GET {PATH}/small HTTP/1.1\\r\\nHost: {HOST}\\r\\nX-Client: " .. math.random(100000) .. "\\r\\n\\r\\n"
end
"""


def script(text: str) -> tuple[str, ...]:
    path = scratch() / "requests.lua"
    path.write_text(text)
    return "--script", str(path)


def headers(*lines: str) -> tuple[str, ...]:
    return tuple(f"--header={line}" for line in lines)


def cases() -> list[Case]:
    jwt, token = features.jwt(scratch(), ROUTE)
    return [
        Case("h1", "HTTP/1.1, 64 connections, 128 bytes"),
        Case(
            "browser",
            "15 browser headers, access log on",
            options=headers(*BROWSER_HEADERS),
            features=features.access_log(scratch()),
        ),
        Case("post", "4 KiB POST", path=f"{PATH}/upload", options=script(POST), target=1.05),
        Case(
            "denied",
            "A flood of denied requests",
            options=script(ADMITTED_OR_DENIED),
            features=features.DENYING,
            denied=(0.9, 1),
            target=0.95,
        ),
        Case(
            "jwt",
            "RS256 JWT, repeated token",
            options=headers(f"Authorization: Bearer {token}"),
            features=jwt,
            target=0.6,
        ),
        Case(
            "cached-key",
            "A key from `external_auth.cache`, against a built-in key",
            options=headers(f"X-Api-Key: {API_KEY}"),
            features=features.cached_key(API_KEY, ROUTE),
            target=1.1,
        ),
        Case("close", "A new connection per request", options=headers("Connection: close")),
        Case("h2", "HTTP/2 over TLS 1.3, 160 streams, 128 bytes", 16, streams=10),
        Case("h2-medium", "HTTP/2 over TLS 1.3, 160 streams, 4,000 bytes", 16, 10, f"{PATH}/medium", target=1.1),
        Case("many", "HTTP/1.1, 1,000 connections", 1000, target=1.05),
        Case(
            "cluster",
            f"3 nodes, 100,000 clients, {features.CLUSTER_LIMIT} requests per minute",
            options=script(RANDOM_CLIENT + ADMITTED_OR_DENIED),
            features=features.CLUSTER,
            denied=(0, 1),
            target=0.95,
        ),
        Case(
            "cluster-bucket",
            f"3 nodes, 100,000 clients, a token bucket of {features.CLUSTER_LIMIT} per minute",
            options=script(RANDOM_CLIENT + ADMITTED_OR_DENIED),
            features=features.BUCKET_CLUSTER,
            denied=(0, 1),
        ),
        Case("tls-ec", "A full TLS 1.3 handshake per request, P-256", handshakes=True, target=0.6),
        Case(
            "tls-rsa",
            "A full TLS 1.3 handshake per request, RSA 2048",
            handshakes=True,
            features=Features(rsa_certificate=True),
            target=0.82,
        ),
        Case(
            "large", "HTTP/1.1, 16 connections, 1 MiB", 16, 0, f"{PATH}/large", len(BODIES["large"]) / 1e6, target=0.82
        ),
        Case("throughput", "One contestant at a time, 64 connections", alone=True),
        Case("latency", "One contestant at a time, 1 connection", 1, alone=True),
    ]
