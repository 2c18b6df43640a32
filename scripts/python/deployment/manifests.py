"""The manifests and the chart: by schemas, linters, rules of our own, and against each other."""

import json
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import helm_python
import kubernetes_validate
import yaml

from conformance.report import Report
from processes import root

from . import agreement, alerts, gateway, instructions, openshift, persistence, releases
from .objects import CHART, DEPLOY, NAMESPACE, Objects, chart, gateways, kustomize, of_kind, parse
from .rules import RULES

MODES = ("local", "gossip", "bounded")
# The oldest that gets fixes, the newest, and one between.
KUBERNETES = ("1.34", "1.35", "1.37")
# Their schemas come with what defines them, not with Kubernetes.
FOREIGN = {"ServiceMonitor", "PrometheusRule", "HTTPRoute"}
# What an operator can add, for kustomize. It is named before what makes a StatefulSet: docs/kubernetes.md.
ADDED = ["../../components/autoscaling", "../../components/monitoring"]
# Values that the chart has to refuse, each for a reason of its own.
REFUSED: dict[str, dict[str, Any]] = {
    "an unknown mode": {"syncMode": "redis"},
    "a misspelt key": {"replicaCount": 3},
    "a digest that is none": {"image": {"digest": "latest"}},
    "forward auth without trusted proxies": {"forwardAuth": {"enabled": True}},
    "forward auth on a proxy listener": {
        "forwardAuth": {"enabled": True},
        "config": {"listen": ["0.0.0.0:8002"], "proxy": {"trusted_proxies": ["10.0.0.0/8"]}},
    },
    "a route to nowhere": {"httpRoute": {"enabled": True}},
}
# Configurations with words that Helm, whose YAML is of version 1.1, takes for booleans.
WORDS = {
    "the key on": "{upstreams: [{name: echo, targets: ['http://echo'], retries: {on: [reset, 503]}}]}",
    "the values on and off": "{all_routes: {auth: on}, routes: [{name: all, upstream: echo, auth: off}]}",
}
# An address of a cluster that has no others, or prefers them.
IPV6 = "fd00::1"


def run(report: Report) -> None:
    overlays = render_overlays()
    everything = {f"overlay {mode}": objects for mode, objects in overlays.items()} | _render_others()
    for name, objects in everything.items():
        _check_objects(report, name, objects)
    # The one that has everything.
    sound = everything["example production"]
    blind = [rule.says for rule in RULES if not rule.sees_what_breaks_it(sound)]
    report.equal("each rule sees a manifest that breaks it", blind, [])
    _check_agreement(report, overlays)
    _check_chart(report)
    releases.check(report)
    persistence.check(report)
    openshift.check(report)
    instructions.check(report, everything)
    _check_ipv6(report, everything["component ipv6"])
    _check_ratelimit(report, everything["component ratelimit"])
    report.equal("alerts select the gateways, and no two clusters at once", list(alerts.problems()), [])
    report.equal("each urgent finding has an alert", alerts.findings_without_alert(), [])
    _check_security(report, everything)
    _check_dockerfiles(report)


def render_overlays() -> dict[str, Objects]:
    """What each overlay applies, by its mode."""
    with _kubernetes() as directory:
        return {mode: kustomize(directory / "overlays" / mode) for mode in MODES}


def _render_with_options(*last: str) -> dict[str, Objects]:
    """What each overlay applies with everything that can be added, and then the components `last`, by its mode."""
    with _kubernetes() as directory:
        route = parse((directory / "examples" / "httproute.yaml").read_text())
        for file in (directory / "overlays").glob("*/kustomization.yaml"):
            overlay = yaml.safe_load(file.read_text())
            overlay["components"] = [*ADDED, *overlay["components"], *last]
            file.write_text(yaml.safe_dump(overlay))
        return {mode: kustomize(directory / "overlays" / mode) + route for mode in MODES}


def _render_others() -> dict[str, Objects]:
    """Everything else that can be applied, by name."""
    with _kubernetes() as directory:
        others = {"example production": kustomize(directory / "examples" / "production")}
        gossip = kustomize(directory / "overlays" / "gossip")
        for example in ("httproute", "ingress"):
            others[f"example {example}"] = gossip + parse((directory / "examples" / f"{example}.yaml").read_text())
        for component in ("ipv6", "ratelimit", "persistence"):
            added = directory / "overlays" / component
            added.mkdir()
            used = [f"../../components/{component}"]
            parts = {"namespace": NAMESPACE, "resources": ["../bounded"], "components": used}
            (added / "kustomization.yaml").write_text(yaml.safe_dump(parts))
            others[f"component {component}"] = kustomize(added)
    for file in sorted((CHART / "ci").glob("*-values.yaml")):
        others[f"chart {file.stem.removesuffix('-values')}"] = chart(CHART, yaml.safe_load(file.read_text()))
    return others


