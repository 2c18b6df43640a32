"""A release of the chart in a namespace of its own."""

import json
import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from processes import root

Json = dict[str, Any]

CHART = root() / "deploy" / "helm" / "weir"
TIMEOUT = "--timeout=5m"
REPLICAS = 2
ANY_NODE = {"key": "kubernetes.io/hostname", "operator": "Exists"}


class CommandError(Exception):
    """The output of a command that failed."""


@dataclass
class Release:
    namespace: str
    values: Json

    def _run(self, program: str, *args: str, stdin: str = "") -> str:
        command = [program, "--namespace", self.namespace, *args]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        if done.returncode:
            raise CommandError(done.stdout + done.stderr)
        return done.stdout

    def kubectl(self, *args: str, stdin: str = "") -> str:
        return self._run("kubectl", *args, stdin=stdin)

    def helm(self, command: str, *args: str) -> str:
        return self._run("helm", command, "weir", *args)

    def chart(self, command: str, *args: str, directory: Path = CHART) -> str:
        """Runs a Helm command that takes the chart and the values."""
        repository, _, tag = os.environ["WEIR_IMAGE"].rpartition(":")
        values = {"image": {"repository": repository, "tag": tag}, "replicas": REPLICAS, **self.values}
        flags = ["--values=-", "--set=resources.requests.cpu=10m", *args]
        return self._run("helm", command, "weir", str(directory), *flags, stdin=json.dumps(values))

    def get(self, name: str) -> Json:
        found: Json = json.loads(self.kubectl("get", name, "--output=json"))
        return found

    def apply(self, version: str, kind: str, name: str, labels: Json | None = None, **fields: object) -> None:
        manifest = {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels}, **fields}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))

    def wait_for_rollout(self, kind: str) -> None:
        self.kubectl("rollout", "status", f"{kind}/weir", TIMEOUT)


@contextmanager
def new_release(namespace: str, values: Json) -> Iterator[Release]:
    """Prepares a namespace and volumes, and deletes them and the release's cluster-scoped objects afterward."""
    release = Release(namespace, values)
    release.kubectl("create", "namespace", namespace)
    with tempfile.TemporaryDirectory() as directory:
        try:
            release.kubectl("apply", "--server-side", "--force-conflicts", f"--filename={CHART / 'crds'}")
            if not release.get("storageclasses")["items"]:
                _create_volumes(release, Path(directory))
            yield release
        finally:
            # kubectl refuses the objects of other namespaces.
            manifests = release.chart("template", "--set-json=gatewayApi.namespaces=[]")
            release.kubectl("delete", "--ignore-not-found", "--wait=false", "--filename=-", stdin=manifests)
            release.kubectl("delete", "persistentvolumes", f"--selector=test={namespace}", "--wait=false")
            release.kubectl("delete", "namespace", namespace, TIMEOUT)


@contextmanager
def released_chart(commit: str) -> Iterator[Path]:
    """Yields a directory with the chart of `commit`."""
    with tempfile.TemporaryDirectory() as directory:
        archive = subprocess.check_output(["git", "archive", f"{commit}:deploy"], cwd=root())
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
        yield Path(directory, "helm", "weir")


def _create_volumes(release: Release, directory: Path) -> None:
    for index in range(REPLICAS):
        path = directory / str(index)
        path.mkdir()
        spec = {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteOnce"],
            # Unlike a `hostPath`, this volume is writable only through the pod's `fsGroup`.
            "local": {"path": str(path)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [ANY_NODE]}]}},
            "claimRef": {"namespace": release.namespace, "name": f"snapshots-weir-{index}"},
        }
        release.apply("v1", "PersistentVolume", f"{release.namespace}-{index}", {"test": release.namespace}, spec=spec)
