"""What Podman takes of a rendered manifest: it plays pods, and knows less than Kubernetes."""

import copy
from dataclasses import dataclass
from typing import Any

from processes import Address

from .objects import Object, Objects, container, data, gateways, named, pod

SECRETS = "weir-secrets"


@dataclass(frozen=True)
class Gateway:
    """Where the ports of a pod are published."""

    clients: Address
    admin: Address


def playable(objects: Objects, published: list[Gateway], windows: str) -> Objects:
    """A pod of the manifest's gateways for each of `published`, with one rule that counts in `windows`. They are left
    as they are, but for what the Podman that Debian has (4.3) does not know."""
    workload = gateways(objects)
    config = copy.deepcopy(named(objects, "ConfigMap", "weir"))
    secret = named(objects, "Secret", "weir")
    assert config
    assert secret
    config["data"]["weir.yaml"] = config["data"]["weir.yaml"].replace("5/minute", windows)
    # It hands Secrets on undecoded.
    secrets = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": SECRETS}, "data": data(secret)}
    pods = [_pod(workload, index, gateway) for index, gateway in enumerate(published)]
    return [config, secrets, *pods]


def _pod(workload: Object, index: int, published: Gateway) -> Object:
    workload = copy.deepcopy(workload)
    run = container(workload)
    # It would run them by programs that an image without anything does not have.
    del run["livenessProbe"], run["readinessProbe"]
    # It cannot say more of a pod than its name.
    run["env"] = [_without_secret(of) for of in run["env"] if _field(of) in (None, "metadata.name")]
    # It publishes every port that is named, on every address.
    run["ports"] = [
        {"containerPort": port, "hostIP": address[0], "hostPort": address[1]}
        for port, address in ((8000, published.clients), (8001, published.admin))
    ]
    for volume in pod(workload)["volumes"]:
        if "secret" in volume:
            volume["configMap"] = {"name": SECRETS, "items": volume.pop("secret")["items"]}
    labels = workload["spec"]["template"]["metadata"]["labels"]
    metadata = {"name": f"weir-{index}", "labels": labels}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod(workload)}


def _field(variable: dict[str, Any]) -> str | None:
    """What of its pod a variable says."""
    field: str | None = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
    return field


def _without_secret(variable: dict[str, Any]) -> dict[str, Any]:
    key = variable.get("valueFrom", {}).get("secretKeyRef")
    return {**variable, "valueFrom": {"configMapKeyRef": {**key, "name": SECRETS}}} if key else variable