@contextmanager
def _kubernetes() -> Iterator[Path]:
    """A copy of `deploy/kubernetes` with secrets of its own: those of a test have no place among the sources."""
    with tempfile.TemporaryDirectory() as directory:
        copy = Path(directory) / "kubernetes"
        secrets = shutil.ignore_patterns(*instructions.SECRETS)
        shutil.copytree(DEPLOY / "kubernetes", copy, ignore=secrets)
        subprocess.run([copy / "components" / "secret" / "new", "--offline"], check=True)
        yield copy


def _check_objects(report: Report, name: str, objects: Objects) -> None:
    _check_schemas(report, name, objects)
    for rule in RULES:
        problems = list(rule.problems(objects))
        report.check(f"{name}: {rule.says}", not problems, "; ".join(problems))


def _check_schemas(report: Report, name: str, objects: Objects) -> None:
    known = [found for found in objects if found["kind"] not in FOREIGN]
    for version in KUBERNETES:
        problems = []
        for found in known:
            try:
                kubernetes_validate.validate(found, version, strict=True)
            except kubernetes_validate.ValidationError as error:
                problems.append(f"{found['kind']}: {error.message}")
        report.check(f"{name}: valid in Kubernetes {version}", not problems, "; ".join(problems))


def _check_agreement(report: Report, overlays: dict[str, Objects]) -> None:
    whole, persistent = _render_with_options(), _render_with_options("../../components/persistence")
    for mode in MODES:
        [route] = of_kind(whole[mode], "HTTPRoute")
        options = {
            "autoscaling": {"enabled": True},
            "serviceMonitor": {"enabled": True},
            "httpRoute": {"enabled": True, **{key: route["spec"][key] for key in ("parentRefs", "hostnames")}},
        }
        for name, ours, values in (
            (mode, overlays[mode], {}),
            (f"{mode} with every option", whole[mode], options),
            (f"{mode} with persistence", persistent[mode], options | persistence.ENABLED),
        ):
            theirs = chart(CHART, {"syncMode": mode, **values})
            found = agreement.differences(agreement.essence(ours), agreement.essence(theirs))
            report.check(f"kustomize and Helm agree on {name}", not found, "; ".join(found))
    for mode in ("local", "bounded"):
        found = agreement.overlays_differ_by(overlays["gossip"], overlays[mode])
        flag = f"/spec/containers/0/args/1: '--sync-mode=gossip', '--sync-mode={mode}'"
        report.equal(f"the overlay {mode} differs by the mode alone", found, [flag])


def _check_chart(report: Report) -> None:
    linted = helm_python.lint(CHART, strict=True)
    # An icon is all that it may miss.
    found = [message["error"] for message in linted["messages"] if message["error"] != "icon is recommended"]
    report.equal("helm lint", [*linted["errors"], *found], [])
    for reason, values in REFUSED.items():
        try:
            chart(CHART, values)
        except helm_python.HelmError as error:
            report.check(f"the chart refuses {reason}", True, str(error).strip().splitlines()[-1])
        else:
            report.check(f"the chart refuses {reason}", False)
    for words, config in WORDS.items():
        objects = chart(CHART, helm_python.values_from_yaml(f"config: {config}"))
        try:
            gateway.configuration(objects, gateways(objects))
        except ValueError as error:
            report.check(f"{words} can be written in values as anywhere", False, str(error))
        else:
            report.check(f"{words} can be written in values as anywhere", True)
    _check_test(report, chart(CHART, {}))
    _check_test(report, chart(CHART, persistence.ENABLED))
    _check_forward_auth(report)
    _check_affinity(report)
    _check_test_by_curl(report, chart(CHART, {"test": {"image": "curlimages/curl:8.16.0"}}))


def _check_test(report: Report, objects: Objects) -> None:
    """`helm test` needs no other image than the gateways', and is let in."""
    check, pod = sorted(of_kind(objects, "Pod"), key=lambda found: found["metadata"]["name"])
    deployment = gateways(objects)
    checked = gateway.configuration(objects, {"metadata": {}, "spec": {"template": check}})
    report.equal("helm test checks the gateways' configuration", checked, gateway.configuration(objects, deployment))
    asking, asked = pod["spec"]["containers"][0], deployment["spec"]["template"]["spec"]["containers"][0]
    report.equal("helm test runs the image of the gateways", asking["image"], asked["image"])
    rules = [rule for policy in of_kind(objects, "NetworkPolicy") for rule in policy["spec"]["ingress"]]
    let_in = [peer for rule in rules if rule["ports"][0]["port"] == "admin" for peer in rule["from"]]
    report.check(
        "helm test reaches the admin API", {"podSelector": {"matchLabels": pod["metadata"]["labels"]}} in let_in
    )


def _check_test_by_curl(report: Report, objects: Objects) -> None:
    """`helm test` asks a gateway, by a Service that the chart has."""
    pods = [pod["spec"] for pod in of_kind(objects, "Pod") if pod["metadata"]["annotations"]["helm.sh/hook"] == "test"]
    args = [arg for pod in pods for container in pod["containers"] for arg in container["args"]]
    asked = [arg for arg in args if arg.startswith("http://")]
    services = of_kind(objects, "Service")
    names = [(found["metadata"]["name"], port["port"]) for found in services for port in found["spec"]["ports"]]
    known = [url for url in asked if url in [f"http://{name}:{port}/" for name, port in names]]
    report.check("helm test asks one Service of the chart", len(asked) == 1 and known == asked, str(asked))


