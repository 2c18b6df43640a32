"""Tests on a live Kubernetes cluster. See scripts/suites/cluster."""
