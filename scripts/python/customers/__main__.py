"""Runs the parts that the arguments name, or all."""

import sys

from . import credentials, keys, many_keys, outages, policies, recipes, scale

PARTS = {
    "recipes": recipes.run,
    "policies": policies.run,
    "keys": keys.run,
    "credentials": credentials.run,
    "outages": outages.run,
    "many-keys": many_keys.run,
    "usage": scale.usage,
    "changes": scale.changes,
}


def main() -> None:
    if unknown := set(sys.argv[1:]) - set(PARTS):
        sys.exit(f"unknown part {unknown.pop()!r}: expected {', '.join(PARTS)}")
    failed = [name for name in sys.argv[1:] or PARTS if not PARTS[name]()]
    print(f"customers: {'FAILED: ' + ', '.join(failed) if failed else 'passed'}")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
