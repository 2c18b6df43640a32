"""What the sources in `deploy/` come to: lists of Kubernetes objects, from kustomize and from Helm."""

import base64
import subprocess
import sys
from pathlib import Path
from typing import Any

import helm_python
import yaml

from processes import root

Object = dict[str, Any]
Objects = list[Object]

DEPLOY = root() / "deploy"
CHART = DEPLOY / "helm" / "weir"
NAMESPACE = "weir"
WORKLOADS = ("Deployment", "StatefulSet")


def parse(text: str) -> Objects:
    """The objects in a text of YAML documents."""
    return [document for document in yaml.safe_load_all(text) if document]


def kustomize(directory: Path) -> Objects:
    """The objects that `kubectl apply -k` would send."""
    kubectl = Path(sys.executable).with_name("kubectl")
    built = subprocess.run([kubectl, "kustomize", directory], capture_output=True, text=True, check=False)
    if built.returncode != 0:
        raise RuntimeError(f"kustomize {directory}: {built.stderr}")
    return parse(built.stdout)


def chart(directory: Path, values: dict[str, Any], name: str = "weir", namespace: str = NAMESPACE) -> Objects:
    """The objects that `helm template NAME` prints, those of `helm test` too."""
    files = _render(directory, values, name, namespace)
    return [found for name, text in files.items() if name.endswith(".yaml") for found in parse(text)]


def notes(values: dict[str, Any]) -> str:
    """The text that Helm prints after it has installed or upgraded the chart."""
    [text] = (text for name, text in _render(CHART, values, "weir", NAMESPACE).items() if name.endswith("NOTES.txt"))
    return text


def _render(directory: Path, values: dict[str, Any], name: str, namespace: str) -> dict[str, str]:
    with helm_python.Chart.load(directory) as loaded:
        loaded.validate_schema(values)
        return dict(loaded.render(values, name=name, namespace=namespace))


def of_kind(objects: Objects, *kinds: str) -> Objects:
    return [found for found in objects if found["kind"] in kinds]


def is_hook(found: Object) -> bool:
    """Whether the object is a hook of Helm or Argo CD."""
    return any(key.endswith("/hook") for key in found["metadata"].get("annotations", {}))


def named(objects: Objects, kind: str, name: str) -> Object | None:
    return next((found for found in of_kind(objects, kind) if found["metadata"]["name"] == name), None)


def gateways(objects: Objects) -> Object:
    """The one Deployment or StatefulSet that runs gateways."""
    [found] = [found for found in of_kind(objects, *WORKLOADS) if container(found)["args"][0] == "run"]
    return found


def pod(workload: Object) -> dict[str, Any]:
    """The specification of its pods."""
    spec: dict[str, Any] = workload["spec"]["template"]["spec"]
    return spec


def container(workload: Object) -> dict[str, Any]:
    """The one container of its pods."""
    [found] = pod(workload)["containers"]
    assert isinstance(found, dict)
    return found


def data(source: Object) -> dict[str, str]:
    """What a ConfigMap or Secret holds, as text."""
    if source["kind"] == "ConfigMap":
        return dict(source["data"])
    return {key: base64.b64decode(value).decode() for key, value in source["data"].items()}
