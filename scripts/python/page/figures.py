"""Checks each figure on the page against the traffic that was sent, while that traffic changes."""

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from playwright.sync_api import Browser, Page

from conformance.report import Report

from .browser import PHONE, VIEWS, WIDE, cells, go_to, look_up, opened
from .cluster import CUSTOMER, Node, ask, cluster, weir

NAMES = ["berlin", "paris", "tokyo"]
LIMIT, TRIAL_LIMIT = 12, 4
RULES = [
    {"name": "plan", **CUSTOMER, "route": "catalog", "windows": [f"{LIMIT}/year"]},
    {"name": "trial", **CUSTOMER, "route": "checkout", "windows": [f"{TRIAL_LIMIT}/year"], "shadow": True},
]
PATHS = {"plan": "/", "trial": "/checkout"}
LABELS = {"plan": "plan", "trial": "trial shadow"}
# The requests of each round, by client and rule.
ROUNDS = [
    {("Acme Inc", "plan"): 7, ("Acme", "plan"): 2, ("globex", "trial"): 3},
    {("Acme Inc", "plan"): 11, ("Acme", "plan"): 3, ("globex", "trial"): 6, ("globex", "plan"): 1},
]
ADDRESS = "2001:db81:1234:5678:9abc:def0:1234:5678 + 198.151.100.200"


@dataclass
class Request:
    """One request, and the status that its client got."""

    client: str
    rule: str
    node: int
    status: int


def check(report: Report, browser: Browser) -> None:
    with cluster(sections={"rules": RULES}) as nodes:
        complaints: list[str] = []
        # The pages stay open, and are never reloaded.
        pages = {view: opened(browser, nodes[0], complaints, view, viewport=WIDE) for view in VIEWS}
        sent: list[Request] = []
        for requests in ROUNDS:
            for (client, rule), count in requests.items():
                for _ in range(count):
                    # No response shows a shadow denial. On one node, their number does not depend on replication.
                    node = 0 if rule == "trial" else len(sent) % len(nodes)
                    sent.append(Request(client, rule, node, ask(nodes[node].listen, PATHS[rule], x_customer=client)))
            if requests is ROUNDS[0]:
                look_up(pages["clients"], "Acme Inc")
            _overview(report, pages["overview"], sent)
            _clients(report, pages["clients"], sent)
            _rules_and_routes(report, pages["rules"], pages["cluster"], sent)
        report.check("the traffic had denials", any(request.status == 429 for request in sent))
        _verdicts(report, pages["clients"], nodes[1])
        _chart(report, pages["overview"], nodes)
        report.equal("changing figures cause no browser errors", complaints, [])
        _addresses(report, browser, nodes[0])
        _outage(report, pages["overview"], nodes)
        for page in pages.values():
            page.close()
    _bounded_actions(report, browser)


def _reaches(report: Report, page: Page, name: str, read: Callable[[], object], expected: object) -> None:
    deadline = time.monotonic() + 30
    while (found := read()) != expected and time.monotonic() < deadline:
        page.wait_for_timeout(100)
    report.equal(name, found, expected)


def _columns(page: Page, table: str, *columns: int) -> list[list[str]]:
    """Some columns of a table, sorted, without the row that stands for an empty table."""
    return sorted([" ".join(row[at].split()) for at in columns] for row in cells(page, table) if len(row) > 1)


def _texts(page: Page, *ids: str) -> list[str]:
    return [page.locator(f"#{name}").inner_text() for name in ids]


def _count(sent: list[Request], **wanted: object) -> int:
    return sum(all(getattr(request, field) == value for field, value in wanted.items()) for request in sent)


def _counters(sent: list[Request]) -> list[list[str]]:
    """The client, rule, usage and denials of each counter."""
    rows = []
    for (client, rule), count in Counter((request.client, request.rule) for request in sent).items():
        if rule == "trial":
            used, limit, state = min(count, TRIAL_LIMIT), TRIAL_LIMIT, " would be denied"
            denied = f"{count - used} (shadow)"
        else:
            used, limit, state = _count(sent, client=client, rule=rule, status=200), LIMIT, " rate limited"
            denied = str(count - used)
        rows.append([client, LABELS[rule], f"{used} of {limit} per year{state if used >= limit else ''}", denied])
    return sorted(rows)


def _overview(report: Report, page: Page, sent: list[Request]) -> None:
    reaches = partial(_reaches, report, page)
    totals = [str(_count(sent, status=status)) for status in (200, 429)]
    reaches("the totals are those of the responses", lambda: _texts(page, "admitted-total", "denied-total"), totals)
    shares = [
        [name, "ready", *(str(_count(sent, node=node, status=status)) for status in (200, 429))]
        for node, name in enumerate(NAMES)
    ]
    reaches("each node has its own responses", lambda: _columns(page, "shares", 0, 1, 3, 4), shares)
    reaches("the overview has each counter", lambda: _columns(page, "limits", 0, 1, 2, 3), _counters(sent))
    figures = ["gossip", "3 of 3", "1 +1 shadow"]
    reaches("the cluster is described", lambda: _texts(page, "mode-name", "ready-count", "rule-count"), figures)


def _clients(report: Report, page: Page, sent: list[Request]) -> None:
    reaches = partial(_reaches, report, page)
    counters = _counters(sent)
    reaches("the ranking has each counter", lambda: _columns(page, "counters", 0, 1, 2, 3), counters)
    denials = [[client, rule, denied] for client, rule, _, denied in counters if not denied.startswith("0")]
    reaches("the denials are those of the responses", lambda: _columns(page, "denials", 0, 1, 4), denials)
    [used] = (row[2] for row in counters if row[0] == "Acme Inc")
    nodes = (f"{name}: {_count(sent, client='Acme Inc', node=node, status=200)}" for node, name in enumerate(NAMES))
    lookup = [["plan", used, ", ".join(nodes)]]
    reaches("an open lookup follows the traffic", lambda: _columns(page, "client-windows", 0, 1, 2), lookup)


