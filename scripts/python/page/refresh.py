"""Checks that the refresh does not disturb a reader who selects text or answers a dialog."""

from playwright.sync_api import Browser

from conformance.report import Report

from .browser import WIDE, opened
from .cluster import ask, cluster

CLIENT = "198.51.100.200"


def check(report: Report, browser: Browser) -> None:
    with cluster("--sync-mode", "gossip") as [node]:
        ask(node.listen, "/", x_customer=CLIENT)
        page = opened(browser, node, [], "clients", viewport=WIDE)
        counters = page.locator("#counters")
        box = counters.get_by_text(CLIENT).bounding_box()
        assert box
        middle = box["y"] + box["height"] / 2
        page.mouse.move(box["x"] + 1, middle)
        page.mouse.down()
        page.mouse.move(box["x"] + box["width"] - 1, middle, steps=4)
        page.mouse.up()
        report.equal("selecting a name does not look it up", page.locator("#client").input_value(), "")
        page.get_by_text("Paused while text is selected").wait_for()
        ask(node.listen, "/", x_customer=CLIENT)
        # Longer than the interval of the refresh.
        page.wait_for_timeout(2500)
        report.equal("a selection outlasts new figures", page.evaluate("getSelection().toString()"), CLIENT)
        page.get_by_role("heading", name="Look up a client").click()
        counters.get_by_text("2 of 20").wait_for()

        opener = counters.get_by_role("button", name="Raise")
        opener.press("Enter")
        field = page.get_by_label("New limit")
        field.fill("77/day")
        field.select_text()
        ask(node.listen, "/", x_customer=CLIENT)
        counters.get_by_text("3 of 20").wait_for()
        report.equal("a dialog keeps its text", field.input_value(), "77/day")
        page.keyboard.press("Escape")
        page.locator("#counters button:focus", has_text="Raise").wait_for()
        page.close()
