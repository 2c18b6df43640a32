"""Runs the suites that the command line names, or all of them; fails if any check does."""

import argparse
import sys

from . import report

SUITES = ("http2", "websocket", "httpbin", "grpc", "slow", "attacks", "load", "services", "proxies", "limit_req")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/conformance", description=__doc__)
    parser.add_argument("suites", nargs="*", metavar="SUITE", help=f"any of {', '.join(SUITES)}; all unless given")
    parser.add_argument("--quick", action="store_true", help="fewer and shorter cases of each suite")
    args = parser.parse_args()
    if unknown := [suite for suite in args.suites if suite not in SUITES]:
        parser.error(f"no suite `{unknown[0]}`: choose from {', '.join(SUITES)}")
    return report.run("conformance", "conformance", args.suites or SUITES, quick=args.quick)


sys.exit(main())
