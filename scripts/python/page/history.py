"""Tests the lists of denials and peaks on a phone's screen."""

import json
import urllib.error
import urllib.request

from playwright.sync_api import Browser, Page, expect

from conformance.report import Report
from processes import url

from .browser import PHONE, cells, go_to, is_for_everybody, look_up, opened
from .cluster import CUSTOMER, HOSTILE, Node, cluster, traffic

RULES = [
    {"name": "per-customer", **CUSTOMER, "windows": ["20/day"]},
    {"name": "trial", **CUSTOMER, "windows": ["5/day"], "shadow": True},
]


def denied_request_id(node: Node) -> str:
    request = urllib.request.Request(url(node.listen), headers={"x-customer": "acme"})
    try:
        urllib.request.urlopen(request, timeout=10).close()
    except urllib.error.HTTPError as error:
        return str(json.load(error)["request_id"])
    raise AssertionError("acme was admitted")


def denials(page: Page) -> dict[tuple[str, str], str]:
    """The counts by client and rule."""
    return {(row[0], row[1]): row[4] for row in cells(page, "denials")}


def bar_lengths(page: Page, limit: int) -> list[int]:
    """The drawn length of each bar in hits, measured against the line at `limit`."""
    measure = "scales => scales.map(scale => scale.firstChild.offsetWidth / scale.lastChild.offsetLeft)"
    return [round(limit * ratio) for ratio in page.locator("#peaks .scale").evaluate_all(measure)]


def check(report: Report, browser: Browser) -> None:
    with cluster(sections={"rules": RULES}) as nodes:
        traffic(nodes, HOSTILE)
        request_id = denied_request_id(nodes[2])
        complaints: list[str] = []
        page = opened(browser, nodes[0], complaints, "clients", viewport=PHONE)
        page.locator("#denials").get_by_text("per-customer").wait_for()
        report.equal("denials of all nodes are summed", denials(page)["acme", "per-customer"], "5")
        report.check("a shadow denial is marked", ("globex", "trial shadow") in denials(page), str(denials(page)))
        page.get_by_label("Client or request ID").fill(request_id)
        page.keyboard.press("Enter")
        expect(page.locator("#denials tr")).to_have_count(1)
        report.equal("a request of another node is found", denials(page), {("acme", "per-customer"): "1"})

        look_up(page, "acme")
        page.get_by_text('Rule "per-customer" last denied it').wait_for()

        go_to(page, "rules")
        page.locator("#peaks-read").get_by_text("Read at").wait_for()
        sent = {"acme": 25, "globex": 17, "initech": 11, HOSTILE: 6, "umbrella": 3}
        report.equal("peaks include denials", {row[0]: int(row[1]) for row in cells(page, "peaks")}, sent)
        report.equal("bars and limit share a scale", bar_lengths(page, 20), list(sent.values()))
        page.get_by_label("Compare with").fill("11")
        page.keyboard.press("Enter")
        page.get_by_text("the limit: 1 with 20/day, and 3 with 11/day.").wait_for()
        report.equal("a trial limit moves the line", bar_lengths(page, 11), list(sent.values()))
        page.get_by_label("Peaks of").select_option(label="trial (shadow)")
        page.locator("#peaks-limit").get_by_text("Limit 5").wait_for()

        is_for_everybody(report, browser, nodes, "history, ")
        nodes[2].process.signal(9)
        page.get_by_role("button", name="Update").click()
        page.locator("#peaks-notes").get_by_text("No records from tokyo").wait_for()
        report.check("a lost node makes peaks lower bounds", all("≥" in row[1] for row in cells(page, "peaks")))
        report.equal("the lists fit 390 px", page.evaluate("document.documentElement.scrollWidth"), 390)
        report.equal("names stay text, without browser errors", (page.locator("img").count(), complaints), (0, []))
        page.close()
