"""Configuration from an xDS server, with Envoy Gateway's environment."""

from conformance.report import Report
from processes import free_address, wait_until

from . import protobuf
from .gateway import NODE_ID, Certificates, XdsServer, certificates, environment
from .service import Replica

# The route of a wildcard host name has a literal `*`.
ROUTE = "httproute/default/app/rule/0/match/0/*_example_com"
EXTRAS = {"CONFIG_GRPC_XDS_NODE_METADATA": "zone=a", "CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS": "x-tenant:blue"}


def rules(requests: int, unit: str = "year") -> bytes:
    return protobuf.config("edge", protobuf.descriptor(ROUTE, ROUTE, unit=unit, requests=requests))


def acknowledged(server: XdsServer, replica: Replica, version: str, requests: int) -> None:
    wait_until(f"version {version} is acknowledged", lambda: any(r.version_info == version for r in server.requests))
    wait_until(f"the limit is {requests}", lambda: f"requests_per_unit={requests}," in "".join(replica.rules()))


def run(report: Report) -> None:
    address = free_address()
    with certificates() as tls, Replica(environment(tls, address) | EXTRAS) as replica:

        def ask(count: int) -> list[int]:
            return [replica.ask("edge", ROUTE, ROUTE) for _ in range(count)]

        replica.await_health()
        report.equal("late: calls fail until rules arrive", ask(1), [400])
        report.equal("late: the status says why", replica.findings(), {"no-configuration", "xds-disconnected"})
        report.check("ignored variables are logged", "REDIS_SOCKET_TYPE, REDIS_URL" in replica.log.read_text())
        with XdsServer(address, tls) as server:
            wait_until("the empty configuration is loaded", lambda: ask(1) == [200])
            report.equal(
                "empty: nothing is limited, and nothing is wrong", (ask(3), replica.findings()), ([200] * 3, set())
            )
            sent = (server.requests[0].node.metadata["zone"], server.metadata["x-tenant"])
            report.equal("node metadata and headers are sent", sent, ("a", "blue"))

            valid = server.publish(rules(2))
            acknowledged(server, replica, valid, 2)
            report.equal("changed: the limit applies", ask(3), [200, 200, 429])

            server.publish(rules(9, "unknown"))
            nack = wait_until("a NACK", lambda: next((r for r in server.requests if r.error_detail.message), None))
            report.equal("invalid: the NACK names the valid version", nack.version_info, valid)
            report.check("invalid: the NACK says why", "invalid unit" in nack.error_detail.message)
            wait_until("the status reports it", lambda: "reload-refused" in replica.findings())
            report.equal("invalid: the old rules stay", ask(1), [429])
        with XdsServer(address, tls, rules(6)) as server:
            acknowledged(server, replica, "1", 6)
            first = server.requests[0]
            report.equal("restarted: no version and no nonce", (first.version_info, first.response_nonce), ("", ""))
            report.equal("restarted: version 1 applies, and counts stay", ask(3), [200, 200, 429])
            largest_policy(report, server, replica, tls)


def largest_policy(report: Report, server: XdsServer, replica: Replica, tls: Certificates) -> None:
    """256 rules under a 600-byte name; the first has 8 selectors with 128 headers and 16 parameters each."""
    name = "n" * 600
    paths = [[f"rule-{rule}-match-{match}" for match in range(8 * 144 if rule == 0 else 20)] for rule in range(256)]
    children = []
    for path in paths:
        child = protobuf.descriptor(path[-1], path[-1], unit="year", requests=1)
        for key in reversed(path[:-1]):
            child = protobuf.descriptor(key, key, child)
        children.append(child)
    acknowledged(
        server, replica, server.publish(protobuf.config("edge", protobuf.descriptor(name, name, *children))), 1
    )
    call = protobuf.request("edge", *([(key, key) for key in (name, *path)] for path in paths))
    with tls.channel(replica.grpc, NODE_ID) as channel:
        codes = [channel.unary_unary(protobuf.SHOULD_RATE_LIMIT)(call, timeout=30)[:2] for _ in range(2)]
    report.equal("256 rules and 1,153 levels are enforced", codes, [b"\x08\x01", b"\x08\x02"])
    over = sum(count for stat, count in replica.stats().items() if name in stat and stat.endswith(".over_limit"))
    report.equal("each of them", over, 256)
