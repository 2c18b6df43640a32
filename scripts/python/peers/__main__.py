"""Runs the parts that the command line names, or all of them; fails if any check does."""

import argparse
import sys
import tempfile
from pathlib import Path

from certificates import make_certificate
from conformance import report

PARTS = (
    "applications",
    "files",
    "streams",
    "refusals",
    "connections",
    "websocket",
    "rare_requests",
    "rare_responses",
    "grpc",
    "grpc_go",
    "browser",
    "browser_examples",
    "s3",
    "llm",
    "restarts",
)


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/suites/peers", description=__doc__)
    parser.add_argument("parts", nargs="+", choices=PARTS, metavar="PART", help=f"any of {', '.join(PARTS)}")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="peers.") as directory:
        certificate = make_certificate(Path(directory), "localhost")
        return report.run("peers", "peers", args.parts, certificate=certificate)


sys.exit(main())
