//! Checks that the stable crates export exactly the listed paths.

use std::collections::BTreeSet;

use syn::{Item, UseTree, Visibility};

/// Returns the paths that the crate root `source` exports. Anything that could export further items is returned with a `*`.
fn exports(name: &str, source: &str) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    add_items(
        name,
        &syn::parse_file(source).expect("valid Rust").items,
        &mut paths,
    );
    paths
}

fn add_items(module: &str, items: &[Item], paths: &mut BTreeSet<String>) {
    for item in items {
        match item {
            Item::Use(item) if is_public(&item.vis) => add_use(module, &item.tree, paths),
            Item::Mod(item) if is_public(&item.vis) => {
                let module = format!("{module}::{}", item.ident);
                match &item.content {
                    Some((_, items)) => add_items(&module, items, paths),
                    None => drop(paths.insert(format!("{module}::*"))),
                }
            }
            Item::Use(_) | Item::Mod(_) => {}
            _ => drop(paths.insert(format!("{module}::*"))),
        }
    }
}

fn add_use(module: &str, tree: &UseTree, paths: &mut BTreeSet<String>) {
    let name = match tree {
        UseTree::Path(path) => return add_use(module, &path.tree, paths),
        UseTree::Group(group) => return group.items.iter().for_each(|tree| add_use(module, tree, paths)),
        UseTree::Name(name) => name.ident.to_string(),
        UseTree::Rename(rename) => rename.rename.to_string(),
        UseTree::Glob(_) => "*".to_owned(),
    };
    paths.insert(format!("{module}::{name}"));
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

#[test]
fn the_stable_crates_export_exactly_the_listed_paths() {
    let listed: BTreeSet<_> = crate::EXPORTS
        .iter()
        .flat_map(|list| list.lines())
        .map(String::from)
        .collect();
    let exported = &exports("weir", include_str!("../../src/lib.rs"))
        | &exports("weir_embed", include_str!("../../src/embed/lib.rs"));
    let (unlisted, missing) = (&exported - &listed, &listed - &exported);
    assert!(
        unlisted.is_empty(),
        "export items by name with `pub use`, and list new ones in tests/released/unreleased.txt: {unlisted:?}"
    );
    assert!(missing.is_empty(), "listed but not exported: {missing:?}");
}

#[test]
fn every_way_to_export_an_item_is_detected() {
    let source = "use a::Private; mod private; pub(crate) use a::Internal;
        pub use a::{One, b::Two as Three, module}; pub mod file;
        pub mod glob { pub use a::*; } pub mod defined { pub struct Four; }";
    let expected = ["One", "Three", "module", "file::*", "glob::*", "defined::*"];
    assert_eq!(
        exports("c", source),
        expected.map(|path| format!("c::{path}")).into()
    );
}
