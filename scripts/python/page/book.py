"""The manual as `scripts/book` has built it: its tables fit, and its search knows other proxies' words."""

from playwright.sync_api import Browser

from conformance.report import Report
from processes import root

BOOK = root() / "target/book/html"
ANSWERS = {
    "limit_req": "from-nginx",
    "nodelay": "from-nginx",
    "limit_by": "from-kong",
    "burst": "algorithms",
    "replicas": "kubernetes",
    "incomplete": "usage-reports",
}
WIDE_TABLES = """() => document.fonts.ready.then(() => {
    const edge = document.querySelector("main").getBoundingClientRect().right;
    const tables = [...document.querySelectorAll("main table")];
    return tables.filter((table) => table.getBoundingClientRect().right > edge + 2).length;
})"""


def check(report: Report, browser: Browser) -> None:
    page = browser.new_page(viewport={"width": 1280, "height": 900})
    cut_off = []
    for file in sorted(BOOK.glob("docs/*.html")):
        page.goto(file.as_uri())
        cut_off += [file.stem] * page.evaluate(WIDE_TABLES)
    report.equal("no table of the manual is cut off", cut_off, [])
    for term, answer in ANSWERS.items():
        page.goto(f"{(BOOK / 'index.html').as_uri()}?search={term}")
        links = page.locator("#mdbook-searchresults a")
        links.first.wait_for()
        found = [str(link.get_attribute("href")).partition(".html")[0] for link in links.all()[:3]]
        report.check(f"a search for {term} finds {answer}", f"docs/{answer}" in found, str(found))
    page.close()
