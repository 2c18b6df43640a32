"""etcd and kube-apiserver, with the CRDs and with Weir's RBAC rules from deploy/. No other controller runs."""

import http.client
import json
import os
import secrets
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from certificates import make_certificate
from processes import LOOPBACK, Process, free_address, root, url, wait_until

from .api import Api, ApiError, conditions
from .objects import POD_IP, make

# Static tokens stand in for service account tokens. `stranger` starts without permissions.
USERS = {
    "admin": "admin,admin,system:masters",
    "weir": "system:serviceaccount:weir:weir,weir",
    "stranger": "stranger,stranger",
}


class ControlPlane:
    def __init__(self, folder: Path, etcd: str):
        self.folder, self._etcd, self._address = folder, etcd, free_address()
        self._certificate = make_certificate(folder, "kubernetes", is_ca=False)
        self._tokens = {user: secrets.token_hex(16) for user in USERS}
        (folder / "tokens.csv").write_text("".join(f"{self._tokens[user]},{USERS[user]}\n" for user in USERS))
        self.api = Api(self._address, self._certificate.cert, self._tokens["admin"])
        self._server: Process | None = None

    def start(self) -> None:
        flags = {
            "etcd-servers": self._etcd,
            "bind-address": LOOPBACK,
            "secure-port": self._address[1],
            "advertise-address": POD_IP,
            "tls-cert-file": self._certificate.cert,
            "tls-private-key-file": self._certificate.key,
            "token-auth-file": self.folder / "tokens.csv",
            "authorization-mode": "RBAC",
            "service-cluster-ip-range": "10.96.0.0/16",
            "service-account-issuer": "https://kubernetes.default.svc",
            "service-account-key-file": self._certificate.cert,
            "service-account-signing-key-file": self._certificate.key,
        }
        argv = ["kube-apiserver", *(f"--{name}={value}" for name, value in flags.items())]
        self._server = Process("kube-apiserver", argv)
        self._server.await_listening(self._address)
        wait_until("the API server is ready", self._is_ready)

    def _is_ready(self) -> bool:
        try:
            return self.api.call("GET", "/readyz") == b"ok"
        except ApiError, OSError, http.client.HTTPException:
            return False

    def kill(self) -> None:
        if self._server:
            self._server.signal(signal.SIGKILL)
            self._server.stop()

    def kubeconfig(self, user: str) -> Path:
        cluster = {"server": url(self._address, "https"), "certificate-authority": str(self._certificate.cert)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": user, "user": {"token": self._tokens[user]}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": user, "namespace": "weir"}}],
            "current-context": "test",
        }
        file = self.folder / f"{user}.kubeconfig"
        file.write_text(json.dumps(config))
        return file

    def install(self) -> None:
        self.api.apply(make("v1", "Namespace", None, "weir"))
        for folder in os.environ["WEIR_TEST_CRDS"].split(os.pathsep):
            self._apply("--kustomize", folder)
        self.apply_component("limitpolicies", "routepolicies", "access")

        def are_established() -> bool:
            definitions = self.api.items("/apis/apiextensions.k8s.io/v1/customresourcedefinitions")
            return all(conditions(one["status"]).get("Established") == "True" for one in definitions)

        wait_until("the CRDs are established", are_established)
        self.apply_component("class")
        peers = {"clusterIP": "None", "ports": [{"port": 7946, "protocol": "UDP"}]}
        self.api.apply(make("v1", "Service", "weir", "weir-peers", spec=peers))

    def apply_component(self, *names: str) -> None:
        component = root() / "deploy/kubernetes/components/gateway-api"
        self._apply("--force-conflicts", *(f"--filename={component}/{name}.yaml" for name in names))

    def _apply(self, *args: str | Path) -> None:
        self.kubectl("apply", "--server-side", "--validate=false", *args)

    def kubectl(self, *args: str | Path) -> str:
        options: list[str | Path] = ["--kubeconfig", self.kubeconfig("admin"), "--cache-dir", self.folder / "cache"]
        return subprocess.run(["kubectl", *options, *args], check=True, stdout=subprocess.PIPE, text=True).stdout


@contextmanager
def control_plane() -> Iterator[ControlPlane]:
    with tempfile.TemporaryDirectory() as folder:
        clients, peers = free_address(), free_address()
        flags = [f"--listen-client-urls={url(clients)}", f"--advertise-client-urls={url(clients)}"]
        flags += [f"--listen-peer-urls={url(peers)}", f"--data-dir={folder}/etcd", "--unsafe-no-fsync"]
        with Process("etcd", ["etcd", *flags]) as etcd:
            etcd.await_listening(clients)
            plane = ControlPlane(Path(folder), url(clients))
            try:
                plane.start()
                plane.install()
                yield plane
            finally:
                plane.kill()