def _check_affinity(report: Report) -> None:
    required, preferred = (f"{kind}DuringSchedulingIgnoredDuringExecution" for kind in ("required", "preferred"))
    term = {"topologyKey": "example.com/rack", "labelSelector": {"matchLabels": {"app": "other"}}}
    apart = {required: [term], preferred: [{"weight": 50, "podAffinityTerm": term}]}
    own = {"podAffinity": {required: [term]}, "podAntiAffinity": apart}
    found = gateways(chart(CHART, {"affinity": own}))["spec"]["template"]["spec"]["affinity"]
    added = found["podAntiAffinity"][preferred].pop()
    report.equal("the chart only adds a weak preference to the value `affinity`", (found, added["weight"]), (own, 1))


def _check_forward_auth(report: Report) -> None:
    for listen in ("0.0.0.0:8000", ["0.0.0.0:8000", {"address": "0.0.0.0:8002", "forward_auth": True}]):
        config = {"listen": listen, "proxy": {"trusted_proxies": ["10.0.0.0/8"]}}
        objects = chart(CHART, {"forwardAuth": {"enabled": True}, "config": config})
        _, listener = gateway.configuration(objects, gateways(objects))["listen"]
        types = [one["spec"]["type"] for one in of_kind(objects, "Service") if "forward-auth" in str(one["spec"])]
        found = listener["address"], listener["forward_auth"], types
        report.equal(f"forward auth is internal, with {listen}", found, ("0.0.0.0:8002", True, ["ClusterIP"]))


def _check_ipv6(report: Report, component: Objects) -> None:
    for name, objects in (("component", component), ("chart", chart(CHART, {"ipv6": True}))):
        config = gateway.configuration(objects, gateways(objects), IPV6)
        found = [*config["listen"], config["admin"]["listen"], config["cluster"]["gossip"]]
        expected = ["[::]:8000", "[::]:8001", "[::]:7946"]
        report.equal(f"{name} ipv6: a pod listens on both families", found, expected)


def _check_ratelimit(report: Report, component: Objects) -> None:
    """The rate limit service is for the cluster, not for the world."""
    helm = chart(CHART, {"syncMode": "bounded", "ratelimit": {"enabled": True}})
    found = agreement.differences(agreement.essence(component), agreement.essence(helm))
    report.check("kustomize and Helm agree on the rate limit service", not found, "; ".join(found))
    listens = gateway.configuration(component, gateways(component))["ratelimit"]["listen"]
    report.equal("the rate limit service listens where its Service leads", listens, "0.0.0.0:8081")
    services = {found["metadata"]["name"]: found["spec"] for found in of_kind(component, "Service")}
    types = [spec["type"] for spec in services.values() if "ratelimit" in str(spec["ports"])]
    report.equal("only the cluster reaches the rate limit service", types, ["ClusterIP"])


def _check_dockerfiles(report: Report) -> None:
    """The top-level Dockerfile repeats the settings of the release's image, and the version of Rust."""

    def settings(text: str) -> list[str]:
        return [line for line in text.partition("FROM scratch")[2].splitlines() if not line.startswith(("#", "COPY"))]

    compiled, released = ((folder / "Dockerfile").read_text() for folder in (root(), DEPLOY))
    report.equal("both Dockerfiles give the image the same settings", settings(compiled), settings(released))
    rust = tomllib.loads((root() / "Cargo.toml").read_text())["workspace"]["package"]["rust-version"]
    report.check(f"the Dockerfile compiles with Rust {rust}", f"/rust:{rust}-" in compiled)


def _check_security(report: Report, sources: dict[str, Objects]) -> None:
    """What checkov finds in everything that is applied, and in the Dockerfile."""
    with tempfile.TemporaryDirectory() as directory:
        echo = {"example echo": kustomize(DEPLOY / "kubernetes" / "examples" / "echo")}
        for name, objects in (sources | echo).items():
            # A chart leaves the namespace to its release, and a pod of `helm test` ends as soon as it has asked.
            lasting = [{**found, "metadata": {"namespace": NAMESPACE, **found["metadata"]}} for found in objects]
            text = yaml.safe_dump_all(found for found in lasting if found["kind"] != "Pod")
            (Path(directory) / f"{name.replace(' ', '-')}.yaml").write_text(text)
        shutil.copy(DEPLOY / "Dockerfile", directory)
        checkov = str(Path(sys.executable).with_name("checkov"))
        options = ["--config-file", str(DEPLOY / "checkov.yaml"), "--output", "json", "--quiet"]
        command = [checkov, "--directory", directory, *options]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    results = json.loads(done.stdout)
    for result in results if isinstance(results, list) else [results]:
        summary = result["summary"]
        failed = sorted({f"{check['check_id']} {check['resource']}" for check in result["results"]["failed_checks"]})
        name = f"checkov: {result['check_type']}, {summary['passed']} checks passed"
        report.check(name, not failed and summary["passed"] > 0, "; ".join(failed))
