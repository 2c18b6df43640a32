"""Tests on a live Kubernetes cluster. See scripts/test-cluster."""
