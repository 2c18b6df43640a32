"""Tests the Kubernetes controller against a real kube-apiserver and etcd."""
