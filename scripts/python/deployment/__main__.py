"""Runs the parts that the command line names; fails if any check does."""

import argparse
import sys

from conformance import report

PARTS = ("manifests", "containers", "image", "dockerfile")


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/suites/kubernetes", description=__doc__)
    parser.add_argument("parts", nargs="+", choices=PARTS)
    args = parser.parse_args()
    return report.run("kubernetes", "deployment", args.parts)


sys.exit(main())