def _rules_and_routes(report: Report, rules: Page, routes: Page, sent: list[Request]) -> None:
    """Both tables count only the requests to the first node."""
    served, denied = (_count(sent, node=0, rule="plan", status=status) for status in (200, 429))
    tried = _count(sent, rule="trial")
    excess = max(0, tried - TRIAL_LIMIT)
    expected = [["plan", str(served), str(denied)], ["trial shadow", str(tried), f"{excess} (shadow)"]]
    _reaches(report, rules, "rules have this node's decisions", lambda: _columns(rules, "rule-list", 0, 5, 6), expected)
    expected = [
        ["catalog", str(served), "0", str(denied), str(denied), "0"],
        ["checkout", str(tried), "0", "0", "0", "0"],
    ]
    read = partial(_columns, routes, "traffic", 0, 2, 3, 4, 5, 6)
    _reaches(report, routes, "routes have this node's responses", read, expected)
    rules.get_by_role("button", name="Update").click()
    demand = Counter(request.client for request in sent if request.rule == "plan")
    expected = sorted([client, str(count)] for client, count in demand.items())
    _reaches(report, rules, "peaks have all requests", lambda: _columns(rules, "peaks", 0, 1), expected)


def _verdicts(report: Report, page: Page, node: Node) -> None:
    for client in ("globex", "Acme Inc", "nobody"):
        look_up(page, client)
        # The remaining time can change between the two readings.
        shown = page.locator("#client-verdict").inner_text().split(" for another")[0]
        printed = weir(node, "limits", "show", client)
        report.check(f"the verdict on {client} is that of `weir limits show`", printed.startswith(shown), shown)
    offered = [row[1] for row in _columns(page, "counters", 1, 5) if row[0] == "trial shadow"]
    report.equal("a shadow rule offers no ban", offered, ["Raise… Reset…"])


def _chart(report: Report, page: Page, nodes: list[Node]) -> None:
    """The rates in the chart, multiplied by the times between its points, add up to the requests."""
    area = """([kind, start]) => Math.round(chartPoints.reduce((total, point, at) =>
        total + (point.at > start ? point[kind] * (point.at - chartPoints[at - 1].at) / 1000 : 0), 0))"""
    rates = partial(_texts, page, "admitted-rate", "denied-rate")
    _reaches(report, page, "without traffic, the rates are zero", rates, ["0.0", "0.0"])
    start = page.evaluate("traffic.at")
    clients = ["Acme Inc"] * 9 + ["initech"] * 5
    statuses = [ask(nodes[at % len(nodes)].listen, "/", x_customer=client) for at, client in enumerate(clients)]
    for kind, status in (("admitted", 200), ("denied", 429)):
        read = partial(page.evaluate, area, [kind, start])
        _reaches(report, page, f"the chart has the {kind} requests", read, statuses.count(status))


def _addresses(report: Report, browser: Browser, node: Node) -> None:
    for _ in range(LIMIT + 1):
        ask(node.listen, "/", x_customer=ADDRESS)
    broken = """() => {
        const [range, found] = [new Range(), []];
        const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
        const top = (node, at) => {
            range.setStart(node, at);
            range.setEnd(node, at + 1);
            return range.getBoundingClientRect().top;
        };
        for (let node; node = walker.nextNode();) {
            for (const {0: digits, index} of node.data.matchAll(/\\b[0-9a-f]{2,4}\\b/g)) {
                if (top(node, index) !== top(node, index + digits.length - 1)) found.push(node.data);
            }
        }
        return found;
    }"""
    page = opened(browser, node, [], "clients", viewport=PHONE)
    look_up(page, ADDRESS)
    for view in VIEWS:
        go_to(page, view)
        if view != "cluster":
            page.locator(f"#{view}-view table").get_by_text(ADDRESS).first.wait_for()
        width = page.evaluate("Math.max(...[...document.querySelectorAll('html, section')].map(it => it.scrollWidth))")
        report.equal(f"{view}: an address fits, and wraps between numbers", (width, page.evaluate(broken)), (390, []))
    page.close()


def _outage(report: Report, page: Page, nodes: list[Node]) -> None:
    nodes[2].process.signal(9)
    page.locator("#shares").get_by_text("unreachable").wait_for()
    report.equal(
        "the totals name a lost node", _texts(page, "totals-scope", "ready-count"), ["Without tokyo", "2 of 3"]
    )
    nodes[0].process.signal(9)
    page.get_by_text("The node is not responding. The data below was read at").wait_for()
    report.check("old data is not called live", page.locator("#freshness").inner_text().startswith("Read at"))


def _bounded_actions(report: Report, browser: Browser) -> None:
    """Bounded mode accepts a ban, but neither a reset nor a client limit."""
    rules = [{"name": "plan", **CUSTOMER, "windows": ["100/2s"]}]
    with cluster("--sync-mode", "bounded", sections={"rules": rules}) as [node]:
        page = opened(browser, node, [], "clients", viewport=WIDE)

        def offered() -> list[list[str]]:
            ask(node.listen, "/", x_customer="acme")
            return _columns(page, "counters", 0, 5)

        _reaches(report, page, "bounded mode offers only a ban", offered, [["acme", "Ban…"]])
        page.close()
