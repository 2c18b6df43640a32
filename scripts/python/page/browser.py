"""Opens the page, reads its tables, and checks its layout and accessibility."""

from typing import Any

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, ConsoleMessage, Page

from conformance.report import Report
from processes import url

from .cluster import Node

WIDE = {"width": 1440, "height": 900}
PHONE = {"width": 390, "height": 844}
LAPTOP = {"width": 1366, "height": 768}
VIEWS = ("overview", "clients", "rules", "cluster")
LOOKUP = "IP address, consumer, claim or header value"


def opened(browser: Browser, node: Node, complaints: list[str], view: str = "", **options: Any) -> Page:
    """Opens the page at the link of `view`."""

    def note(message: ConsoleMessage) -> None:
        if message.type == "error":
            complaints.append(message.text)

    page = browser.new_page(**options)
    page.on("console", note)
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.goto(url(node.admin) + (f"/#{view}" if view else ""))
    return page


def go_to(page: Page, view: str) -> None:
    """Follows the link to `view`, and waits until it has been read."""
    page.get_by_role("navigation").get_by_role("link", name=view).click()
    page.locator(f"#{view}-view").wait_for()
    page.locator("#freshness").get_by_text("Live from").wait_for()


def look_up(page: Page, client: str) -> None:
    page.get_by_label(LOOKUP).fill(client)
    page.keyboard.press("Enter")
    page.locator("#client-verdict").get_by_text(client).wait_for()


def cells(page: Page, table: str) -> list[list[str]]:
    """The text of a table's body, read at once because the page replaces its rows at each refresh."""
    read = "id => [...document.getElementById(id).rows].map(row => [...row.cells].map(cell => cell.innerText))"
    rows: list[list[str]] = page.evaluate(read, table)
    return rows


def is_for_everybody(report: Report, browser: Browser, nodes: list[Node], case: str = "") -> None:
    overflowing = """[...document.querySelectorAll("html, section")]
        .filter(part => part.scrollWidth > part.clientWidth).map(part => part.innerText.slice(0, 40))"""
    screens = [("light", "phone", PHONE), ("dark", "wide", WIDE), ("light", "wide", WIDE), ("dark", "phone", PHONE)]
    # Colors do not depend on the width, so two screens suffice for the further cases.
    for scheme, name, viewport in screens[:2] if case else screens:
        page = opened(browser, nodes[0], [], viewport=viewport, color_scheme=scheme, bypass_csp=True)
        for view in VIEWS:
            go_to(page, view)
            found = [violation["id"] for violation in Axe().run(page).response["violations"]]
            report.equal(f"{case}{view}, {scheme}, {name}: axe finds nothing", found, [])
            report.equal(f"{case}{view}, {scheme}, {name}: nothing is cut off", page.evaluate(overflowing), [])
        page.close()
