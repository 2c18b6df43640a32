"""Usage: python3 -m released_api RUSTDOC_DIRECTORY REVISION PINS_FILE

Appends the pins of a release to PINS_FILE, except those that it already has.
"""

import re
import sys
from itertools import chain
from pathlib import Path

from released_api.items import Item, PrivateItemError, exports, load
from released_api.pins import pins
from released_api.syntax import Syntax

STABLE_CRATES = ["weir", "weir_embed"]


def pins_by_path(directory: Path) -> dict[str, list[str]]:
    """Returns the pins of every item that programs can use."""
    workspace = load(directory)
    exported = sorted(
        {path: item for name in STABLE_CRATES for path, item in exports(workspace[name].root, name)}.items()
    )
    paths: dict[Item, str] = {}
    for path, item in sorted(exported, key=lambda export: export[0].count("::")):
        paths.setdefault(item, path)
    queue = list(exported)

    def path_of(item: Item) -> str:
        """Programs can use a type that appears in a signature even if they cannot name it, so it is pinned too."""
        if not item.is_public:
            raise PrivateItemError(item.name)
        if item not in paths:
            paths[item] = f"crate::unnamed::{item.crate.root.name.removeprefix('weir_')}::{item.name}"
            queue.append((paths[item], item))
        return paths[item]

    found: dict[str, list[str]] = {}
    for path, item in queue:
        # An `impl` of a private trait can queue a type that no pin mentions.
        if path.startswith("crate::") and not any(re.search(rf"{path}\b", pin) for pin in chain(*found.values())):
            continue
        found[path] = list(pins(Syntax(item.crate, path_of), item, path))
    return found


def additions(known: str, revision: str, release: dict[str, list[str]]) -> str:
    """Returns the text that adds `release` to the file `known`. Each path gets a comment, even without a new pin."""
    text = ""
    for path, candidates in release.items():
        new = [pin for pin in candidates if f"\n{pin}\n" not in known]
        if new or f"\n// {path}\n" not in known:
            text += "\n".join(["", f"// {path}", *new, ""])
    heading = f"\n// Added by commit {revision}"
    if text:
        return f"{heading}.\n{text}"
    return "" if heading in known else f"{heading}: nothing.\n"


def main(directory: str, revision: str, pins_file: str) -> None:
    file = Path(pins_file)
    known = file.read_text()
    file.write_text(known + additions(known, revision, pins_by_path(Path(directory))))


if __name__ == "__main__":
    main(*sys.argv[1:])
