"""What the suites found."""

import importlib
import json
import time
import traceback
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path

from processes import root


@dataclass
class Check:
    """One thing that had to hold."""

    name: str
    passed: bool
    detail: str


@dataclass
class Report:
    """The checks of one suite."""

    suite: str
    checks: list[Check] = field(default_factory=list)
    seconds: float = 0.0
    _began: float = field(default_factory=time.monotonic, repr=False)

    def check(self, name: str, passed: bool, detail: str = "") -> bool:
        """Records whether `name` holds, with the figures that say so."""
        self.checks.append(Check(name, bool(passed), detail))
        mark = "ok  " if passed else "FAIL"
        print(f"  {mark} {name}{f': {detail}' if detail else ''}", flush=True)
        return bool(passed)

    def equal(self, name: str, found: object, wanted: object) -> bool:
        """Records whether two values are equal, and both where they are not."""
        equal = found == wanted
        return self.check(name, equal, "" if equal else f"{_short(found)}, not {_short(wanted)}")

    def end(self) -> None:
        self.seconds = round(time.monotonic() - self._began, 1)

    @property
    def failed(self) -> list[Check]:
        return [check for check in self.checks if not check.passed]


def _short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 200 else text[:200] + "…"


def write(reports: list[Report], path: Path) -> None:
    """Leaves the reports as JSON."""
    path.parent.mkdir(parents=True, exist_ok=True)
    suites = [{key: value for key, value in asdict(report).items() if not key.startswith("_")} for report in reports]
    path.write_text(json.dumps(suites, indent=1) + "\n")


def summary(reports: list[Report], name: str) -> str:
    """A table of the suites, and the line that continuous integration counts by."""
    lines = ["", "| suite | passed | failed | seconds |", "|---|---|---|---|"]
    for report in reports:
        failed = len(report.failed)
        lines.append(f"| {report.suite} | {len(report.checks) - failed} | {failed} | {report.seconds:g} |")
    failed = sum(len(report.failed) for report in reports)
    total = sum(len(report.checks) for report in reports)
    return "\n".join([*lines, "", f"{name}: {total - failed} passed, {failed} failed"])


def run(name: str, package: str, suites: Iterable[str], **options: object) -> int:
    """Runs `suites`, each a module of `package` with a function `run`, to the end whatever fails. Prints and writes
    what they found, and answers the exit status."""
    reports = []
    for suite in suites:
        print(f"{suite}:", flush=True)
        found = Report(suite)
        try:
            importlib.import_module(f"{package}.{suite}").run(found, **options)
        except Exception as error:
            traceback.print_exc()
            found.check("the suite ran to its end", False, repr(error))
        found.end()
        reports.append(found)
    write(reports, root() / "target" / name / "report.json")
    print(summary(reports, name))
    return 1 if any(found.failed for found in reports) else 0
