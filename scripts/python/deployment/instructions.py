"""Whether what docs/kubernetes.md tells people to do works, and spares what others have."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from conformance.report import Report
from processes import root, weir_binary

from .cluster import Cluster
from .objects import DEPLOY, WORKLOADS, Objects, container, data, kustomize, named, of_kind

# What `components/secret/new` makes.
SECRETS = ("gossip.key", "identity-secret", "admin-token", "ratelimit-token")
REGISTRY = "registry.example.com:5000"


def check(report: Report, everything: dict[str, Objects]) -> None:
    """`everything` is what can be applied, by name."""
    owners = {name for name, objects in everything.items() if of_kind(objects, "Namespace")}
    report.check("newcomers get a namespace", "overlay gossip" in owners)
    # `kubectl delete -k` would delete it with everything of others in it.
    report.check("production makes none", "example production" not in owners)
    _check_secrets(report, everything["overlay gossip"])
    _check_images(report)
    _check_commands(report)


def _check_secrets(report: Report, installed: Objects) -> None:
    """A second checkout has the secrets of the cluster, or none."""
    secret = named(installed, "Secret", "weir")
    assert secret
    with Cluster([secret]) as cluster:
        report.equal("another checkout gets the secrets that the cluster has", _new_secrets(cluster.url), data(secret))
    report.equal("it gets none while the cluster does not answer", _new_secrets(cluster.url), {})
    with Cluster([]) as cluster:
        made = _new_secrets(cluster.url)
    report.check("a new cluster gets new ones", made.keys() == data(secret).keys() and made != data(secret))


def _check_images(report: Report) -> None:
    """Who pushes the image to a registry says so once."""
    with tempfile.TemporaryDirectory() as directory:
        copy = Path(shutil.copytree(DEPLOY / "kubernetes", directory, dirs_exist_ok=True))
        place = copy / "components" / "image" / "kustomization.yaml"
        place.write_text(place.read_text().replace("newName: weir", f"newName: {REGISTRY}/weir"))
        workloads = of_kind(kustomize(copy / "base") + kustomize(copy / "examples" / "echo"), *WORKLOADS)
    images = {workload["metadata"]["name"]: container(workload)["image"].rpartition(":")[0] for workload in workloads}
    expected = {name: f"{REGISTRY}/weir" for name in ("weir", "echo")}
    report.equal("one place names the registry of every image", images, expected)


def _check_commands(report: Report) -> None:
    """The page says how to check a changed configuration: as the manifests have it, nothing is wrong."""
    path = {"PATH": f"{weir_binary().parent}:{os.defpath}"}
    [command] = re.findall(r"`([^`]*weir check [^`]+)`", (root() / "docs" / "kubernetes.md").read_text())
    done = subprocess.run(["sh", "-c", command], cwd=root(), env=path, capture_output=True, text=True, check=False)
    report.check(f"`{command}` finds no fault", done.returncode == 0, done.stderr)


def _new_secrets(server: str) -> dict[str, str]:
    """What `components/secret/new` leaves in a new checkout, by file."""
    with tempfile.TemporaryDirectory() as directory:
        script = Path(shutil.copy(DEPLOY / "kubernetes" / "components" / "secret" / "new", directory))
        context = {"name": "test", "context": {"cluster": "test", "user": ""}}
        cluster = {"name": "test", "cluster": {"server": server}}
        config = {"clusters": [cluster], "contexts": [context], "current-context": "test"}
        # JSON is YAML.
        (Path(directory) / "config").write_text(json.dumps(config))
        path = f"{Path(sys.executable).parent}:{os.defpath}"
        environment = {"PATH": path, "HOME": directory, "KUBECONFIG": f"{directory}/config"}
        subprocess.run([script], env=environment, capture_output=True, check=False)
        files = [Path(directory) / name for name in SECRETS]
        return {file.name: file.read_text() for file in files if file.exists()}
