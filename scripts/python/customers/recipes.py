"""Runs the `console` blocks of docs/customers.md and docs/recipes.md in order, on three nodes with free ports."""

import os
import re
import subprocess
import time

from processes import (
    Address,
    NodeProcess,
    Process,
    address_flags,
    await_new_day,
    free_address,
    root,
    weir_binary,
    weir_echo,
)

from .cluster import cluster, text

# Times and waits depend on the day.
VARIABLE = re.compile(r'\d{4}-\d\d-\d\dT[\d:.]+Z|(?<="reset_seconds":)\d+|\d+ (?:days?|h|min|s)\b')
# Commands may read counts that a node sent with its last tick.
TICKS_SECONDS = 0.5
# The later pages continue the example of the first.
CUSTOMER_PAGES = ("customers.md", "change-limits.md", "usage-reports.md")


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)


def normalized(output: str) -> list[list[str]]:
    """Reports are sorted by hash, and a table's columns depend on its widest cell."""
    return sorted(VARIABLE.sub("*", line).split() for line in output.strip().splitlines())


def fake_llm() -> tuple[Process, Address]:
    listen = free_address()
    ports = address_flags(listen=listen, admin=free_address(), gossip=free_address())
    provider = NodeProcess("fake-llm", "--config", root() / "docs/examples/fake-llm.yaml", *ports)
    provider.await_listening(listen)
    return provider, listen


def failed_commands(page: str, config: str) -> list[str]:
    """Runs the commands of `page` on a cluster with `config`, and returns those whose output differs."""
    # The `keys` suite runs the commands that need the sample backend.
    sessions = [block for block in blocks(page, "console") if "$ backend " not in block]
    steps = [step.partition("\n") for block in sessions for step in re.split(r"(?m)^\$ ", block)[1:]]
    failures = [] if steps else ["the page has no commands"]
    # The nodes would share one file.
    config = re.sub(r"(?m)^.*snapshot: .*\n", "", config)
    with cluster(config) as nodes:
        send = re.findall(r"(?ms)^send\(\).*?^}", blocks(page, "sh")[0])[0]
        prelude = [
            f"nodes=({' '.join(map(text, nodes.listen))})",
            send.replace("127.0.0.1:80$((n % 3))0", "${nodes[n % 3]}").replace("127.0.0.1:8000", "${nodes[n % 3]}"),
        ]
        for number, (command, _, expected) in enumerate(steps):
            if re.match(r"\w+=", command):
                prelude.append(command)
                continue
            if not command.startswith("send "):
                time.sleep(TICKS_SECONDS)
            environment = {
                **os.environ,
                "PATH": f"{weir_binary().parent}:{os.environ['PATH']}",
                "WEIR_ADMIN": text(nodes.admin[number % len(nodes.admin)]),
            }
            script = "\n".join([*prelude, command.replace("127.0.0.1:8000", text(nodes.listen[0]))])
            shell = ["bash", "-o", "pipefail", "-c", script]
            done = subprocess.run(shell, env=environment, text=True, capture_output=True, check=False)
            if done.returncode or normalized(done.stdout + done.stderr) != normalized(expected):
                failures.append(f"$ {command}\n{done.stdout}{done.stderr}")
    return failures


def run() -> bool:
    customers = "".join((root() / "docs" / name).read_text() for name in CUSTOMER_PAGES)
    recipes, plans = ((root() / "docs" / name).read_text() for name in ("recipes.md", "examples/plans.yaml"))
    excerpts = [line for block in blocks(recipes, "yaml") for line in block.splitlines()]
    failures = [f"not in plans.yaml: {line}" for line in excerpts if line not in plans.splitlines()]
    await_new_day()
    upstream, address = weir_echo()
    provider, provider_address = fake_llm()
    with upstream, provider:
        for page, example in ((customers, blocks(customers, "yaml")[0]), (recipes, plans)):
            config = example.replace("127.0.0.1:9000", text(address)).replace("127.0.0.1:9100", text(provider_address))
            failures += failed_commands(page, config)
    print(*failures, f"recipes: {len(failures)} failures", sep="\n")
    return not failures
