"""Writes the types, bounds and signatures of rustdoc as Rust source."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from released_api.items import Crate, Item, Json

# rustdoc has the path of a definition, which often passes through private modules. These are the public modules
# that the default in `external_path` does not find.
PUBLIC_MODULES = {
    "bincode::error": "bincode::error",
    "http_body": "hyper::body",
    "prometheus_client::collector": "prometheus_client::collector",
    "rand::rngs": "rand::rngs",
    "rustls_pki_types::pem": "rustls::pki_types::pem",
    "http::header": "http::header",
    "http::uri": "http::uri",
    "http::request": "http::request",
    "http::response": "http::response",
    "serde_core::de": "serde::de",
    "serde_core::ser": "serde::ser",
    "tokio::sync::watch": "tokio::sync::watch",
    "tokio::sync::mpsc": "tokio::sync::mpsc",
}
PUBLIC_CRATES = {"alloc": "std", "clap_builder": "clap", "core": "std", "rand_core": "rand", "serde_core": "serde"}


def external_path(segments: list[str]) -> str:
    """Returns the public path of an item that is defined outside the workspace."""
    for module, public in PUBLIC_MODULES.items():
        if "::".join(segments).startswith(f"{module}::"):
            return f"{public}::{segments[-1]}"
    crate = PUBLIC_CRATES.get(segments[0], segments[0])
    return "::".join([crate, *segments[1:-1][: crate in ("std", "tokio")], segments[-1]])


def angled(parts: Iterable[str]) -> str:
    joined = ", ".join(parts)
    return f"<{joined}>" if joined else ""


def tupled(parts: Iterable[str]) -> str:
    listed = list(parts)
    return f"({listed[0]},)" if len(listed) == 1 else f"({', '.join(listed)})"


def where(predicates: list[str]) -> str:
    return f" where {', '.join(predicates)}" if predicates else ""


@dataclass(frozen=True)
class Syntax:
    """Writes source for the items of one crate."""

    crate: Crate
    path_of: Callable[[Item], str]
    self_type: str = "Self"
    # The name of elided lifetimes.
    elided: str | None = None

    def lifetime(self, name: str | None) -> str | None:
        return (self.elided or name) if name in (None, "'_") else name

    def path(self, path: Json, constraints: Iterable[str] = ()) -> str:
        item = self.crate.resolve(path["id"])
        name = self.path_of(item) if item else external_path(self.crate.paths[str(path["id"])]["path"])
        match path["args"]:
            case {"parenthesized": signature}:
                inner = replace(self, elided=None)
                return f"{name}({', '.join(map(inner.type, signature['inputs']))}){inner.returns(signature['output'])}"
            case {"angle_bracketed": given}:
                return name + angled(
                    [*map(self.argument, given["args"]), *map(self.constraint, given["constraints"]), *constraints]
                )
        return name + angled(constraints)

    def argument(self, argument: Json) -> str:
        match argument:
            case {"lifetime": name}:
                return self.lifetime(name) or "'_"
            case {"const": constant}:
                return str(constant["expr"])
        return self.type(argument["type"])

    def constraint(self, constraint: Json) -> str:
        if "equality" in constraint["binding"]:
            return f"{constraint['name']} = {self.type(constraint['binding']['equality']['type'])}"
        return f"{constraint['name']}: {self.bounds(constraint['binding']['constraint'])}"

    def returns(self, output: Json) -> str:
        return "" if output is None else f" -> {self.type(output)}"

    def type(self, written: Json) -> str:
        match written:
            case {"resolved_path": path}:
                return self.path(path)
            case {"generic": name}:
                return self.self_type if name == "Self" else str(name)
            case {"primitive": name}:
                return "!" if name == "never" else str(name)
            case {"tuple": parts}:
                return tupled(map(self.type, parts))
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": array}:
                return f"[{self.type(array['type'])}; {array['len']}]"
            case {"impl_trait": bounds}:
                return f"impl {self.bounds(bounds)}"
            case {"dyn_trait": traits}:
                paths = [self.binder(one["generic_params"]) + self.path(one["trait"]) for one in traits["traits"]]
                return "dyn " + " + ".join(filter(None, [*paths, traits["lifetime"]]))
            case {"borrowed_ref": reference}:
                target = self.type(reference["type"])
                if target.startswith(("dyn ", "impl ")) and " + " in target:
                    target = f"({target})"
                return "&" + " ".join(
                    filter(None, [self.lifetime(reference["lifetime"]), reference["is_mutable"] and "mut", target])
                )
            case {"function_pointer": {"sig": signature}}:
                inner = replace(self, elided=None)
                inputs = ", ".join(inner.type(one) for _, one in signature["inputs"])
                return f"fn({inputs}){inner.returns(signature['output'])}"
            case {"qualified_path": path}:
                if not path["trait"] or not path["trait"]["path"]:
                    return f"{self.type(path['self_type'])}::{path['name']}"
                return f"<{self.type(path['self_type'])} as {self.path(path['trait'])}>::{path['name']}"
        raise SystemExit(f"unsupported type: {written}")

    def binder(self, parameters: Json) -> str:
        return f"for{angled(parameter['name'] for parameter in parameters)} " if parameters else ""

    def bound(self, bound: Json) -> str:
        match bound:
            case {"outlives": name}:
                return self.lifetime(name) or "'_"
            case {"use": captured}:
                return f"use<{', '.join(next(iter(one.values())) for one in captured)}>"
        trait = bound["trait_bound"]
        modifier = "?" if trait["modifier"] == "maybe" else ""
        return self.binder(trait["generic_params"]) + modifier + self.path(trait["trait"])

    def bounds(self, bounds: Json) -> str:
        return " + ".join(map(self.bound, bounds))

    def parameters(self, generics: Json) -> list[str]:
        """Returns the declarations of generic parameters, except those for `impl Trait` arguments."""
        declared = []
        for parameter in generics["params"]:
            match parameter["kind"]:
                case {"type": {"is_synthetic": True}}:
                    continue
                case {"const": constant}:
                    declared.append(f"const {parameter['name']}: {self.type(constant['type'])}")
                    continue
                case {"lifetime": lifetime}:
                    bounds = " + ".join(lifetime["outlives"])
                case _:
                    bounds = self.bounds(parameter["kind"]["type"]["bounds"])
            declared.append(parameter["name"] + (f": {bounds}" if bounds else ""))
        return declared

    def predicates(self, generics: Json) -> list[str]:
        written = []
        for predicate in generics["where_predicates"]:
            if lifetime := predicate.get("lifetime_predicate"):
                written.append(f"{lifetime['lifetime']}: {' + '.join(lifetime['outlives'])}")
            else:
                bound = predicate["bound_predicate"]
                written.append(
                    f"{self.binder(bound['generic_params'])}{self.type(bound['type'])}: {self.bounds(bound['bounds'])}"
                )
        return written
