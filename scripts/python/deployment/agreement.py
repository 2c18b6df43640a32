"""Whether kustomize and Helm come to the same, and the overlays differ by the sync mode alone."""

from typing import Any

import yaml

from .objects import WORKLOADS, Objects, container, data, gateways, is_hook

# What tells one release of a chart from another, which kustomize does not know.
HELMS = {"app.kubernetes.io/instance", "app.kubernetes.io/version", "app.kubernetes.io/managed-by", "helm.sh/chart"}
GROUPS = {"app.kubernetes.io/part-of"}
# A chart can work out more: which settings take new pods, and what cluster they are, which kustomize leaves to the pod.
WORKED_OUT = {"checksum/fixed"}
CLUSTER_ID = "WEIR_CLUSTER_ID"


def essence(objects: Objects) -> dict[str, Any]:
    """What matters of the objects, by kind and name."""
    found = {}
    for thing in objects:
        # The namespace is the release's.
        if thing["kind"] == "Namespace":
            continue
        # Without cluster access, the chart creates its Secret with a Job. `releases` checks the keys.
        if thing["kind"] == "Secret" or is_hook(thing):
            continue
        plain = _plain(thing)
        plain["metadata"].pop("namespace", None)
        if thing["kind"] == "ConfigMap":
            plain["data"] = {name: yaml.safe_load(text) for name, text in data(thing).items()}
            plain["data"]["weir.yaml"]["cluster"].pop("id", None)
        found[f"{thing['kind']} {thing['metadata']['name']}"] = plain
    _resolve_variables(found)
    return found


def _resolve_variables(found: dict[str, Any]) -> None:
    """Moves the values that variables take from a ConfigMap into the pod template."""
    for thing in found.values():
        for variable in container(thing).get("env", []) if thing["kind"] in WORKLOADS else []:
            if source := variable.get("valueFrom", {}).get("configMapKeyRef"):
                del variable["valueFrom"]
                variable["value"] = found[f"ConfigMap {source['name']}"]["data"].pop(source["key"], None)


def _plain(value: Any) -> Any:
    """Without what only one of both sets, and without what is the default anyway."""
    if isinstance(value, dict):
        plain = {
            key: _plain(inner)
            for key, inner in value.items()
            if key not in HELMS | GROUPS | WORKED_OUT and (key, inner) != ("imagePullPolicy", "IfNotPresent")
        }
        return {key: inner for key, inner in plain.items() if (key, inner) != ("annotations", {})}
    if isinstance(value, list):
        return [_plain(inner) for inner in value if not (isinstance(inner, dict) and inner.get("name") == CLUSTER_ID)]
    return value


def differences(one: Any, other: Any, path: str = "") -> list[str]:
    """The paths at which two values differ, with both sides."""
    if isinstance(one, dict) and isinstance(other, dict):
        keys = sorted(one.keys() | other.keys())
        return [found for key in keys for found in differences(one.get(key), other.get(key), f"{path}/{key}")]
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        pairs = enumerate(zip(one, other, strict=True))
        return [found for index, (a, b) in pairs for found in differences(a, b, f"{path}/{index}")]
    return [] if one == other else [f"{path}: {one!r}, {other!r}"]


def overlays_differ_by(one: Objects, other: Objects) -> list[str]:
    """What differs between two overlays, but for what makes a Deployment a StatefulSet."""

    def pods_and_rest(objects: Objects) -> tuple[Any, Any]:
        rest = [found for found in objects if found["kind"] not in WORKLOADS]
        return gateways(objects)["spec"]["template"], essence(rest)

    (pods, rest), (other_pods, other_rest) = pods_and_rest(one), pods_and_rest(other)
    return differences(pods, other_pods) + differences(rest, other_rest)
