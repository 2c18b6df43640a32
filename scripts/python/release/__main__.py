"""Lists the crates that are in the binary, and their licences: `python -m release TARGET INVENTORY LICENCES`."""

import json
import os
import subprocess
import sys
from collections import defaultdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import NAMESPACE_URL, uuid5

from cyclonedx.contrib.license.factories import LicenseFactory
from cyclonedx.model.bom import Bom, BomMetaData
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.output import make_outputter
from cyclonedx.schema import OutputFormat, SchemaVersion
from packageurl import PackageURL

from processes import root

BINARY = "weir-gateway"
LEGAL = ("license", "licence", "copying", "notice", "unlicense")
# What the compiler adds; their texts are those of every Rust program.
OF_COMPILER = "Also included: Rust's standard library (MIT or Apache-2.0) and, in the static binary, musl (MIT).\n"


def parts(target: str) -> list[dict[str, Any]]:
    """The packages that are compiled into the binary, those of this repository aside."""
    argv = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target]
    metadata = json.loads(subprocess.run(argv, stdout=subprocess.PIPE, check=True, cwd=root()).stdout)
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    waiting = [key for key, package in packages.items() if package["name"] == BINARY]
    reached: set[str] = set()
    while waiting:
        key = waiting.pop()
        if key in reached:
            continue
        reached.add(key)
        for needed in nodes[key]["deps"]:
            # Not what only tests or the build need.
            if any(kind["kind"] is None for kind in needed["dep_kinds"]):
                waiting.append(needed["pkg"])
    found = [packages[key] for key in reached if packages[key]["source"]]
    return sorted(found, key=lambda package: (package["name"], package["version"]))


def inventory(packages: list[dict[str, Any]], version: str) -> str:
    licences = LicenseFactory()
    names = " ".join(f"{package['name']}@{package['version']}" for package in packages)
    # The same each time.
    made = datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]), UTC)
    bom = Bom(serial_number=uuid5(NAMESPACE_URL, names), metadata=BomMetaData(timestamp=made))
    application = Component(bom_ref="weir", name="weir", version=version, type=ComponentType.APPLICATION)
    bom.metadata.component = application
    components = []
    for package in packages:
        name, number, licence = package["name"], package["version"], package["license"]
        purl = PackageURL("cargo", None, name, number)
        components.append(
            Component(
                bom_ref=str(purl),
                name=name,
                version=number,
                type=ComponentType.LIBRARY,
                purl=purl,
                licenses=[licences.make_from_string(licence.replace("/", " OR "))] if licence else [],
            )
        )
    bom.components.update(components)
    bom.register_dependency(application, components)
    text: str = make_outputter(bom, OutputFormat.JSON, SchemaVersion.V1_6).output_as_string(indent=1)
    return text


def licences(packages: list[dict[str, Any]]) -> str:
    """Each text once, below the names of those who have it."""
    by_text: dict[str, list[str]] = defaultdict(list)
    for package in packages:
        folder = Path(package["manifest_path"]).parent
        files = [file for file in sorted(folder.iterdir()) if file.is_file() and file.name.lower().startswith(LEGAL)]
        texts = [file.read_text(errors="replace").strip() for file in files]
        for text in texts or [f"{package['license']} (no text comes with it)"]:
            by_text[text].append(f"{package['name']} {package['version']}")
    sections = sorted(by_text.items(), key=lambda section: section[1])
    line = "-" * 80
    return OF_COMPILER + "".join(f"\n{line}\n{', '.join(names)}\n{line}\n{text}\n" for text, names in sections)


def main() -> None:
    target, inventory_file, licences_file = sys.argv[1:]
    packages = parts(target)
    version = next(line for line in (root() / "Cargo.toml").read_text().splitlines() if line.startswith("version = "))
    Path(inventory_file).write_text(inventory(packages, version.split('"')[1]) + "\n")
    Path(licences_file).write_text(licences(packages))
    print(f"{len(packages)} parts", file=sys.stderr)


if __name__ == "__main__":
    main()
