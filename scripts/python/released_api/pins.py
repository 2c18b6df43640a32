"""Writes, for each released item, code that compiles only while the item keeps its form."""

from collections.abc import Iterator
from dataclasses import replace

from released_api.items import Item, Json, PrivateItemError
from released_api.syntax import Syntax, angled, tupled, where

NO_GENERICS: Json = {"params": [], "where_predicates": []}

# Programs cannot depend on these: `Drop` is useless as a bound, and the others are unstable.
IGNORED_TRAITS = {"Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}

# Async functions whose futures are not `Send`, which rustdoc does not record.
LOCAL_FUTURES = {f"weir::cli::{command}::run" for command in ("compare", "demo", "limits", "status")}


def names(generics: Json) -> list[str]:
    return [parameter["name"] for parameter in generics["params"]]


def pin(signature: str, body: str = "") -> str:
    return f"const _: () = {{ {signature} {{ {body} }} }};" if body else f"const _: () = {{ {signature} {{}} }};"


def declaration(syntax: Syntax, generics: Json, arguments: str, returned: str = "") -> str:
    return f"fn pin{angled(syntax.parameters(generics))}({arguments}){returned}{where(syntax.predicates(generics))}"


def function(syntax: Syntax, item: Item, path: str, outer: Json = NO_GENERICS) -> str:
    """Calls a function from one with the released signature."""
    generics, signature, header = item.inner["generics"], item.inner["sig"], item.inner["header"]
    parameters = syntax.parameters(outer) + syntax.parameters(generics)
    inputs = [syntax.type(written) for _, written in signature["inputs"]]
    returned = syntax.returns(signature["output"])
    # The result of a method borrows from `self`, but the pin is a free function.
    if inputs and signature["inputs"][0][0] == "self" and inputs[0].startswith("&") and not inputs[0].startswith("&'"):
        inputs[0] = f"&'this {inputs[0][1:]}"
        parameters.append("'this")
        returned = replace(syntax, elided="'this").returns(signature["output"])
    parameters.sort(key=lambda parameter: not parameter.startswith("'"))
    call = f"{path}({', '.join(f'a{index}' for index in range(len(inputs)))})"
    if header["is_async"]:
        is_generic = any(not name.startswith("'") for name in names(generics) + names(outer))
        call = f"{call}.await" if is_generic or path in LOCAL_FUTURES else f"crate::send({call}).await"
    qualifiers = "const " * header["is_const"] + "async " * header["is_async"]
    arguments = ", ".join(f"a{index}: {written}" for index, written in enumerate(inputs))
    predicates = where(syntax.predicates(outer) + syntax.predicates(generics))
    return pin(f"{qualifiers}fn pin{angled(parameters)}({arguments}){returned}{predicates}", call)


def destructure(syntax: Syntax, item: Item, path: str) -> tuple[str, str]:
    """Returns a pattern for a struct or variant, and a statement that checks the types of its fields."""
    match item.inner["kind"]:
        case {"plain": {"fields": ids}} | {"struct": {"fields": ids}} | {"tuple": ids}:
            fields = item.children(ids)
        case _:
            return (path if item.is_exhaustive else f"{path} {{ .. }}"), ""
    public = [field for field in fields if field.is_public or item.kind == "variant"]
    bindings = [f"f{field.name}" if field.name.isdigit() else field.name for field in public]
    parts = [
        f"{field.name}: {binding}" if field.name.isdigit() else binding
        for field, binding in zip(public, bindings, strict=True)
    ]
    if len(public) < len(fields) or not item.is_exhaustive:
        parts.append("..")
    check = f"let _: {tupled(syntax.type(field.inner) for field in public)} = {tupled(bindings)};" if public else ""
    return f"{path} {{ {', '.join(parts)} }}", check


def shape(syntax: Syntax, item: Item, path: str) -> Iterator[str]:
    """Destructures a struct without `..`, or matches an enum without `_`, where programs can."""
    generics = item.inner["generics"]
    signature = declaration(syntax, generics, f"value: {syntax.self_type}")
    if item.kind == "struct":
        pattern, check = destructure(syntax, item, path)
        yield pin(signature, "" if pattern.endswith("{ .. }") else f"let {pattern} = value; {check}".strip())
        return
    variants = item.children(item.inner["variants"])
    arms = ["{} => {{ {} }}".format(*destructure(syntax, variant, f"{path}::{variant.name}")) for variant in variants]
    yield pin(
        signature, f"match value {{ {' '.join(arms + ['_ => {}'] * (not item.is_exhaustive))} }}".replace("{  }", "{}")
    )
    if item.is_exhaustive and all(variant.inner["kind"] == "plain" for variant in variants):
        value, casts = -1, []
        for variant in variants:
            value = int(variant.inner["discriminant"]["value"]) if variant.inner["discriminant"] else value + 1
            casts.append(f"{path}::{variant.name} as i128 == {value}")
        yield f"const _: () = assert!({' && '.join(casts)});"


def inherent(syntax: Syntax, block: Item) -> Iterator[str]:
    """Uses the public methods and constants of an `impl` block. Hidden ones are for the workspace only (ADR 44)."""
    syntax = replace(syntax, self_type=syntax.type(block.inner["for"]))
    for member in block.children(block.inner["items"]):
        path = f"<{syntax.self_type}>::{member.name}"
        if not member.is_public or member.is_hidden or block.is_hidden:
            continue
        if member.kind == "function":
            yield function(syntax, member, path, block.inner["generics"])
        else:
            yield pin(
                declaration(syntax, block.inner["generics"], ""),
                f"let _: {syntax.type(member.inner['type'])} = {path};",
            )


def implementations(syntax: Syntax, blocks: list[Item], declared: Json = NO_GENERICS) -> Iterator[str]:
    """Requires the trait implementations in `blocks`, with their associated types."""
    concrete: dict[str, list[str]] = {}
    for block in blocks:
        impl = block.inner
        if impl["is_negative"] or impl["blanket_impl"] or impl["trait"]["path"].split("::")[-1] in IGNORED_TRAITS:
            continue
        try:
            named = replace(syntax, elided="'static")
            target = named.type(impl["for"])
            named = replace(named, self_type=target)
            associated = [member for member in block.children(impl["items"]) if member.kind == "assoc_type"]
            trait = named.path(
                impl["trait"], [f"{member.name} = {named.type(member.inner['type'])}" for member in associated]
            )
            # For auto traits, rustdoc omits the bounds that the type itself declares.
            parameters = named.parameters(declared if impl["is_synthetic"] else impl["generics"])
            predicates = named.predicates(impl["generics"]) + named.predicates(declared) * impl["is_synthetic"]
        except PrivateItemError:
            continue
        if not parameters:
            concrete.setdefault(target, []).append(trait)
            continue
        # The compiler assumes a bound on generic parameters, so another function has to prove it.
        required = f"fn required{angled(parameters)}(){where([*predicates, f'{target}: {trait}'])} {{}}"
        types = angled(name for name in names(impl["generics"]) if not name.startswith("'"))
        yield pin(f"fn pin{angled(parameters)}(){where(predicates)}", f"{required} required{types and '::'}{types}();")
    for target, traits in concrete.items():
        yield pin(f"fn pin() where {target}: {' + '.join(sorted(traits))}")


def trait(syntax: Syntax, item: Item, path: str) -> Iterator[str]:
    """Implements a trait twice: with only its required methods, and with all of them."""
    syntax = replace(syntax, self_type="Self")
    required: list[str] = []
    provided: list[str] = []
    for method in item.children(item.inner["items"]):
        if method.is_hidden and method.inner["has_body"]:
            continue
        generics, signature = method.inner["generics"], method.inner["sig"]
        arguments = ", ".join(
            f"{'self' if name == 'self' else '_'}: {syntax.type(written)}" for name, written in signature["inputs"]
        )
        head = (
            f"fn {method.name}{angled(syntax.parameters(generics))}({arguments}){syntax.returns(signature['output'])}"
        )
        qualifier = "async " if method.inner["header"]["is_async"] else ""
        written = f"    {qualifier}{head}{where(syntax.predicates(generics))} {{ unreachable!() }}\n"
        (provided if method.inner["has_body"] else required).append(written)
    for methods in [required, required + provided][: 1 + bool(provided)]:
        yield f"const _: () = {{ #[derive(Debug)] struct Program; impl {path} for Program {{\n{''.join(methods)}}} }};"
    if item.inner["is_dyn_compatible"]:
        yield pin(f"fn pin(_: &dyn {path})")
    yield from implementations(syntax, item.children(item.inner["implementations"]))


def pins(syntax: Syntax, item: Item, path: str) -> Iterator[str]:
    """Yields the pins of the item at `path`."""
    if item.kind == "function":
        yield function(syntax, item, path)
        return
    if item.kind in ("constant", "static"):
        yield pin("fn pin()", f"let _: {syntax.type(item.inner['type'])} = {path};")
        return
    generics, canonical = item.inner["generics"], syntax.path_of(item)
    applied = angled(names(generics))
    syntax = replace(syntax, self_type=path + applied)
    if item.kind == "trait":
        # Programs cannot implement a trait that they cannot name.
        if not path.startswith("crate::unnamed::"):
            yield from trait(syntax, item, path)
    elif item.kind == "type_alias":
        yield pin(declaration(syntax, generics, f"value: {path}{applied}", syntax.returns(item.inner["type"])), "value")
    elif path != canonical:
        yield pin(declaration(syntax, generics, f"value: {path}{applied}", f" -> {canonical}{applied}"), "value")
    else:
        yield from shape(syntax, item, path)
        blocks = item.children(item.inner["impls"])
        for block in blocks:
            if block.inner["trait"] is None:
                yield from inherent(syntax, block)
        yield from implementations(syntax, [block for block in blocks if block.inner["trait"] is not None], generics)
