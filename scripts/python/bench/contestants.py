"""The proxies that are compared, each with what an API gateway does for a request: a route by host and path, a limit
by client address that is counted and never reached, the same forwarding headers, and metrics. One worker each.
"""

import atexit
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from certificates import make_certificate
from processes import NEVER_DENIES, Address, Process, Weir, free_address, url, wait_until, weir_binary

from .features import Features

HOST = "api.example"
PATH = "/api"
ROUTE = {"name": "api", "hosts": [HOST], "path_prefix": PATH, "upstream": "app"}
OTHER = "other Weir"
BASELINE = "baseline Weir"
ENVOY = "Envoy, ratelimit and Redis"
BODIES = {"small": b"x" * 128, "medium": b"x" * 4000, "large": bytes(1 << 20)}
# nginx keeps no upstream connections by default, so it gets Weir's default. HAProxy's default is unlimited.
NGINX_IDLE_CONNECTIONS = 1024

UPSTREAM = """
daemon off; pid {directory}/nginx.pid; error_log stderr crit; worker_processes 1;
events {{ worker_connections 8192; }}
http {{
  access_log off; sendfile on; tcp_nopush on; keepalive_requests 1000000000; keepalive_timeout 1h;
  {temporary}
  log_format client $http_x_client;
  server {{
    listen {address} backlog=4096;
    location {path}/counted {{ access_log {clients} client; return 200 "{small}"; }}
    location {path}/small {{ return 200 "{small}"; }}
    location {path}/medium {{ return 200 "{medium}"; }}
    location {path}/traced {{ add_header X-Trace $request_id; return 200 "{medium}"; }}
    location {path}/upload {{ return 200 "{small}"; }}
    location /verify {{ add_header X-Customer a; add_header X-Plan paid; return 204; }}
    location {path}/told {{
      set $forwarded "$http_x_forwarded_for $http_x_real_ip $http_x_forwarded_proto $http_x_forwarded_host";
      return 200 "$forwarded $http_x_request_id";
    }}
    location {path}/large {{ alias {directory}/large; }}
  }}
}}
"""

NGINX = """
daemon off; pid {directory}/nginx.pid; error_log stderr crit; worker_processes 1;
events {{ worker_connections 8192; }}
http {{
  access_log off; keepalive_requests 1000000000; keepalive_timeout 1h;
  {temporary}
  limit_req_zone $binary_remote_addr zone=clients:10m rate={features.nginx_rate}; limit_req_status 429;
  upstream app {{ server {upstream}; keepalive {idle}; keepalive_requests 1000000000; }}
  server {{
    listen {plain} backlog=4096;
    listen {tls} ssl http2;
    ssl_certificate {directory}/server.pem; ssl_certificate_key {directory}/server.pem; ssl_protocols TLSv1.3;
    server_name {host};
    location {path}/ {{
      limit_req zone=clients {features.nginx_burst};
      {features.nginx}
      proxy_pass http://app; proxy_http_version 1.1;
      # Memory only: a spare disk would be measured otherwise.
      proxy_max_temp_file_size 0;
      proxy_set_header Connection ""; proxy_set_header Host $host;
      proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Forwarded-Host $host; proxy_set_header X-Real-IP $remote_addr;
      proxy_set_header X-Request-Id $request_id;
      add_header X-Request-Id $request_id always; add_header Via "1.1 nginx" always;
    }}
    location / {{ return 404; }}
  }}
  server {{ listen {admin}; location / {{ stub_status; }} }}
}}
"""

HAPROXY = """
global
  nbthread 1
  maxconn 4096
  tune.ssl.default-dh-param 2048
  ssl-default-bind-options ssl-min-ver TLSv1.3
defaults
  mode http
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  timeout http-keep-alive 1h
  option forwardfor
  http-reuse always
frontend clients
  bind {plain}
  bind {tls} ssl crt {directory}/server.pem alpn h2,http/1.1
  unique-id-format %[uuid()]
  unique-id-header X-Request-Id
  {features.haproxy}
  http-request track-sc0 {features.haproxy_key} table limits
  http-request deny deny_status 429 if {{ sc0_http_req_rate(limits) gt {features.limit} }}
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  http-request set-header X-Real-IP %[src]
  http-after-response set-header Via "1.1 haproxy"
  http-after-response set-header X-Request-Id %[unique-id]
  acl api_host hdr(host) -i {host}
  acl api_path path_beg {path}/
  use_backend app if api_host api_path
  default_backend nowhere
backend limits
  stick-table type {features.haproxy_key_type} size 1m expire 1m store http_req_rate(60s) {peers}
backend app
  server one {upstream} pool-purge-delay 1h
backend nowhere
  http-request deny deny_status 404
frontend admin
  bind {admin}
  http-request use-service prometheus-exporter
"""

# nginx keeps bodies that it gathers in files: somewhere that this process may write.
TEMPORARY = " ".join(
    f"{kind}_temp_path {{directory}}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
)


@dataclass
class Contestant:
    """A running proxy."""

    name: str
    version: str
    process: Process
    plain: Address
    tls: Address
    peers: list[Contestant] = field(default_factory=list)
    """The other nodes of its cluster."""
    services: list[Process] = field(default_factory=list)
    """Other processes that its rate limit requires."""

    @property
    def processes(self) -> list[Process]:
        return [*(node.process for node in self.nodes), *self.services]

    @property
    def nodes(self) -> list[Contestant]:
        return [self, *self.peers]


def text_of(address: Address) -> str:
    return "{}:{}".format(*address)


def scratch() -> Path:
    """A directory for one process until this program ends, in memory where there is such a file system."""
    memory = Path("/dev/shm")
    directory = Path(tempfile.mkdtemp(prefix="weir-bench.", dir=memory if memory.is_dir() else None))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    # The workers of nginx are of another user.
    directory.chmod(0o755)
    return directory


