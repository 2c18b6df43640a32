"""Client limits, usage reports and budgets on the page."""

import csv
import io
import json
from collections import Counter
from pathlib import Path
from typing import Any
from urllib.parse import quote

from playwright.sync_api import Browser, Page, Route

from conformance.report import Report
from processes import wait_until

from .browser import WIDE, cells, go_to, is_for_everybody, look_up, opened
from .cluster import CUSTOMER, HOSTILE, Node, ask, cluster, weir

PLANS = [
    {"name": "plan", **CUSTOMER, "windows": ["10/month", "1000/year"], "report": True},
    {"name": "daily", **CUSTOMER, "windows": ["100/day"]},
]
# Requests per client. Some names are markup, a formula or CSV syntax.
REQUESTS = {"acme": 12, "globex": 7, HOSTILE: 3, "=1+1": 2, 'a,"b";c': 1}


def check(report: Report, browser: Browser) -> None:
    with cluster(sections={"rules": PLANS}) as nodes:
        served = Counter(
            name
            for name, count in REQUESTS.items()
            for number in range(count)
            if ask(nodes[number % len(nodes)].listen, "/", x_customer=name) == 200
        )
        wait_until("all counts have arrived", lambda: _usage(_export(nodes[0])) == served)
        complaints: list[str] = []
        page = opened(browser, nodes[0], complaints, "rules", viewport=WIDE)
        page.locator("#report-form").wait_for()
        _downloads(report, page, nodes[0], served)
        go_to(page, "clients")
        _client_limits(report, browser, page, nodes)
        report.equal("client limits and reports cause no browser errors", complaints, [])
        go_to(page, "rules")
        _failed_download(report, page)
        page.close()
    _budgets(report, browser)
    _altered_names(report, browser)


def _export(node: Node) -> str:
    return weir(node, "usage", "--rule", "plan", "--period", "month", "--format", "csv")


def _usage(text: str) -> dict[str, int]:
    return {row["client"].removeprefix("'"): int(row["used"]) for row in csv.DictReader(io.StringIO(text))}


def _download(page: Page) -> tuple[str, str, str]:
    """Returns the name and text of the file, and the message on the page."""
    with page.expect_download() as started:
        page.get_by_role("button", name="Download CSV").click()
    page.locator("#report-outcome").get_by_text("Downloaded").wait_for()
    text = Path(started.value.path()).read_text()
    return started.value.suggested_filename, text, page.locator("#report-outcome").inner_text()


def _downloads(report: Report, page: Page, node: Node, served: Counter[str]) -> None:
    options = [page.locator(f"#report-{name} option").all_inner_texts() for name in ("rule", "period")]
    report.equal("only reported rules and their periods are offered", options, [["plan"], ["year", "month"]])
    page.get_by_label("Period").select_option("month")
    name, text, outcome = _download(page)
    report.equal("the download has the served requests", _usage(text), dict(served))
    report.equal("it equals the output of `weir usage`", text, _export(node))
    # The cluster started during this month.
    is_marked = name.endswith("-incomplete.csv") and "is incomplete" in outcome
    report.check("an incomplete report is marked on the page and in its name", is_marked, f"{name}: {outcome}")
    report.check("with the reason", page.locator("#report-warnings li").count() > 0)

    incomplete: set[int] = set()
    pages: list[dict[str, Any]] = []

    def paginate(route: Route) -> None:
        body = route.fetch(url=route.request.url.replace("limit=5000", "limit=2")).json()
        is_complete = len(pages) not in incomplete
        pages.append(body)
        route.fulfill(json={**body, "complete": is_complete, "warnings": [] if is_complete else [HOSTILE]})

    page.route("**/v1/usage?*", paginate)
    name, paged, outcome = _download(page)
    report.equal("three pages join to the same file", (len(pages), paged), (3, text))
    report.check("a complete report is not marked", "incomplete" not in name + outcome, f"{name}: {outcome}")
    incomplete.add(len(pages) + 1)
    name = _download(page)[0]
    report.check("one incomplete page marks the report", name.endswith("-incomplete.csv"), name)
    report.equal("a warning stays text", page.locator("#report-warnings li").all_inner_texts(), [HOSTILE])
    page.unroute_all(behavior="wait")


def _failed_download(report: Report, page: Page) -> None:
    def fail_second_page(route: Route) -> None:
        if "cursor=" in route.request.url:
            route.fulfill(status=503, json={"message": "the node is busy"})
        else:
            route.continue_(url=route.request.url.replace("limit=5000", "limit=2"))

    files: list[str] = []
    page.on("download", lambda download: files.append(download.suggested_filename))
    page.route("**/v1/usage?*", fail_second_page)
    page.get_by_role("button", name="Download CSV").click()
    page.get_by_text("Nothing was downloaded: the node is busy").wait_for()
    report.equal("a failed page leaves no partial file", files, [])


