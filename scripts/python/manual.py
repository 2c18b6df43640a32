"""Tests every code block of README.md and docs/*.md: loads YAML, parses `weir` commands and runs shell blocks.

Shell blocks run in bash, and in an interactive zsh with default settings.

A block that fits none of these fails, unless `ELSEWHERE` or `NOT_RUN` lists it.
"""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from customers import recipes
from processes import LOOPBACK, await_new_day, root, weir_binary

# The patterns of both tables are searched in "PAGE LANGUAGE\nTEXT".
ELSEWHERE = {
    r"^docs/cluster.md (?!yaml)": "scripts/suites/hosts",
    r"^docs/customers.md sh\n.*backend.py": "scripts/suites/customers keys",
    r"^docs/(customers|change-limits|usage-reports|recipes).md console": "customers.recipes, which runs below",
    r"^docs/recipes.md yaml": "customers.recipes, which runs below",
    r"^docs/with-|^docs/check-api.md python": "scripts/conformance proxies",
    r"^docs/from-nginx.md nginx": "scripts/conformance limit_req",
    r"^docs/embedding.md diff": "src/embed/tests/embed/tower_governor_port.rs",
    r"^docs/embedding.md rust": "src/embed/tests/embed/guide.rs",
}
# The `weir` commands in these blocks are still parsed.
NOT_RUN = {
    r"\b(kubectl|helm|podman|docker) ": "needs a Kubernetes cluster or a container engine",
    r"\b(apt-get|systemctl|journalctl) |/etc/bash_completion|scripts/faults": "needs root or systemd",
    r"\bkill -HUP PID": "needs a process ID",
    r"\benvoy --|--redis |^docs/llm.md python": "needs another product",
    r"\bcargo |scripts/demo": "needs a Rust build",
    r"\bgit clone ": "needs the internet",
    r"^docs/(?s:.*)\bweir (demo|compare)\b": "takes too long; the README and cluster-tests run both commands",
    r"\bweir roster forget|--window previous": "needs a lost node, or a month of history",
    r"^\S+ text\n": "a formula or a message",
}
# Searched in "PAGE PROBLEM".
EXPECTED_WARNINGS = {
    r" not validated: ": "the reader supplies the secrets",
    r"^docs/limits.md the quota .* resets when all nodes restart": "the page explains snapshots later",
    r"^docs/(from-ingress-nginx|gateway-api|kubernetes-policies).md .*`kubernetes.enabled`": "the manifests set it",
    r"^docs/operations.md has no effect, because there are no rules": "an excerpt",
    r"^docs/authentication.md every JWT is rejected": "an earlier block has the issuer",
    r"^docs/routing.md route `to-https` requires HTTPS": "docs/tls.md has the listener",
}
# The README gives the result of `weir compare` in prose, and as a chart.
README_OUTPUT = r"(?s)In local mode, the cluster admitted .*In gossip mode, .*In bounded mode, "
README_WAIT = f"""\
for n in $(seq $nodes); do
    until [ "$(curl -fs {LOOPBACK}:800$n/v1/peers | jq '.self.ready and (.peers | length) == '$((nodes - 1)))" = true ]
    do kill -0 $!; sleep 0.1; done
done
until weir status >/dev/null; do sleep 0.1; done
while [ $(($(date +%s) % 60)) -ge 50 ]; do sleep 0.1; done
"""

