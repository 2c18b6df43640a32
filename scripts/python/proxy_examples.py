"""Runs the examples that docs/keep-your-proxy.md lists as they are written, with loopback addresses and free ports."""

import json
import re
import subprocess
import tempfile
import urllib.request
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from processes import (
    LOOPBACK,
    Address,
    NodeProcess,
    Process,
    free_address,
    http_status,
    metric,
    root,
    url,
    wait_until,
    weir_binary,
)

PAGES = [root() / "docs/keep-your-proxy.md", root() / "docs/check-api.md", *root().glob("docs/with-*.md")]
NODES = ("127.0.0.11", "127.0.0.12", "127.0.0.13")
HOP, ADMIN, FORWARD_AUTH, CHECK = 8000, 8001, 8002, 8081
GOSSIP = 7946
CDN = "127.0.8.1"
TOKENS = {"ADMIN_TOKEN": "the-admin-token-of-this-test", "CHECK_TOKEN": "the-check-token-of-this-test"}


def examples() -> dict[str, str]:
    """The code blocks of the pages, by the file name in their first line."""
    pages = "".join(page.read_text() for page in PAGES)
    blocks = re.findall(r"^```\w+\n((?:#|--) (\S+)\n.*?)^```", pages, re.MULTILINE | re.DOTALL)
    return {name: text for text, name in blocks}


def failing_closed(text: str) -> str:
    """Follows the `fail closed` comments of an example."""
    text, count = re.subn(r"^([ \t]*)\S.*  # fail closed: (?:delete this line|(.*))$", r"\1\2", text, flags=re.M)
    assert count > 0, "the example cannot fail closed"
    return text


class Deployment(ExitStack):
    """The nodes and proxies in front of one application. All are stopped at the end of the `with` block.

    With `keeps_addresses`, they use the addresses of the page, which the network namespace must have.
    """

    def __init__(self, app: Address, cpu: int | None = None, *, keeps_addresses: bool = False):
        super().__init__()
        self.app, self.cpu, self.keeps_addresses = app, cpu, keeps_addresses
        self.ports = {port: free_address()[1] for port in (HOP, ADMIN, FORWARD_AUTH, CHECK, GOSSIP)}
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        # The workers of nginx run as another user.
        self.directory.chmod(0o755)

    def localize(self, text: str, own: str = LOOPBACK, ports: dict[int, int] | None = None) -> str:
        """Replaces the addresses of the page. `own` is that of the process."""
        text = text.replace("10.0.0.20:9000", f"{self.app[0]}:{self.app[1]}")
        if not self.keeps_addresses:
            text = text.replace("10.0.0.0/24", LOOPBACK).replace("10.0.0.", "127.0.0.")
        text = re.sub(r"\b0\.0\.0\.0", own, text)
        moved = self.ports | (ports or {})
        return re.sub(r"\b[78]\d{3}\b", lambda port: str(moved[int(port[0])]), text)

    def start(self, name: str, argv: Sequence[str | Path], env: dict[str, str] | None = None) -> Process:
        return self.enter_context(Process(name, argv, env=env, cpu=self.cpu))

    def write(self, name: str, text: str) -> Path:
        path = Path(tempfile.mkdtemp(dir=self.directory)) / name
        path.parent.chmod(0o755)
        path.write_text(text)
        return path

    def weir(self, config: str, hosts: Sequence[str] = NODES) -> list[Process]:
        """Starts a node on each of `hosts`, and waits until they form a cluster."""
        gossip = self.ports[GOSSIP]
        secret = subprocess.check_output([weir_binary(), "keygen"], text=True, stderr=subprocess.DEVNULL).strip()
        env = TOKENS | {"WEIR_GOSSIP_KEY": secret, "WEIR_IDENTITY_SECRET": "the-identity-secret-of-this-test"}
        nodes: list[Process] = []
        for host in hosts:
            file = self.write("weir.yaml", self.localize(config, host))
            argv: list[str | Path] = ["--config", file, "--node-id", host, "--workers", "1"]
            if "\ncluster:" not in config:
                argv += [f"--gossip={host}:{gossip}", *(f"--seed={peer}:{gossip}" for peer in hosts if peer != host)]
            for key, port in (("listen", HOP), ("admin", ADMIN)):
                argv += [] if f"\n{key}:" in config else [f"--{key}={host}:{self.ports[port]}"]
            nodes.append(self.enter_context(NodeProcess("weir", *argv, env=env, cpu=self.cpu)))
        for node, host in zip(nodes, hosts, strict=True):
            node.await_listening((host, self.ports[ADMIN]))
            wait_until("the cluster has formed", partial(has_peers, (host, self.ports[ADMIN]), len(hosts) - 1))
        return nodes

    def decisions(self, hosts: Sequence[str]) -> int:
        """The number of requests that the nodes on `hosts` have decided."""
        return int(sum(metric((host, self.ports[ADMIN]), "weir_requests_total") for host in hosts))

    def proxy(self, name: str, text: str, lua: str | None = None) -> tuple[Process, Address]:
        """Starts the proxy that reads the example called `name`, with `text` as its content."""
        address = free_address()
        ports = {8080: address[1], 8099: free_address()[1]}
        file = self.write(name, "")
        home, text = file.parent, self.localize(text, ports=ports)
        argv: list[str | Path]
        if name == "Caddyfile":
            text = f"{{\n\tadmin off\n\tdefault_bind {LOOPBACK}\n}}\n{text}"
            argv = ["caddy", "run", "--config", file]
        elif name == "haproxy.cfg":
            (home / "weir.lua").write_text(self.localize(lua or examples()["weir.lua"], ports=ports))
            text = text.replace("/etc/haproxy", str(home))
            argv = ["/usr/sbin/haproxy", "-db", "-n", "1000", "-f", file]
        elif name == "nginx.conf":
            kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
            paths = "".join(f"{kind}_temp_path {home}/{kind}; " for kind in kinds)
            text = text.replace("http {", f"http {{ access_log off; {paths}", 1).replace("/var/cache", str(home))
            argv = ["/usr/sbin/nginx", "-e", "stderr", "-c", file, "-g", f"daemon off; pid {home}/pid;"]
        else:
            page = (root() / "docs/with-traefik.md").read_text()
            flags = re.findall(r"`traefik (--.*?)FILE`", page)[0]
            argv = ["traefik", *f"{self.localize(flags, ports=ports)}{file}".split(), "--global.checknewversion=false"]
            argv.append(re.findall(r"`(--\S+)RANGES`", page)[0] + CDN)
        file.write_text(text)
        return self.start(file.stem, argv, {"XDG_CONFIG_HOME": str(home), "XDG_DATA_HOME": str(home)}), address


def has_peers(admin: Address, count: int) -> bool:
    if http_status(admin, "/readyz") != 200:
        return False
    headers = {"Authorization": f"Bearer {TOKENS['ADMIN_TOKEN']}"}
    with urllib.request.urlopen(urllib.request.Request(f"{url(admin)}/v1/peers", None, headers), timeout=5) as response:
        return sum(peer["state"] == "live" for peer in json.load(response)["peers"]) == count


def await_serving(proxy: Process, address: Address, status: int = 200) -> None:
    """Traefik listens before it has loaded its routes."""
    proxy.await_listening(address)
    wait_until(f"{proxy.name} serves", lambda: http_status(address, "/") == status)
