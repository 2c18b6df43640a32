"""Builds the documentation with mdBook, and checks the links of the result.

The pages are written for the repository. The book gets copies, in which links to other files lead to the repository.
"""

import os
import re
import shutil
import subprocess
import sys
import tomllib
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

from links import LINK
from processes import root

DOCS = root() / "docs"
BOOK = root() / "target/book"
REPOSITORY = tomllib.loads((DOCS / "book/book.toml").read_text())["output"]["html"]["git-repository-url"]
# The sidebar replaces the index. The other page only forwards a link that released binaries print.
UNLISTED = {DOCS / "README.md", DOCS / "access-log.md"}
ENTRY = re.compile(r"\[([^\]]+)\]\(([^)#]+\.md)\)")
CODE_OR_LINK = re.compile(rf"(?ms)^ *```.*?^ *```|`[^`\n]*`|{LINK.pattern}")


def name_in_book(file: Path) -> Path:
    """mdBook renders README.md as index.html, but does not adapt the links to it."""
    return (file.with_name("index.md") if file.name == "README.md" else file).relative_to(root())


def table_of_contents() -> tuple[str, set[Path]]:
    """Converts the two indexes to mdBook's SUMMARY.md. Also returns the pages that they list."""
    lines, pages = ["# Summary", "[Introduction](index.md)"], {root() / "README.md"}

    def add_entries(text: str, folder: Path, indent: str = "") -> None:
        for title, link in ENTRY.findall(text):
            if (page := (folder / link).resolve()) not in UNLISTED:
                pages.add(page)
                lines.append(f"{indent}- [{title}]({name_in_book(page)})")

    for part in (DOCS / "README.md").read_text().split("\n## ")[1:]:
        lines.append(f"\n# {part.splitlines()[0]}")
        add_entries(part, DOCS)
    # The index ends with the internals, so their pages nest below that entry.
    subjects, decisions = (DOCS / "internals/README.md").read_text().split("\n## Design decisions\n")
    add_entries(subjects, DOCS / "internals", "  ")
    lines.append("  - [Design decisions]()")
    add_entries(decisions, DOCS / "internals", "    ")
    return "\n".join(lines), pages


def with_book_links(page: Path, files: set[Path]) -> str:
    def replace(found: re.Match[str]) -> str:
        if not found[1] or re.match(r"#|[a-z]+:", found[1]):
            return found[0]
        path, separator, anchor = found[1].partition("#")
        target = (page.parent / path).resolve()
        if target == DOCS / "README.md":
            target = root() / "README.md"
        if target in files:
            path = os.path.relpath(root() / name_in_book(target), page.parent)
        elif target.exists():
            path = f"{REPOSITORY}/{'tree' if target.is_dir() else 'blob'}/main/{target.relative_to(root())}"
        return f"{found[0].removesuffix(found[1] + ')')}{path}{separator}{anchor})"

    return CODE_OR_LINK.sub(replace, page.read_text())


def with_search_terms(text: str) -> str:
    """The search matches only the start of a word, so `max_keys` would not find the row of `limits.max_keys`."""
    return re.sub(r"(?m)^\| `[\w.\[\]]+\.(\w+)`", r"\g<0><span hidden> \1 </span>", text)


def with_breakable_code(html: str) -> str:
    """Lets long keys and URLs in tables wrap after a dot or a slash. The search index is not affected."""

    def in_code(code: re.Match[str]) -> str:
        return re.sub(r"\S{20,}", lambda word: re.sub(r"[./](?=\w)", r"\g<0><wbr>", word[0]), code[0])

    return re.sub(r"(?s)<table>.*?</table>", lambda table: re.sub(r"(?<=<code>)[^<]+", in_code, table[0]), html)


def write_sources(summary: str, pages: set[Path]) -> None:
    shutil.rmtree(BOOK, ignore_errors=True)
    shutil.copytree(DOCS / "book", BOOK)
    shutil.copytree(DOCS / "figures", BOOK / "src/docs/figures")
    (BOOK / "src/SUMMARY.md").write_text(summary)
    files = pages | set(DOCS.glob("figures/*"))
    for page in pages:
        copy = BOOK / "src" / name_in_book(page)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(with_search_terms(with_book_links(page, files)))


@cache
def element_ids(page: Path) -> set[str]:
    return set(re.findall(r'<[^<>]* id="([^"]+)"', page.read_text()))


def broken_links(page: Path) -> list[str]:
    broken = []
    for link in re.findall(r'<(?:a|img|link|script)\b[^<>]* (?:href|src)="([^"]+)"', page.read_text()):
        url = urlsplit(unquote(link))
        target = (page.parent / url.path).resolve() if url.path else page
        if not url.scheme and (not target.is_file() or (url.fragment and url.fragment not in element_ids(target))):
            broken.append(f"{page.relative_to(root())}: broken link {link}")
    return broken


def main() -> None:
    summary, pages = table_of_contents()
    unlisted = sorted(set(DOCS.rglob("*.md")) - pages - UNLISTED)
    failures = [f"{page.relative_to(root())}: not in docs/README.md or docs/internals/README.md" for page in unlisted]
    write_sources(summary, pages)
    environment = os.environ | {"MDBOOK_LOG": "warn"}
    built = subprocess.run(["mdbook", "build", BOOK], env=environment, stderr=subprocess.PIPE, text=True, check=False)
    # A warning can mean lost text, such as a placeholder that was read as an HTML tag.
    if built.returncode or built.stderr:
        failures.append(f"mdbook: {built.stderr}")
    for page in BOOK.glob("html/**/*.html"):
        page.write_text(with_breakable_code(page.read_text()))
    failures += [link for page in sorted(BOOK.glob("html/**/*.html")) for link in broken_links(page)]
    print(*failures, f"book: {len(pages)} pages in {BOOK / 'html'}, {len(failures)} failures", sep="\n")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
