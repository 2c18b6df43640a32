"""Follows docs/cluster.md on hosts that are network namespaces. Start it with scripts/suites/hosts.

Nodes start as the systemd unit starts them. scripts/suites/release tests the package and the unit themselves.
"""

import os
import signal
import subprocess
import tempfile
import time
from contextlib import ExitStack, chdir
from pathlib import Path

from manual import Block, blocks, shown_output
from processes import Process, root, wait_until, weir_binary

NODES = {f"weir-{number}": f"10.0.0.{number}" for number in (1, 2, 3)}
HOSTS = NODES | {"app": "10.0.1.1", "balancer": "10.0.2.1", "client": "10.0.3.1", "other-client": "10.0.3.2"}
REQUEST = "curl -s -o /dev/null -w '%{http_code}' http://10.0.2.1/"


def block(containing: str) -> Block:
    [found] = [one for one in blocks(root() / "docs/cluster.md") if containing in one.text]
    return Block(found.page, found.language, found.text.replace("/etc/weir", str(Path.cwd())))


def create_hosts() -> None:
    commands = ["ip link add lan up type bridge"]
    for name, address in HOSTS.items():
        # Debian resolves a host's own name to loopback.
        names = HOSTS | {name: "127.0.1.1"}
        Path(f"{name}.hosts").write_text("".join(f"{ip} {host}\n" for host, ip in names.items()))
        commands += [
            f"ip netns add {name}",
            f"ip link add name {name} up master lan type veth peer name eth0 netns {name}",
            f"ip -n {name} address add {address}/16 dev eth0",
            f"ip -n {name} link set eth0 up",
            f"ip -n {name} link set lo up",
        ]
    subprocess.run(["sh", "-ec", "\n".join(commands)], check=True)


def on_host(host: str, script: str) -> list[str]:
    setup = f'hostname {host}; mount --bind {host}.hosts /etc/hosts; PATH="$PWD:$PATH"\n'
    return ["ip", "netns", "exec", host, "unshare", "--uts", "bash", "-ec", setup + script]


def run(host: str, script: str, *, check: bool = True) -> str:
    return subprocess.run(on_host(host, script), stdout=subprocess.PIPE, text=True, check=check, timeout=60).stdout


def await_healthy_cluster(node: str) -> None:
    def is_healthy() -> bool:
        status = run(node, "exec 2>&1\n" + block("weir status").text, check=False)
        return "3 nodes, all ready" in status and "No findings" in status

    wait_until(f"{node} reports a healthy cluster", is_healthy)


def the_loop_shows_one_limit_per_client() -> None:
    loop = block("uniq -c")
    wait_until("it is early in a minute", lambda: time.time() % 60 < 20, seconds=60)
    printed = run("client", loop.commands())
    assert printed.splitlines() == shown_output(loop), printed
    assert run("client", f"{REQUEST} -H 'X-Forwarded-For: 192.0.2.1'") == "429"
    assert run("other-client", REQUEST) == "200"


def only_the_balancer_reaches_the_nodes() -> None:
    for port in (8000, 8001):
        probe = f"curl -s -o /dev/null --connect-timeout 1 http://weir-1:{port}/readyz && echo open || echo closed"
        assert (run("balancer", probe), run("client", probe)) == ("open\n", "closed\n")


def no_request_fails_while_a_node_stops(node: Process, balancer: Process) -> None:
    statuses = []

    def has_stopped() -> bool:
        statuses.append(run("other-client", REQUEST))
        return not node.is_running()

    os.kill(node.pid, signal.SIGTERM)
    wait_until("the node has stopped", has_stopped)
    assert {"200"} <= set(statuses) <= {"200", "429"}, statuses
    balancer.await_output(f"{node.name} is DOWN.*code: 503")


def an_idle_connection_survives_a_reload(balancer: Process) -> None:
    """A reload sends SIGUSR1 to the previous HAProxy, which then stops listening."""
    script = rf"""
        exec 3<>/dev/tcp/10.0.2.1/80
        request() {{ printf 'HEAD / HTTP/1.1\r\nHost: weir\r\n\r\n' >&3; sed '/^\r$/q' <&3; }}
        request
        kill -USR1 {balancer.pid}
        while {REQUEST} >/dev/null; do :; done
        request
    """
    responses = run("other-client", script, check=False)
    assert responses.count("HTTP/1.1 ") == 2, responses


def main() -> None:
    binary = weir_binary()
    with tempfile.TemporaryDirectory() as directory, chdir(directory), ExitStack() as stack:

        def start(host: str, command: str) -> Process:
            return stack.enter_context(Process(host, on_host(host, f"exec {command}")))

        Path("weir").symlink_to(binary)
        Path("weir.yaml").write_text(block("# weir.yaml").text)
        Path("haproxy.cfg").write_text(block("listen weir").text)
        chain = f"chain input {{\ntype filter hook input priority filter;\n{block('dport').text}}}"
        Path("nftables.conf").write_text(f"table inet filter {{\n{chain}\n}}\n")
        create_hosts()
        run("weir-1", block("weir keygen").text)
        start("app", "weir echo --listen 10.0.1.1:9000")
        for name in NODES:
            run(name, "nft --file nftables.conf")
        nodes = [start(name, "weir run --config weir.yaml") for name in NODES]
        for name in NODES:
            run(name, block("until curl").text)
            await_healthy_cluster(name)
        balancer = start("balancer", "haproxy -db -f haproxy.cfg")
        wait_until("the balancer serves", lambda: run("other-client", REQUEST, check=False) == "200")
        only_the_balancer_reaches_the_nodes()
        the_loop_shows_one_limit_per_client()
        no_request_fails_while_a_node_stops(nodes[0], balancer)
        an_idle_connection_survives_a_reload(balancer)
    print("hosts: docs/cluster.md works as written")


if __name__ == "__main__":
    main()
