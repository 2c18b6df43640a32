"""What the gateway makes of a manifest: its container's arguments, environment and files, given to `weir check`."""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from processes import weir_binary

from .objects import NAMESPACE, Object, Objects, container, data, named, pod

# Long enough for a secret. For those that are not in the manifests.
SOME_SECRET = "a-secret-that-is-made-elsewhere-than-here"
SOME_KEY = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="
POD_IP = "10.0.0.1"


def flags() -> set[str]:
    """The flags that `weir run` takes."""
    said = subprocess.run([weir_binary(), "run", "--help"], capture_output=True, text=True, check=True)
    return set(re.findall(r"(--[a-z][a-z-]+)", said.stdout))


def defaults() -> dict[str, Any]:
    """The configuration of a gateway that was told nothing but an upstream."""
    return _check(["--upstream", "http://app"], {})


def configuration(objects: Objects, workload: Object, address: str = POD_IP) -> dict[str, Any]:
    """The configuration that a pod of `workload` runs with at `address`, in the words of `weir check --json`."""
    with tempfile.TemporaryDirectory() as directory:
        top = Path(directory)
        complete = _lay_files(objects, workload, top)
        args = [_relocated(arg, workload, top) for arg in container(workload)["args"][1:]]
        environment = _environment(objects, workload, address)
        environment = {name: _relocated(value, workload, top) for name, value in environment.items()}
        config = _check(args if complete else ["--skip-files", *args], environment)
    in_pod: dict[str, Any] = json.loads(json.dumps(config).replace(directory, ""))
    return in_pod


def _relocated(text: str, workload: Object, top: Path) -> str:
    """Moves the paths in `text` that are on the pod's volumes under `top`."""
    mounts = "|".join(re.escape(mount["mountPath"].rstrip("/")) for mount in container(workload)["volumeMounts"])
    return re.sub(rf"(?<![\w/+])({mounts})/", rf"{top}\1/", text)


def _check(args: list[str], environment: dict[str, str]) -> dict[str, Any]:
    done = subprocess.run(
        [weir_binary(), "check", "--json", *args], env=environment, capture_output=True, text=True, check=False
    )
    if done.returncode != 0:
        raise ValueError(f"weir check: {done.stdout}{done.stderr}")
    config: dict[str, Any] = json.loads(done.stdout)["config"]
    return config


def _lay_files(objects: Objects, workload: Object, top: Path) -> bool:
    """Puts the files of a pod's volumes under `top`. Whether all of them are in the manifests."""
    complete = True
    volumes = {volume["name"]: volume for volume in pod(workload)["volumes"]}
    volumes |= {claim["metadata"]["name"]: claim for claim in workload["spec"].get("volumeClaimTemplates", [])}
    for mount in container(workload)["volumeMounts"]:
        volume = volumes[mount["name"]]
        folder = Path(f"{top}{mount['mountPath']}")
        folder.mkdir(parents=True)
        if "configMap" in volume:
            source = named(objects, "ConfigMap", volume["configMap"]["name"])
        elif "secret" in volume:
            source = named(objects, "Secret", volume["secret"]["secretName"])
        else:
            continue
        complete = complete and (source is not None or volume["name"] == "secret")
        for key, text in (data(source) if source else {"gossip.key": SOME_KEY}).items():
            (folder / key).write_text(_relocated(text, workload, top))
    return complete


def _environment(objects: Objects, workload: Object, address: str) -> dict[str, str]:
    namespace = workload["metadata"].get("namespace", NAMESPACE)
    fields = {"metadata.name": "weir-0", "metadata.namespace": namespace, "status.podIP": address}
    found = {}
    for variable in container(workload)["env"]:
        source = variable.get("valueFrom", {})
        if "fieldRef" in source:
            value = fields[source["fieldRef"]["fieldPath"]]
        elif "secretKeyRef" in source:
            secret = named(objects, "Secret", source["secretKeyRef"]["name"])
            value = data(secret)[source["secretKeyRef"]["key"]] if secret else SOME_SECRET
        elif "configMapKeyRef" in source:
            config_map = named(objects, "ConfigMap", source["configMapKeyRef"]["name"])
            values = data(config_map) if config_map else {}
            if source["configMapKeyRef"]["key"] not in values:
                continue
            value = values[source["configMapKeyRef"]["key"]]
        else:
            value = variable["value"]
        found[variable["name"]] = value
    return found | {"PATH": os.defpath}


def seconds(duration: str) -> float:
    """A duration as `weir check` writes it, such as `1m 15s`."""
    units = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}
    return sum(int(count) * units[unit] for count, unit in re.findall(r"(\d+)(ms|s|m|h)", duration))
