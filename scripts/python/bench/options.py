"""Command line options and process settings that the benchmarks share."""

import argparse
import resource
from collections.abc import Callable

CONTESTANTS = ["weir", "nginx", "haproxy"]


def names(known: list[str]) -> Callable[[str], list[str]]:
    """Returns a parser for a comma-separated selection of `known`."""

    def parse(text: str) -> list[str]:
        chosen = text.split(",")
        for name in chosen:
            if name not in known:
                raise argparse.ArgumentTypeError(f"`{name}` is none of {', '.join(known)}")
        return chosen

    return parse


def raise_file_limit() -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
