"""Runs the parts that the command line names, or all of them."""

import sys

from conformance import report

PARTS = ("gitops", "helm", "bounded", "openshift", "tenants", "gateway_api")

if not set(sys.argv[1:]) <= set(PARTS):
    sys.exit(f"usage: scripts/suites/cluster [{'|'.join(PARTS)}]...")
sys.exit(report.run("cluster", "live", sys.argv[1:] or PARTS))