# The `weir.yaml` of pages that have none. Excerpts get the sections that they lack from `CONTEXT`.
DEFAULT_CONFIG = """\
consumers: [{name: search, keys: "sha256:d06658af8e5441dbfa77bee808acec5f3aa0290e6526ef72ab7af669c1a317c8"}]
upstreams: [{name: app, targets: [http://127.0.0.1:9000]}]
routes: [{name: llm, path_prefix: /v1, upstream: app, auth: on, llm: on}, {name: other, upstream: app}]
rules:
  - {name: per-client, windows: 5/minute}
  - {name: api, rate: 10/second}
  - name: budget
    route: llm
    by: consumer
    windows: $200/month
    report: true
    hits: {usage: cost, all: $0.05, prices: {large: {input: 2, output: 10}}}
"""
CONTEXT = {
    "all_routes": "{auth: on}",
    "consumers": "[{name: intern, groups: [staff, interns], keys: 'sha256:" + "0" * 64 + "'}]",
}
VARIABLE = re.compile(r'(?<="reset":)\d+|^(sha256:)?\w{32,}$', re.M)
BLOCK = re.compile(r"^( *)```(\w*)\n((?s:.*?))^\1```$|(?<=\n\n)((?: {4}.*\n)+)", re.MULTILINE)
COMMAND = re.compile(r"(?:^|[ (/])weir +((?:[a-z]|--)(?:'[^']*'|\$\(\(.*?\)\)|[^\n|&;>#)])*)", re.MULTILINE)
PORTS = (8000, 8001, 8002, 8003, 8081, 8101, 8102, 8103, 9000, 9100, 9101)

# Both read the commands from standard input. Only an interactive zsh treats them as it does pasted text.
BASH = ("bash", "-e")
ZSH = ("zsh", "--no-rcs", "--interactive", "--no-zle", "-e")
# What zsh reads differently from bash. These also cover the blocks that do not run.
ZSH_TRAPS = {
    r"\bjobs -p": "`jobs -p` prints whole lines; collect `$!` instead",
    r"\$\w+(\[|:[a-zA-Z])": "this is a subscript or a modifier; write `${NAME}`",
    r"(?<!\$)![^\s=]": "`!` expands the history; use single quotes",
}
UNQUOTED_ZSH_TRAPS = {
    r"(^|\s)#": "a comment becomes arguments; move it into the text",
    r"(?<!\$)[*?]|\[\S+\]": "a pattern that matches no file is an error; quote it",
}
QUOTED = re.compile(r"""'[^']*'|("(?:\\.|[^"\\])*")""")


@dataclass(frozen=True)
class Block:
    page: str
    language: str
    text: str

    def is_in(self, table: dict[str, str]) -> bool:
        return any(re.search(pattern, f"{self.page} {self.language}\n{self.text}") for pattern in table)

    def commands(self) -> str:
        return self.text if self.language == "sh" else "".join(re.findall(r"(?m)^\$ (.*\n)", self.text))


def blocks(page: Path) -> list[Block]:
    """The fenced and the indented blocks."""
    found = []
    for _, language, fenced, indented in BLOCK.findall(page.read_text()):
        # The indentation of YAML shows that it belongs to a route.
        text = fenced if language == "yaml" else textwrap.dedent(fenced or indented)
        guess = "console" if text.startswith("$ ") else "sh" if re.match(r"weir |curl |scripts/", text) else "text"
        found.append(Block(str(page.relative_to(root())), language or guess, text))
    return found


