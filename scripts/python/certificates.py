"""A certificate for a TLS listener under test."""

import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from processes import LOOPBACK, Address


@dataclass(frozen=True)
class Certificate:
    """A certificate that vouches for itself."""

    cert: Path
    key: Path

    def listener(self, address: Address = (LOOPBACK, 0)) -> dict[str, Any]:
        """An entry of Weir's `listen`."""
        files = {"cert": str(self.cert), "key": str(self.key)}
        return {"address": "{}:{}".format(*address), "tls": {"certificates": [files]}}


def make_certificate(
    directory: Path, host: str, days: int = 30, *, rsa: bool = False, is_ca: bool = True, age_days: int = 0
) -> Certificate:
    """An ECDSA or RSA certificate for `host` and the loopback address: cert.pem, key.pem, and both in server.pem."""
    made = Certificate(directory / "cert.pem", directory / "key.pem")
    names = ["-subj", f"/CN={host}", "-addext", f"subjectAltName=DNS:{host},IP:{LOOPBACK}"]
    # rustls rejects a server certificate that is marked as a CA, which is the default of `openssl req`.
    names += [] if is_ca else ["-addext", "basicConstraints=critical,CA:FALSE"]
    key = ["rsa:2048"] if rsa else ["ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]
    files = ["-keyout", str(made.key), "-out", str(made.cert)]
    clock = ["faketime", "-f", f"-{age_days}d"] if age_days else []
    subprocess.run(
        [*clock, "openssl", "req", "-x509", "-newkey", *key, "-nodes", "-days", str(days), *names, *files],
        check=True,
        capture_output=True,
    )
    (directory / "server.pem").write_text(made.cert.read_text() + made.key.read_text())
    return made