def version_of(*command: str) -> str:
    outcome = subprocess.run(command, capture_output=True, text=True, check=True)
    return (outcome.stdout + outcome.stderr).strip().splitlines()[0].strip()


def start_upstream(cpu: int | None, clients: Path | None = None) -> tuple[Process, Address]:
    """nginx with a fixed answer and a file: what all contestants have behind them.

    It appends the `X-Client` header of each request for `counted` to the file `clients`.
    """
    directory, address = scratch(), free_address()
    (directory / "large").write_bytes(BODIES["large"])
    config = directory / "nginx.conf"
    config.write_text(
        UPSTREAM.format(
            directory=directory,
            temporary=TEMPORARY.format(directory=directory),
            address=text_of(address),
            path=PATH,
            clients=clients or directory / "clients.log",
            small=BODIES["small"].decode(),
            medium=BODIES["medium"].decode(),
        )
    )
    process = Process("upstream", ["/usr/sbin/nginx", "-c", config], cpu=cpu)
    process.await_listening(address)
    return process, address


def start_nginx(
    stack: ExitStack, upstream: Address, cpu: int, features: Features, under: Sequence[str] = ()
) -> Contestant:
    """`under` is a command that runs it, such as valgrind, which needs a single process."""
    command = ["/usr/sbin/nginx", *(["-g", "master_process off;"] if under else []), "-c"]
    node = start_configured("nginx", NGINX, command, upstream, cpu, features, under=under)
    stack.enter_context(node.process)
    return node


def start_haproxy(
    stack: ExitStack, upstream: Address, cpu: int | None, features: Features, under: Sequence[str] = ()
) -> Contestant:
    """A cluster replicates its stick table through `peers`."""
    names = [f"node-{number}" for number in range(features.nodes)]
    peers = "".join(f"\n  peer {name} {text_of(free_address())}" for name in names)
    peers = f"peers cluster\npeers cluster{peers}" if features.nodes > 1 else ""
    nodes = []
    for name in names:
        command = ["/usr/sbin/haproxy", "-L", name, "-f"]
        nodes.append(start_configured("HAProxy", HAPROXY, command, upstream, cpu, features, peers, under))
        stack.enter_context(nodes[-1].process)
    return clustered(nodes)


def start_weir_nodes(
    stack: ExitStack, upstream: Address, cpu: int, features: Features, other: Path | None = None
) -> Contestant:
    nodes: list[Contestant] = []
    processes: list[Weir] = []
    key = gossip_key() if features.nodes > 1 else None
    for number in range(features.nodes):
        cluster = {"key_file": str(key), "seeds": [text_of(process.gossip) for process in processes]}
        sections = {**features.weir, **({"node_id": f"node-{number}", "cluster": cluster} if key else {})}
        nodes.append(start_weir(upstream, cpu, other=other, rsa=features.rsa_certificate, **sections))
        process = stack.enter_context(nodes[-1].process)
        assert isinstance(process, Weir)
        processes.append(process)
    await_cluster(processes)
    return clustered(nodes)


def gossip_key() -> Path:
    key = scratch() / "gossip.key"
    key.write_bytes(subprocess.run([weir_binary(), "keygen"], capture_output=True, check=True).stdout)
    key.chmod(0o600)
    return key


def await_cluster(nodes: list[Weir]) -> None:
    peers = len(nodes) - 1
    wait_until("the nodes know each other", lambda: all(node.metric("weir_peers_live") == peers for node in nodes))


def clustered(nodes: list[Contestant]) -> Contestant:
    nodes[0].peers = nodes[1:]
    return nodes[0]


def start_configured(
    name: str,
    template: str,
    command: list[str],
    upstream: Address,
    cpu: int | None,
    features: Features,
    peers: str = "",
    under: Sequence[str] = (),
) -> Contestant:
    directory = scratch()
    make_certificate(directory, HOST, rsa=features.rsa_certificate)
    plain, tls, admin = free_address(), free_address(), free_address()
    config = directory / "proxy.conf"
    config.write_text(
        template.format(
            directory=directory,
            temporary=TEMPORARY.format(directory=directory),
            upstream=text_of(upstream),
            plain=text_of(plain),
            tls=text_of(tls),
            admin=text_of(admin),
            host=HOST,
            path=PATH,
            idle=NGINX_IDLE_CONNECTIONS,
            features=features,
            peers=peers,
        )
    )
    # The log is in memory, because HAProxy's access log goes there.
    process = Process(name, [*under, *command, config], cpu=cpu, log=directory / "output.log")
    process.await_listening(plain)
    return Contestant(name, version_of(command[0], "-v"), process, plain, tls)


def start_weir(
    upstream: Address,
    cpu: int | None,
    windows: Sequence[str] = (NEVER_DENIES,),
    under: Sequence[str] = (),
    other: Path | None = None,
    rsa: bool = False,
    **sections: Any,
) -> Contestant:
    """`sections` stand in the place of those that it is compared with; `other` is another binary than `WEIR_BIN`."""
    directory = scratch()
    certificate = make_certificate(directory, HOST, rsa=rsa)
    plain, tls = free_address(), free_address()
    weir = Weir(
        {
            "listen": [text_of(plain), certificate.listener(tls)],
            "rules": [{"name": "per-client", "by": "ip", "windows": list(windows), "mode": "gossip"}],
            "upstreams": [{"name": "app", "targets": [url(upstream)]}],
            "routes": [ROUTE],
            "proxy": {"workers": 1},
            **sections,
        },
        cpu=cpu,
        under=under,
        binary=other,
    )
    version = version_of(str(other or weir_binary()), "--version")
    return Contestant(OTHER if other else "Weir", version, weir, plain, tls)
