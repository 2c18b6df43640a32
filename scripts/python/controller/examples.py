"""The API server accepts every example rule as a LimitPolicy, and `weir check --manifests` rejects what it rejects."""

import json
import re
import subprocess
from collections.abc import Iterator
from typing import Any

from conformance.report import Report
from processes import root, weir_binary

from . import objects
from .api import ApiError, Object, collection
from .control_plane import ControlPlane

# Each field of a rule also gets each of these values.
ODD_VALUES: list[object] = [0, 5, 3_000_000_000, "5", "a b", True, [], {"typo": 1}]


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    rules, manifests = examples(plane)
    policies = [policy(rule) for rule in rules] + manifests
    fields = {key: rule for rule in rules for key in rule}
    report.check("the manual has example rules", {"windows", "rate", "concurrent"} <= set(fields), str(len(policies)))
    refusals = [refusal for one in policies if (refusal := api_refusal(plane, one))]
    report.check("the API server accepts all of them", not refusals, "\n".join(refusals))

    policies += [policy(rule | {key: value}) for key, rule in fields.items() for value in ODD_VALUES]
    policies += [policy({}), policy({"concurrent": 5, "one_of": "a"}), *odd_specs()]
    route_settings: list[Object] = [{}, {"auth": True}, {"readBody": 1024}, {"llm": "on", "external_auth": "off"}]
    policies += [objects.route_policy("weir", "a", **settings) for settings in route_settings]
    specs_without_targets: list[Object] = [{"auth": "on"}, {"auth": "on", "targetRefs": []}]
    policies += [objects.route_policy("weir", "a") | {"spec": spec} for spec in specs_without_targets]
    for number, one in enumerate(policies):
        one["metadata"] = {"namespace": "weir", "name": f"p{number}"}
    by_server = {one["metadata"]["name"] for one in policies if api_refusal(plane, one)}
    differing = by_server ^ rejected_by_check(policies)
    specs = [json.dumps(one["spec"]) for one in policies if one["metadata"]["name"] in differing]
    detail = "\n".join(specs) or f"{len(by_server)} of {len(policies)} are rejected"
    report.check("weir check rejects the same policies", bool(by_server) and not differing, detail)


def examples(plane: ControlPlane) -> tuple[list[Object], list[Object]]:
    """The rules in the manual and its example files, and its policies. kubectl parses the YAML."""
    documents = []
    for number, text in enumerate(yaml_texts()):
        if re.search("^kind: (Limit|Route)Policy$", text, re.MULTILINE):
            documents.append(text)
        elif found := re.search(r"^rules:.*\n(?:[ #-].*\n|\n)*", text, re.MULTILINE):
            documents.append(f"apiVersion: example/v1\nkind: Rules\nmetadata: {{name: r{number}}}\n{found[0]}")
    command = [
        "kubectl",
        f"--kubeconfig={plane.kubeconfig('admin')}",
        "label",
        "--local",
        "-f",
        "-",
        "-o",
        "json",
        "a=b",
    ]
    output = subprocess.run(command, input="\n---\n".join(documents), capture_output=True, text=True, check=True).stdout
    parsed = [json.loads(text) for text in re.findall(r"^\{$.*?^\}$", output, re.MULTILINE | re.DOTALL)]
    rules = [camel_case(rule) for one in parsed for rule in one.get("rules") or []]
    # `targetRefs` takes the place of these keys.
    rules = [{key: value for key, value in rule.items() if key not in ("route", "upstream")} for rule in rules]
    return rules, [one for one in parsed if one["kind"] in ("LimitPolicy", "RoutePolicy")]


def yaml_texts() -> Iterator[str]:
    for page in [root() / "README.md", *sorted(root().glob("docs/*.md"))]:
        yield from re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
    for file in [
        *sorted(root().glob("docs/examples/*.yaml")),
        root() / "deploy/kubernetes/examples/gateway/limit.yaml",
    ]:
        yield file.read_text()


def camel_case(value: Any) -> Any:
    if isinstance(value, list):
        return [camel_case(item) for item in value]
    if isinstance(value, dict):
        return {
            re.sub("_([a-z])", lambda found: found[1].upper(), key): camel_case(item) for key, item in value.items()
        }
    return value


def policy(rule: Object) -> Object:
    made = objects.limit_policy("weir", "app")
    made["spec"]["rules"] = [rule]
    return made


def odd_specs() -> list[Object]:
    rule = {"name": "a", "concurrent": 5}
    changes: list[Object] = [
        {"rules": []},
        {"rules": [rule, rule]},
        {"rules": [{"concurrent": 5}] * 17},
        {"targetRefs": [{"kind": "Service", "name": "app"}]},
        {"targetRefs": [{"kind": "Service", "name": "app", "sectionName": "http"}]},
        {"targetRefs": [{"kind": "Ingress", "name": "app"}]},
        {"targetRefs": [{"kind": "Pod", "name": "app"}]},
    ]
    return [policy(rule) | {"spec": policy(rule)["spec"] | change} for change in changes]


def api_refusal(plane: ControlPlane, one: Object) -> str | None:
    one = one | {"metadata": {"namespace": "weir", "name": "example"}}
    try:
        plane.api.call("POST", f"{collection(one)}?dryRun=All&fieldValidation=Strict", one)
    except ApiError as error:
        if error.status not in (400, 422):
            raise
        return str(error)
    return None


def rejected_by_check(policies: list[Object]) -> set[str]:
    command = [str(weir_binary()), "check", "--manifests", "-", "--json"]
    output = subprocess.run(command, input=json.dumps(policies), capture_output=True, text=True, check=True).stdout
    results = json.loads(output)["objects"]
    return {one["name"].split("/")[1] for one in results if "the API server rejects" in " ".join(one["reasons"])}