def _client_limits(report: Report, browser: Browser, page: Page, nodes: list[Node]) -> None:
    def listed() -> list[tuple[str, list[str]]]:
        overrides = json.loads(weir(nodes[2], "limits", "clients", "--json"))["overrides"]
        return sorted((found["name"], found["windows"]) for found in overrides)

    report.equal("without client limits, their table is hidden", page.locator("#overrides-section").is_hidden(), True)
    weir(nodes[1], "limits", "set", "plan", "50/month", "--client", HOSTILE, "--for", "1h")
    weir(nodes[1], "limits", "set", "plan", "20/month", "--client", "acme")
    look_up(page, "acme")
    page.locator("#client-windows").get_by_role("button", name="Raise the limit of acme under daily").click()
    page.get_by_role("button", name="Set limit").click()
    page.locator("#overrides").get_by_text("200/day").wait_for()
    *acme, hostile = (row[:3] for row in cells(page, "overrides"))
    report.equal("client limits are listed", acme, [["acme", "daily", "200/day"], ["acme", "plan", "20/month"]])
    is_listed = hostile[0] == HOSTILE and hostile[2].startswith("50/month until ")
    report.check("a temporary limit shows its end, and the name stays text", is_listed, str(hostile))
    report.equal("the client's own limit applies", ask(nodes[2].listen, "/", x_customer="acme"), 200)
    is_for_everybody(report, browser, nodes, "client limits, ")

    page.locator("#overrides").get_by_role("button", name="Remove the limit of acme under plan").click()
    page.get_by_role("button", name="Remove limit").click()
    page.get_by_text("Removed the limit of acme.").wait_for()
    report.equal("only the chosen limit is removed", listed(), [(HOSTILE, ["50/month"]), ("acme", ["200/day"])])
    report.equal("the rule's limit applies again", ask(nodes[2].listen, "/", x_customer="acme"), 429)

    look_up(page, HOSTILE)
    page.locator("#client-windows").get_by_role("button", name="Remove the limit").click()
    page.get_by_role("button", name="Remove limit").click()
    page.get_by_text(f"Removed the limit of {HOSTILE}.").wait_for()
    report.equal("a limit is removed from the lookup", listed(), [("acme", ["200/day"])])
    report.equal("no name has become markup", (page.locator("img").count(), page.title()), (0, "Weir"))


def _budgets(report: Report, browser: Browser) -> None:
    hits = {"usage": "cost", "all": 52_100, "prices": {"large": {"input": 2, "output": 10}}}
    rules = [{"name": "budget", **CUSTOMER, "windows": ["$12.50/month"], "hits": hits}, PLANS[1]]
    with cluster("--sync-mode", "local", sections={"rules": rules}) as [node]:
        # The response reports no usage, so the request costs the hold.
        ask(node.listen, "/", x_customer="acme")
        complaints: list[str] = []
        page = opened(browser, node, complaints, viewport=WIDE)
        page.locator("#limits").get_by_text("$0.0521 of $12.50 per month").wait_for()
        go_to(page, "rules")
        limits = {row[0]: row[1] for row in cells(page, "rule-list")}
        report.equal("only budgets are in dollars", limits, {"budget": "$12.50/month", "daily": "100/day"})
        page.get_by_label("Peaks of").select_option("budget")
        page.get_by_label("Compare with").fill("0.0521")
        page.keyboard.press("Enter")
        page.get_by_text("1 with $0.0521/month.").wait_for()
        go_to(page, "clients")
        page.locator("#counters").get_by_role("button", name="Raise the limit of acme under budget").click()
        report.equal(
            "a raised budget is proposed in dollars", page.get_by_label("New limit").input_value(), "$25/month"
        )
        page.get_by_role("button", name="Set limit").click()
        page.locator("#overrides").get_by_text("$25/month").wait_for()
        look_up(page, "acme")
        page.locator("#client-windows").get_by_text("$0.0521 of $25 per month").wait_for()
        report.equal("budgets cause no browser errors", complaints, [])
        page.close()


def _altered_names(report: Report, browser: Browser) -> None:
    """The page shows these names cut, escaped or without their spaces, and has not seen the requests itself."""
    names = ["long" * 200, "tab\tbed", " spaced", " "]
    rule = {"name": "search", "by": "query:user", "windows": "1/day", "ban": {"after": "1/day", "for": "1h"}}
    with cluster(sections={"rules": [rule]}) as nodes:
        for name in [*names, *names, "spaced"]:
            ask(nodes[1].listen, f"/?user={quote(name)}")
        for row in range(len(names)):
            page = opened(browser, nodes[0], [], "clients", viewport=WIDE)
            page.locator("#bans button.name").nth(len(names) - 1).wait_for(state="attached")
            page.locator("#bans button.name").nth(row).dispatch_event("click")
            page.locator("#client-result").wait_for()
            bans = page.locator("#client-windows").get_by_role("button", name="Lift the ban").count()
            report.equal(f"a click on banned client {row + 1} finds its ban", bans, 1)
            page.close()
