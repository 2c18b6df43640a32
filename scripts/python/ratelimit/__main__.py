"""Runs the parts that the command line names; fails if any check does."""

import argparse
import sys

from conformance import report

PARTS = ("counting", "xds", "interface", "replicas", "original", "kubernetes")

parser = argparse.ArgumentParser(prog="scripts/suites/ratelimit", description=__doc__)
parser.add_argument("parts", nargs="+", choices=PARTS, metavar="PART", help=f"any of {', '.join(PARTS)}")
sys.exit(report.run("ratelimit", "ratelimit", parser.parse_args().parts))