def weir(*args: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([weir_binary(), *args], input=stdin, env={}, text=True, capture_output=True, check=False)


def check_config(text: str) -> list[str]:
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        Path(file.name).write_text(text)
        result = json.loads(weir("check", "--skip-files", "--json", "--config", file.name).stdout)
    return [problem["problem"] for problem in (*result.get("errors", []), *result["warnings"])]


def completed(text: str) -> str:
    """Adds the route, upstreams and consumers that an excerpt assumes."""
    if text.startswith(" "):
        action = "" if re.search(r"(?m)^ {4}(upstreams?|respond|redirect):", text) else "    upstream: app\n"
        text = f"routes:\n  - name: example\n{action}{text}"
    if re.search(r"(?m)^upstreams:", text):
        return text
    if re.search(r"\b(group|consumer):\w", text):
        text += "".join(f"{key}: {value}\n" for key, value in CONTEXT.items() if not re.search(f"(?m)^{key}:", text))
    names = set(re.findall(r"unknown upstream `([^`]+)`", str(check_config(text)))) or {"app"}
    return text + "upstreams:\n" + "".join(f"  - {{name: {name}, targets: 'http://{name}:80'}}\n" for name in names)


def yaml_failures(page: str, text: str) -> list[object]:
    if text.startswith("apiVersion:"):
        result = json.loads(weir("check", "--manifests", "-", "--json", stdin=text).stdout)
        reasons = [reason for one in result["objects"] for reason in one["reasons"]]
        # An excerpt lacks the objects that it refers to.
        return [*result["errors"], *result["warnings"], *(one for one in reasons if not one.endswith(" not found"))]
    if text.startswith("domain:"):
        text = f"ratelimit:\n  listen: {LOOPBACK}:8081\n  domains:\n    -\n{textwrap.indent(text, ' ' * 6)}"
    if page == "docs/keep-your-proxy.md":
        # The page gives the gossip key in the environment.
        text = text.replace("cluster: {", "cluster: {key_file: gossip.key, identity_secret: '${SECRET}', ")
    expected = re.compile("|".join(EXPECTED_WARNINGS))
    return [problem for problem in check_config(completed(text)) if not expected.search(f"{page} {problem}")]


def parse_failures(text: str) -> list[object]:
    """The parser rejects unknown commands, flags and values before it reaches `--help`."""
    lines = re.sub(r"(?m)^(kubectl|helm) (?!.*(\| |\(|-- )weir ).*", "", text.replace("\\\n", " "))
    failures: list[object] = []
    for command in COMMAND.findall(re.sub(r"(?m)(^| )#.*| 2>\S+", "", lines)):
        words = shlex.split(re.sub(r"\$\(\(.*?\)\)|\$\{?n\b\}?", "1", command))
        if (done := weir(*words, "--help")).returncode:
            failures.append(f"weir {command}: {done.stderr}")
    return failures


def zsh_failures(text: str) -> list[object]:
    searches = ((ZSH_TRAPS, QUOTED.sub(r"_\1", text)), (UNQUOTED_ZSH_TRAPS, QUOTED.sub("_", text)))
    return [f"in zsh, {why}" for traps, part in searches for trap, why in traps.items() if re.search(trap, part)]


def static_failures(block: Block) -> list[object]:
    if block.language in ("sh", "console"):
        return parse_failures(block.commands()) + zsh_failures(block.commands())
    if block.is_in(ELSEWHERE) or (block.language != "yaml" and block.is_in(NOT_RUN)):
        return []
    return yaml_failures(block.page, block.text) if block.language == "yaml" else ["no test covers this block"]


def script(shell: list[Block]) -> str:
    """The commands of a page, with a node if it starts none, and with the pauses that a reader makes."""
    text = "".join(block.commands() for block in shell)
    # If a process survives, the page times out.
    text = re.sub(r"(?m)^kill .*", r"\g<0>; wait", text)
    text = text.replace("localhost", LOOPBACK)
    # The README's pause becomes a wait for its nodes, and for enough of the minute in which it counts.
    text = text.replace("sleep 3\n", README_WAIT)
    if "weir run" not in text:
        text = f"weir echo &\nweir run --config weir.yaml &\ncurl -s -o /dev/null {LOOPBACK}:8000\n{text}"
    text = re.sub(r"(?m)^(.*weir run +--config weir.yaml)$", r"\1 &", text)
    wait = f"\nuntil curl -fs -o /dev/null {LOOPBACK}:%s; do kill -0 $!; sleep 0.1; done"
    text = re.sub(r"(?m)^weir echo &.*", lambda line: f"weir echo --listen {LOOPBACK}:9000 &" + wait % 9000, text)
    return re.sub(r"(?m)^(?!.*--admin )(.*weir run .*&)$", lambda line: line[0] + wait % "8001/readyz", text)


def run_page(number: int, page: list[Block], interpreter: tuple[str, ...]) -> list[object]:
    """Runs the shell blocks in order. Each run has its own loopback address, so it can keep its ports."""
    shell = [one for one in page if one.language in ("sh", "console") and not one.is_in(ELSEWHERE | NOT_RUN)]
    if not shell:
        return []
    name, host = shell[0].page, f"127.{1 + os.getpid() % 250}.{os.getpid() // 250 % 250}.{1 + number}"
    for port in PORTS:
        socket.create_server((host, port)).close()
    config = next((one.text for one in page if one.text.startswith("# weir.yaml")), DEFAULT_CONFIG)
    files = {f"docs/examples/{file.name}": file.read_text() for file in root().glob("docs/examples/*.y*ml")}
    addresses = {"WEIR_LISTEN": f"{host}:8000", "WEIR_ADMIN": f"{host}:8001", "WEIR_GOSSIP": f"{host}:7946"}
    commands = script(shell).replace(LOOPBACK, host)
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        (work / "docs/examples").mkdir(parents=True)
        (work / "weir").symlink_to(weir_binary())
        for file, text in (files | {"weir.yaml": config}).items():
            (work / file).write_text(text.replace(LOOPBACK, host).replace("localhost", host))
        if "--output weir.yaml" in commands:
            (work / "weir.yaml").unlink()
        environment = {"PATH": f"{work}:{os.environ['PATH']}", "TMPDIR": directory, "WEIR_DRAIN_DELAY": "0s"}
        with (work / "stdout").open("w") as stdout, (work / "stderr").open("w") as stderr:
            child = subprocess.Popen(
                interpreter,
                cwd=work,
                env=environment | addresses,
                stdin=subprocess.PIPE,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            )
            try:
                with suppress(subprocess.TimeoutExpired):
                    child.communicate(commands.encode(), timeout=180)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(child.pid, signal.SIGKILL)
        status = child.wait()
        output, errors = (work / "stdout").read_text(), (work / "stderr").read_text()
    shown = [line for one in shell for line in shown_output(one)]
    missing = [line for line in shown if VARIABLE.sub("*", line) not in VARIABLE.sub("*", output)]
    if status or missing or ("weir compare" in commands and not re.search(README_OUTPUT, output)):
        return [
            f"{name} in {interpreter[0]}: exit code {status}, missing output {missing}\n{commands}\n{output}\n{errors}"
        ]
    return []


def shown_output(block: Block) -> list[str]:
    return [] if block.language == "sh" else [line for line in block.text.splitlines() if not line.startswith("$ ")]


def interpreters() -> list[tuple[str, ...]]:
    if shutil.which("zsh"):
        return [BASH, ZSH]
    if not (skipped := os.environ.get("WEIR_SKIPPED_TESTS")):
        sys.exit("manual: the examples need zsh")
    with Path(skipped).open("a") as file:
        file.write("needs zsh\tthe examples of the manual in zsh\n")
    return [BASH]


def main() -> None:
    shells = interpreters()
    pages = [blocks(page) for page in [root() / "README.md", *sorted(root().glob("docs/*.md"))]]
    every = [block for page in pages for block in page]
    unused = [one for one in ELSEWHERE | NOT_RUN if not any(block.is_in({one: ""}) for block in every)]
    failures: list[object] = [f"no block matches {pattern}" for pattern in unused]
    await_new_day()
    with ThreadPoolExecutor(6) as pool:
        recipes_pass = pool.submit(recipes.run)
        runs = [pool.submit(run_page, number, *run) for number, run in enumerate(product(pages[1:], shells), 2)]
        for block, found in zip(every, pool.map(static_failures, every), strict=True):
            failures += [f"{block.page}: {failure}\n{block.text}" for failure in found]
        failures += [failure for run in runs for failure in run.result()]
    # `weir compare` sends its requests on a schedule, so the README runs alone.
    failures += run_page(0, pages[0], BASH)
    if ZSH in shells:
        failures += run_page(1, [block for block in pages[0] if "weir compare" not in block.text], ZSH)
    print(*failures, f"manual: {len(every)} blocks, {len(failures)} failures", sep="\n")
    sys.exit(1 if failures or not recipes_pass.result() else 0)


if __name__ == "__main__":
    main()
