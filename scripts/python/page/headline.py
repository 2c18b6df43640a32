"""Checks that the overview's headline promises only what holds for every limit."""

from typing import Any

from playwright.sync_api import Browser

from conformance.report import Report
from processes import free_address

from .browser import opened
from .cluster import Node, ask, cluster

RULE = {"name": "api", "windows": ["100/10s"]}
TOGETHER = "3 nodes enforce each limit together"
SHARED = "Nodes share their counts, so a client has one limit whichever node it reaches."
SEPARATE = "The cluster can admit such a limit once per node."
# The cluster's mode, its rules, and the two lines of the answer.
CASES: list[tuple[str, list[dict[str, Any]], list[str]]] = [
    ("bounded", [RULE], [TOGETHER, "Nodes divide each limit into allowances and never exceed it."]),
    ("bounded", [RULE, {**RULE, "name": "loose", "mode": "gossip"}], [TOGETHER, SHARED]),
    (
        "gossip",
        [RULE, {**RULE, "name": "own", "mode": "local"}],
        ["Each node enforces 1 of 2 rules on its own", SEPARATE],
    ),
    ("local", [RULE], ["Each node enforces the limits on its own", SEPARATE]),
    ("gossip", [{**RULE, "shadow": True}], ["No rule is enforced", ""]),
]


def check(report: Report, browser: Browser) -> None:
    for mode, rules, expected in CASES:
        with cluster(sections={"rules": rules, "sync": {"mode": mode}}) as nodes:
            report.equal(f"the answer in {mode} mode: {expected[0]}", _answer(browser, nodes[0]), expected)
    service = free_address()
    sections = {"rules": [], "ratelimit": {"listen": "{}:{}".format(*service)}}
    with cluster("--sync-mode", "gossip", sections=sections) as [node]:
        statuses = [ask(service, "/v1/check?name=export&key=ann&limit=1/year") for _ in range(2)]
        found = (statuses, _answer(browser, node)[0])
        report.equal("a limit in the call counts as enforced", found, ([200, 429], "One node enforces the limits"))


def _answer(browser: Browser, node: Node) -> list[str]:
    page = opened(browser, node, [])
    page.locator("#answer:not(.now) #headline", has_text="enforce").wait_for()
    lines = [page.locator(f"#{name}").inner_text() for name in ("headline", "meaning")]
    page.close()
    return lines
