"""Loads the items of all workspace crates, and finds the paths that a stable crate exports."""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any

# The format is unstable: https://docs.rs/rustdoc-types describes each version.
FORMAT_VERSION = 61


class PrivateItemError(Exception):
    """An `impl` mentions an item that no other crate can use."""


@dataclass(frozen=True)
class Item:
    """An item and the crate that defines it."""

    crate: Crate
    id: int

    @property
    def data(self) -> Json:
        return self.crate.index[str(self.id)]

    @property
    def name(self) -> str:
        return str(self.data["name"])

    @property
    def kind(self) -> str:
        return str(next(iter(self.data["inner"])))

    @property
    def inner(self) -> Json:
        return self.data["inner"][self.kind]

    @property
    def is_public(self) -> bool:
        return bool(self.data["visibility"] == "public")

    @property
    def is_hidden(self) -> bool:
        return {"other": "#[doc(hidden)]"} in self.data["attrs"]

    @property
    def is_exhaustive(self) -> bool:
        return "non_exhaustive" not in self.data["attrs"]

    def children(self, ids: list[int]) -> list[Item]:
        return [Item(self.crate, child) for child in ids]


class Crate:
    """The output of rustdoc for one crate."""

    def __init__(self, path: Path, workspace: dict[str, Crate]) -> None:
        document = json.loads(path.read_text())
        if document["format_version"] != FORMAT_VERSION:
            raise SystemExit(
                f"{path}: expected format version {FORMAT_VERSION}; use Rust 1.100, or update this generator"
            )
        self.workspace = workspace
        self.index: Json = document["index"]
        self.paths: Json = document["paths"]
        self.root = Item(self, document["root"])
        own = ((key, entry) for key, entry in self.paths.items() if entry["crate_id"] == 0)
        self.definitions = {(tuple(entry["path"]), entry["kind"]): int(key) for key, entry in own}

    def resolve(self, reference: int) -> Item | None:
        """Returns the definition of an item, or `None` if it is outside the workspace."""
        if str(reference) in self.index and self.index[str(reference)]["crate_id"] == 0:
            return Item(self, reference)
        entry = self.paths.get(str(reference))
        if entry is None:
            raise PrivateItemError(reference)
        crate = self.workspace.get(entry["path"][0])
        return None if crate is None else Item(crate, crate.definitions[tuple(entry["path"]), entry["kind"]])


def load(directory: Path) -> dict[str, Crate]:
    """Loads every crate in `directory`, by name."""
    workspace: dict[str, Crate] = {}
    for path in sorted(directory.glob("weir*.json")):
        workspace[path.stem] = Crate(path, workspace)
    return workspace


def members(module: Item) -> Iterator[tuple[str, Item]]:
    """Yields the public names of `module`, with re-exports resolved."""
    for item in module.children(module.inner["items"]):
        if not item.is_public:
            continue
        if item.kind != "use":
            yield item.name, item
            continue
        target = item.crate.resolve(item.inner["id"])
        if target is None:
            raise SystemExit(f"{item.inner['source']}: re-exports of other projects' items are not supported")
        if item.inner["is_glob"]:
            yield from members(target)
        else:
            yield item.inner["name"], target


def exports(module: Item, path: str) -> Iterator[tuple[str, Item]]:
    """Yields every public path below `module`, except those of modules."""
    for name, item in members(module):
        if item.kind == "module":
            yield from exports(item, f"{path}::{name}")
        else:
            yield f"{path}::{name}", item
