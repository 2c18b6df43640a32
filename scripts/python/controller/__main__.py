"""Runs the named parts against one control plane; fails if any check does."""

import argparse
import sys

from conformance import report

from .control_plane import control_plane

PARTS = (
    "gateways",
    "examples",
    "ingresses",
    "protection",
    "policies",
    "required",
    "isolation",
    "namespaces",
    "switches",
    "memory",
    "outage",
)
BENCHMARKS = ("scale", "rewrites")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/suites/controller", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="use fewer objects, and skip the benchmarks")
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS + BENCHMARKS))
    args = parser.parse_args()
    for part in set(args.parts) - {*PARTS, *BENCHMARKS}:
        parser.error(f"unknown part `{part}`")
    parts = args.parts or (PARTS if args.quick else PARTS + BENCHMARKS)
    with control_plane() as plane:
        return report.run("controller", "controller", parts, plane=plane, quick=args.quick)


sys.exit(main())
