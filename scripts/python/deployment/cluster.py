"""A Kubernetes API that knows some objects and changes none, for what a chart makes of what is there."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self

import helm_python

from processes import LOOPBACK

from .objects import NAMESPACE, Objects, of_kind, parse

# What the chart makes unless told otherwise, and what that is called in paths.
RESOURCES = {
    "v1": {"ConfigMap": "configmaps", "Secret": "secrets", "Service": "services"},
    "apps/v1": {"Deployment": "deployments", "StatefulSet": "statefulsets"},
    "autoscaling/v2": {"HorizontalPodAutoscaler": "horizontalpodautoscalers"},
    "networking.k8s.io/v1": {"NetworkPolicy": "networkpolicies"},
    "policy/v1": {"PodDisruptionBudget": "poddisruptionbudgets"},
}
# What it says of an object that it does not have.
MISSING = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
# By these Helm knows the objects of a release.
OWNED = {"meta.helm.sh/release-name": "weir", "meta.helm.sh/release-namespace": NAMESPACE}


class Cluster:
    """Has the objects of the release `weir` that it was given."""

    def __init__(self, objects: Objects, added_resources: dict[str, dict[str, str]] | None = None):
        self._answers = _discovery(RESOURCES | (added_resources or {}))
        secrets = {"apiVersion": "v1", "kind": "SecretList", "items": of_kind(objects, "Secret")}
        self._answers[f"/api/v1/namespaces/{NAMESPACE}/secrets"] = secrets
        for found in objects:
            group, metadata = found["apiVersion"], found["metadata"]
            path = f"{_root(group)}/namespaces/{NAMESPACE}/{RESOURCES[group][found['kind']]}/{metadata['name']}"
            annotations = metadata.get("annotations", {}) | OWNED
            self._answers[path] = {**found, "metadata": {**metadata, "annotations": annotations}}
        answers = self._answers

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                answer = answers.get(self.path.partition("?")[0])
                body = json.dumps(answer or MISSING)
                self.send_response(200 if answer else 404)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body.encode())

            def log_message(self, *_: object) -> None:
                """Says nothing."""

        self._server = ThreadingHTTPServer((LOOPBACK, 0), Handler)
        self._thread = threading.Thread(target=self._server.serve_forever)

    @property
    def url(self) -> str:
        return f"http://{LOOPBACK}:{self._server.server_port}"

    def upgrade(self, directory: Path, values: dict[str, Any]) -> Objects:
        """The objects that the chart in `directory` would make of the release."""
        nobody = "{apiVersion: v1, kind: Config}"
        with helm_python.Config(
            kube_apiserver=self.url, kubeconfig_content=nobody, namespace=NAMESPACE, storage_driver="memory"
        ) as config:
            # An upgrade would want the release to be stored. A chart sees the same in both.
            release = config.install(directory, "weir", values, namespace=NAMESPACE, dry_run="server")
        return parse(release["manifest"])

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


def _root(group: str) -> str:
    return f"/api/{group}" if "/" not in group else f"/apis/{group}"


def _discovery(known: dict[str, dict[str, str]]) -> dict[str, Any]:
    """By path, what Helm asks before it asks for objects: groups, kinds, and whether the server checks fields."""
    documents = {_root(group)[1:]: {"serverRelativeURL": f"/openapi/v3{_root(group)}"} for group in known}
    groups: list[dict[str, Any]] = []
    answers: dict[str, Any] = {
        "/version": {"major": "1", "minor": "37", "gitVersion": "v1.37.0"},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups},
        "/openapi/v3": {"paths": documents},
    }
    for group, kinds in known.items():
        name, _, version = group.rpartition("/")
        if name:
            only = {"groupVersion": group, "version": version}
            groups.append({"name": name, "versions": [only], "preferredVersion": only})
        verbs = ["get", "create", "patch"]
        resources = [
            {"name": plural, "singularName": "", "namespaced": True, "kind": kind, "verbs": verbs}
            for kind, plural in kinds.items()
        ]
        answers[_root(group)] = {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": group,
            "resources": resources,
        }
        paths = {
            f"/{plural}": {
                "patch": {
                    "x-kubernetes-group-version-kind": {"group": name, "version": version, "kind": kind},
                    "parameters": [{"name": "fieldValidation", "in": "query"}],
                    "responses": {},
                }
            }
            for kind, plural in kinds.items()
        }
        info = {"title": "Kubernetes", "version": version}
        answers[f"/openapi/v3{_root(group)}"] = {"openapi": "3.0.0", "info": info, "paths": paths}
    return answers
