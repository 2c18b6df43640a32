"""Opens the page, reads its tables, and checks its layout and accessibility."""

from __future__ import annotations

from typing import Any

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, ConsoleMessage, Page

from conformance.report import Report
from processes import url

from .cluster import Node

WIDE = {"width": 1440, "height": 900}
PHONE = {"width": 375, "height": 740}


def opened(browser: Browser, node: Node, complaints: list[str], **options: Any) -> Page:
    """The page, once it shows the cluster."""

    def note(message: ConsoleMessage) -> None:
        if message.type == "error":
            complaints.append(message.text)

    page = browser.new_page(**options)
    page.on("console", note)
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.goto(url(node.admin))
    return page


def cells(page: Page, table: str) -> list[list[str]]:
    """The text of a table's body, read at once because the page replaces its rows at each refresh."""
    read = "id => [...document.getElementById(id).rows].map(row => [...row.cells].map(cell => cell.innerText))"
    rows: list[list[str]] = page.evaluate(read, table)
    return rows


def is_for_everybody(report: Report, browser: Browser, nodes: list[Node], case: str = "") -> None:
    for scheme in ("light", "dark"):
        for name, viewport in (("wide", WIDE), ("phone", PHONE)):
            page = opened(browser, nodes[0], [], viewport=viewport, color_scheme=scheme, bypass_csp=True)
            page.locator("#limits tr").first.wait_for()
            found = [violation["id"] for violation in Axe().run(page).response["violations"]]
            report.equal(f"{case}{scheme}, {name}: axe finds nothing", found, [])
            too_wide = page.evaluate("document.documentElement.scrollWidth > innerWidth")
            report.equal(f"{case}{scheme}, {name}: nothing is cut off", too_wide, False)
            page.close()
