"""Judges the page, or makes the pictures of the documentation: `python -m page [--pictures]`."""

import html
import json
import re
import subprocess
import sys
import urllib.request
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser, Page, Route, sync_playwright

from conformance.report import Report, summary
from processes import await_new_day, free_address, root, url, wait_until, weir_binary

from . import book, customers, figures, headline, history, preflights, refresh
from .browser import LAPTOP, LOOKUP, WIDE, cells, go_to, is_for_everybody, look_up, opened
from .cluster import HOSTILE, Node, ask, cluster, traffic

ROUTES = 1000
# It looks up and connects to nothing but this machine.
OPTIONS = ["--disable-background-networking", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


def mode_of(node: Node) -> str:
    with urllib.request.urlopen(f"{url(node.admin)}/v1/mode", timeout=5) as answer:
        return str(json.load(answer)["mode"])


def shows(report: Report, browser: Browser, nodes: list[Node]) -> None:
    complaints: list[str] = []
    page = opened(browser, nodes[0], complaints, viewport=WIDE)
    # The start of the browser can stall a node, which causes a note.
    page.get_by_text(re.compile(r"3 of 3 ready, (no findings|\d+ note)")).wait_for()
    page.get_by_role("heading", name="3 nodes enforce each limit together").wait_for()
    rows = page.locator("#limits tr").all_inner_texts()
    report.check("the fullest client comes first, marked", "acme" in rows[0] and "rate limited" in rows[0], str(rows))
    report.check("a client's name stays text", any(HOSTILE in row for row in rows), str(rows))
    report.equal("and runs nothing", page.title(), "Weir")
    go_to(page, "rules")
    rules = {row[0]: row[1:5] for row in cells(page, "rule-list")}
    expected = {
        "per-customer": ["20/day", "header:x-customer", "all routes", "gossip"],
        "checkout": ["1000/day", "all", "route checkout", "gossip"],
    }
    report.equal("rules are listed", rules, expected)

    go_to(page, "clients")
    page.get_by_label(LOOKUP).focus()
    page.keyboard.type("globex")
    page.keyboard.press("Enter")
    page.get_by_text("The next request from globex will be admitted.").wait_for()
    report.check("a client is looked up by keyboard", "berlin: 6" in page.locator("#client-windows").inner_text())

    go_to(page, "cluster")
    report.equal("routes are listed", sorted(row[0] for row in cells(page, "traffic")), ["catalog", "checkout"])
    report.equal("upstreams are listed", cells(page, "upstreams"), [["shop", "1 of 1 healthy", "0", "0", "0"]])
    offered = page.locator("#modes button").count()
    report.equal("bounded mode is not offered for daily windows", offered, 1)
    page.get_by_role("button", name="Switch all nodes to local").focus()
    page.keyboard.press("Enter")
    page.get_by_role("dialog").wait_for()
    page.keyboard.press("Enter")
    page.get_by_role("dialog").wait_for(state="hidden")
    report.equal("Enter in the question leaves the mode", mode_of(nodes[0]), "gossip")
    page.get_by_role("button", name="Switch all nodes to local").click()
    page.get_by_role("button", name="Switch to local").click()
    page.get_by_text("Switched to local mode.").wait_for()
    wait_until("all nodes follow", lambda: [mode_of(node) for node in nodes] == ["local"] * 3)
    page.go_back()
    page.locator("#clients-view").wait_for()
    go_to(page, "overview")
    page.get_by_role("heading", name="the sync mode was set to local at runtime").wait_for()
    report.equal("no complaint of the browser", complaints, [])
    page.close()


def mentions_notes(report: Report, browser: Browser, node: Node) -> None:
    """The summary says that there are no problems only if there are no findings."""
    findings: list[dict[str, str]] = []
    page = opened(browser, node, [], viewport=WIDE)
    with urllib.request.urlopen(f"{url(node.admin)}/v1/status", timeout=5) as answer:
        status = json.load(answer)
    page.route("**/v1/status", lambda route: route.fulfill(json={**status, "findings": findings}))
    page.get_by_text("no findings").wait_for()
    findings.append({"urgency": "note", "code": "x", "problem": "a stalled", "remedy": "no action needed"})
    page.get_by_text("ready, 1 note").click()
    page.locator("#cluster-view").wait_for()
    report.equal("the summary links to a note", page.locator("#findings").inner_text(), "a stalled.")
    page.close()


def manages_a_client(report: Report, browser: Browser, nodes: list[Node]) -> None:
    """The first screen shows the cluster, and a change there applies on another node."""
    complaints: list[str] = []
    page = opened(browser, nodes[0], complaints, viewport=LAPTOP)
    first = page.locator("#limits tr").first
    first.get_by_text("acme").wait_for()
    totals = [page.locator(f"#{kind}-total").inner_text() for kind in ("admitted", "denied")]
    report.equal("the totals cover all nodes", (totals, cells(page, "limits")[0][3]), (["57", "4"], "4"))
    height = page.evaluate("document.documentElement.scrollHeight")
    report.equal("the overview fits a laptop's screen", height, LAPTOP["height"])
    page.locator("#chart-denied[points*=',']").wait_for(state="attached")
    first.get_by_text("acme").click()
    page.get_by_text('acme is rate limited by rule "per-customer"').wait_for()

    def act(button: str, confirmation: str, outcome: str) -> int:
        page.locator("#client-windows").get_by_role("button", name=button).first.click()
        page.get_by_role("button", name=confirmation).click()
        page.locator("#outcome").get_by_text(outcome).wait_for()
        return ask(nodes[2].listen, "/", x_customer="acme")

    report.equal("a raised client is admitted", act("Raise the limit of acme", "Set limit", "acme now has 40/day"), 200)
    report.equal("a banned client is denied", act("Ban acme", "Ban client", "Banned acme until"), 429)
    report.equal("a reset lifts the ban", act("Reset acme", "Reset usage", "Reset acme."), 200)
    report.equal("the actions cause no browser errors", complaints, [])
    page.close()


def is_guarded(report: Report, browser: Browser, nodes: list[Node]) -> None:
    """What a page of somebody else can do: nothing."""
    page = browser.new_page()
    page.goto(url(nodes[0].listen))
    send = """([address, path, method, mode, body]) => fetch(address + path, {method, mode, body})
        .then(() => "sent", () => "failed")"""
    admin = url(nodes[0].admin)
    page.evaluate(send, [admin, "/v1/mode", "PUT", "cors", "bounded"])
    report.equal("another page cannot switch the mode", mode_of(nodes[0]), "local")
    reset = ["/v1/limits/per-customer/reset", "POST", "no-cors", '{"client":"acme"}']
    report.equal("it can send a request", page.evaluate(send, [admin, *reset]), "sent")
    with urllib.request.urlopen(f"{admin}/v1/clients?name=acme", timeout=5) as answer:
        report.equal("which resets nobody", json.load(answer)["windows"][0]["resets"], 0)
    page.close()


def takes_a_token(report: Report, browser: Browser) -> None:
    with cluster("--admin-token", "a-secret") as nodes:
        page = opened(browser, nodes[0], [])
        field = page.get_by_role("textbox", name="Token")
        field.fill("\u201ca-secret\u201d")
        page.keyboard.press("Enter")
        report.equal("a token that no header can carry is not stored", page.evaluate("sessionStorage.length"), 0)
        field.fill("wrong")
        page.keyboard.press("Enter")
        page.get_by_text("Invalid admin token.").wait_for()
        field.fill("a-secret")
        page.keyboard.press("Enter")
        page.get_by_text("1 of 1 ready").wait_for()
        report.equal("the token is in no address", page.url, f"{url(nodes[0].admin)}/")
        page.reload()
        page.get_by_text("1 of 1 ready").wait_for()
        page.close()


def large_configuration() -> dict[str, Any]:
    """More routes than a node has metric series for, many rules, and an unhealthy upstream."""
    health = {"path": "/", "interval": "100ms", "unhealthy_after": 1}
    routes = [{"name": f"route-{n}", "path_prefix": f"/{n}/", "respond": {"body": "ok"}} for n in range(ROUTES)]
    rules = [{"name": f"rule-{n}", "route": f"route-{n}", "by": "all", "windows": ["2/year"]} for n in range(1, 50)]
    return {
        "upstreams": [{"name": "down", "targets": [url(free_address())], "health": health}],
        "routes": [*routes, {"name": "down", "path_prefix": "/down", "upstream": "down"}],
        "rules": [*rules, {"name": "trial", "route": "route-40", "by": "all", "windows": ["1/year"], "shadow": True}],
    }


def keeps_names_as_text(report: Report, page: Page) -> None:
    """Configuration files allow no markup in names, so this puts it into the responses that the page gets."""

    def rename(route: Route) -> None:
        response = route.fetch()
        route.fulfill(response=response, body=re.sub('"(route-333|trial|down)"', f'"{HOSTILE}"', response.text()))

    page.route(re.compile("/metrics|/v1/limits"), rename)
    page.get_by_label("Filter rules by name").fill("<img")
    page.locator("#rule-list").get_by_text(HOSTILE).wait_for()
    go_to(page, "cluster")
    page.get_by_label("Filter routes by name").fill("<img")
    for table in ("traffic", "upstreams"):
        page.locator(f"#{table}").get_by_text(HOSTILE).wait_for()
    report.equal("markup in names stays text", (page.locator("img").count(), page.title()), (0, "Weir"))
    page.unroute_all(behavior="wait")


def handles_a_large_configuration(report: Report, browser: Browser) -> None:
    with cluster("--sync-mode", "local", sections=large_configuration()) as [node]:
        statuses = [ask(node.listen, "/40/") for _ in range(5)]
        report.equal("three of five requests are denied", statuses, [200, 200, 429, 429, 429])
        for path in ["/0/"] * 6 + [f"/{ROUTES - 1}/"]:
            ask(node.listen, path)
        complaints: list[str] = []
        page = opened(browser, node, complaints, "cluster", viewport=WIDE)
        page.locator("#upstreams").get_by_text("0 of 1 healthy").wait_for()
        report.check("an unhealthy endpoint is named", cells(page, "upstreams")[0][1].endswith(": unhealthy"))
        routes = cells(page, "traffic")
        page.get_by_label("Filter routes by name").fill("ROUTE-333")
        page.wait_for_timeout(2500)
        report.equal("the filter outlasts a refresh", [row[0] for row in cells(page, "traffic")], ["route-333"])
        go_to(page, "rules")
        rules = cells(page, "rule-list")
        report.equal("long tables are shortened", (len(routes), len(rules)), (20, 20))
        first = [routes[0][0], *routes[0][2:]]
        report.equal("the rate limited route comes first", first, ["route-40", "2", "0", "3", "3", "0"])
        report.equal("the denying rule comes first", [rules[0][0], *rules[0][5:]], ["rule-40", "2", "3"])
        report.equal("routes without a series are not called unmatched", routes[2][0], "(no route, or other routes)")
        page.get_by_label("Filter rules by name").fill("trial")
        [trial] = cells(page, "rule-list")
        report.equal("a shadow rule is marked", (trial[0], trial[6]), ("trial shadow", "1 (shadow)"))
        keeps_names_as_text(report, page)
        report.equal("the browser reports no errors", complaints, [])
        page.close()
        is_for_everybody(report, browser, [node], "large, ")


def lifts_a_ban(report: Report, browser: Browser) -> None:
    rule = {"name": "login", "rate": "1/day", "burst": 2, "ban": {"after": "1/day", "for": "1h"}}
    sections = {"routes": [{"name": "all", "path_prefix": "/", "respond": {"body": "ok"}}], "rules": [rule]}
    with cluster("--sync-mode", "local", sections=sections) as [node]:
        report.equal("the bucket runs out", [ask(node.listen, "/") for _ in range(3)], [200, 200, 429])
        is_for_everybody(report, browser, [node], "ban, ")
        complaints: list[str] = []
        page = opened(browser, node, complaints, "clients", viewport=WIDE)
        page.locator("#counters").get_by_text("2 of 2 tokens").wait_for()
        page.locator("#bans").get_by_role("button", name="Lift the ban of 127.0.0.1").click()
        page.get_by_role("button", name="Lift ban").click()
        page.get_by_text("Lifted the ban of 127.0.0.1.").wait_for()
        page.locator("#bans-section").wait_for(state="hidden")
        report.equal("a ban is lifted without browser errors", complaints, [])
        page.close()


def pictures(browser: Browser, nodes: list[Node]) -> None:
    folder = root() / "docs" / "figures"
    page = opened(browser, nodes[0], [], viewport={"width": 1280, "height": 760}, device_scale_factor=1.5)
    # Traffic for the chart: orders of anonymous clients, and a customer that keeps retrying.
    for step in range(180):
        for turn in range(2 + step // 35 % 2):
            ask(nodes[(step + turn) % 3].listen, "/checkout")
        if step > 80:
            ask(nodes[step % 3].listen, "/", x_customer="acme")
        page.wait_for_timeout(170)
    page.screenshot(path=folder / "page.png")
    go_to(page, "clients")
    look_up(page, "acme")
    page.locator("#client").blur()
    page.screenshot(path=folder / "page-clients.png", full_page=True)
    page.close()
    nodes[2].process.signal(9)
    admin = "{}:{}".format(*nodes[0].admin)

    def status() -> str:
        argv = [str(weir_binary()), "status", "--admin", admin]
        return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=False).stdout

    wait_until("the node is unreachable", lambda: "UNREACHABLE" in status())
    terminal(browser, "weir status", status(), folder / "status.png")


def terminal(browser: Browser, command: str, output: str, path: Path) -> None:
    """A picture of a terminal."""
    page = browser.new_page(viewport={"width": 1000, "height": 300}, device_scale_factor=1.5)
    page.set_content(
        "<style>pre{display:inline-block;margin:0;padding:1em;background:#10151c;color:#e6ebf1;"
        "font:13px/1.5 'DejaVu Sans Mono',monospace;white-space:pre-wrap;width:1000px;box-sizing:border-box}</style>"
        f"<pre>$ {html.escape(command)}\n{html.escape(output)}</pre>"
    )
    page.locator("pre").screenshot(path=path)
    page.close()


def main() -> None:
    report = Report("page")
    await_new_day()
    with sync_playwright() as playwright, cluster() as nodes:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=OPTIONS)
        if "--pictures" in sys.argv:
            traffic(nodes, "hooli")
            pictures(browser, nodes)
            return
        traffic(nodes, HOSTILE)
        shows(report, browser, nodes)
        mentions_notes(report, browser, nodes[0])
        is_for_everybody(report, browser, nodes)
        is_guarded(report, browser, nodes)
        with cluster() as others:
            traffic(others, "hooli")
            manages_a_client(report, browser, others)
        takes_a_token(report, browser)
        handles_a_large_configuration(report, browser)
        lifts_a_ban(report, browser)
        customers.check(report, browser)
        history.check(report, browser)
        figures.check(report, browser)
        headline.check(report, browser)
        refresh.check(report, browser)
        preflights.check(report, browser)
        book.check(report, browser)
        browser.close()
    print(summary([report], "page"))
    sys.exit(1 if report.failed else 0)


if __name__ == "__main__":
    main()
