"""Whether the alerts select what the monitors have scraped, tell clusters apart, and cover urgent findings."""

import re
from collections.abc import Iterator
from fnmatch import fnmatch
from typing import Any

import promql_parser
import yaml

from processes import root

# The value of `job` that the alerts go by.
JOB = "weir"
# What tells one cluster from another: the Prometheus operator sets both, deploy/prometheus/prometheus.yaml too.
CLUSTER = {"namespace", "service"}


def source() -> Any:
    """The alerts in `deploy/prometheus`, from which the others are made."""
    return yaml.safe_load((root() / "deploy" / "prometheus" / "alerts.yaml").read_text())


def problems() -> Iterator[str]:
    """What is wrong with the alerts in `deploy/prometheus`."""
    for alert in (alert for group in source()["groups"] for alert in group["rules"]):
        for problem in mistakes(alert["expr"]):
            yield f"{alert['alert']}: {problem}"


def urgent_findings() -> set[str]:
    """The codes that `weir status` can report with the highest urgency."""
    folder = root() / "src" / "telemetry" / "problem"
    codes: set[str] = set()
    for file in folder.glob("*.rs"):
        code = file.read_text().partition("#[cfg(test)]")[0]
        literal: list[str] = re.findall(r'\bNow,\s*"([a-z-]+)"', code)
        codes.update(literal)
        # These choose the urgency apart from the code, which is in a later argument or in a `match` on the variant.
        variants = re.findall(r"(Self::\w+) => \(\s*Urgency::Now,", code)
        variants += re.findall(r"Self::\w+", "".join(re.findall(r"fn is_urgent.*?\}", code, re.DOTALL)))
        codes.update(text for name, text in re.findall(r'(Self::\w+) => "([a-z-]+)"', code) if name in variants)
        later = re.findall(r'\) => \(\s*Urgency::Now,(?=.*?Finding::new\(urgency, "([a-z-]+)")', code, re.DOTALL)
        codes.update(later)
        count = len(re.findall(r"\(\s*(?:Urgency::)?Now,", code))
        assert count <= len(literal) + len(variants) + len(later), f"{file.name}: an urgent finding has no known code"
    return codes


def findings_without_alert() -> list[str]:
    covered = _covered_findings()
    return sorted(code for code in urgent_findings() if not any(fnmatch(code, pattern) for pattern in covered))


def _covered_findings() -> set[str]:
    """The codes or patterns that an alert selects, or whose row of the runbook has an alert on another metric."""
    alerts = {alert["alert"]: alert["expr"] for group in source()["groups"] for alert in group["rules"]}
    selectors = re.findall(r'code=~?"([^"]+)"', " ".join(alerts.values()))
    covered = {code for selector in selectors for code in selector.split("|")}
    for cell in re.findall(r"(?m)^\| (.*?) \|", (root() / "docs" / "runbook.md").read_text()):
        if any(name in alerts and "weir_problems" not in alerts[name] for name in re.findall(r"Weir\w+", cell)):
            covered.update(re.findall(r"`([a-z*-]+)`", cell))
    return covered


def mistakes(query: str) -> list[str]:
    """What is wrong with one expression."""
    found = []

    def look(part: Any) -> None:
        match part:
            case promql_parser.VectorSelector():
                if f'job="{JOB}"' not in map(str, part.matchers.matchers):
                    found.append(f"{part.name} of every job")
            case promql_parser.AggregateExpr():
                by = part.modifier
                if by is None or by.type != promql_parser.AggModifierType.By or not set(by.labels) >= CLUSTER:
                    found.append(f"mixes clusters: {part}")

    promql_parser.walk(promql_parser.parse(query), look)
    return found
