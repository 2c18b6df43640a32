"""grpc-go as client and server. Its flow control sends far more PING and WINDOW_UPDATE frames than that of grpcio."""

import subprocess

import traffic
from certificates import Certificate
from conformance.report import Report
from processes import LOOPBACK, Weir, gateway_config


def run(report: Report, certificate: Certificate) -> None:
    listen = [f"{LOOPBACK}:0", certificate.listener()]
    with (
        traffic.servers() as (_, server),
        Weir(gateway_config(server, upstream_options={"protocol": "h2"}, listen=listen)) as weir,
    ):
        for way, command in {
            "without the gateway": traffic.command("check", server),
            "h2": traffic.command("check", weir.address),
            "h2 over TLS": traffic.command("check", weir.addresses[1], certificate.cert),
        }.items():
            traffic.record(report, subprocess.check_output(command, text=True), f"{way}: ")
