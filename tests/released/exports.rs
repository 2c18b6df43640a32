//! Checks that the stable crates export exactly the listed paths.

use std::collections::BTreeSet;

use syn::{Item, UseTree, Visibility};

/// Collects the paths that a crate exports. Anything that could export further items is recorded with a `*`.
struct Exports {
    /// The items of `src/compat/exports.rs`, the only module whose glob imports are followed.
    compat: Vec<Item>,
}

impl Exports {
    fn new(compat_source: &str) -> Self {
        Self {
            compat: parse(compat_source),
        }
    }

    /// Returns the paths that the crate root `source` exports.
    fn of_crate(&self, name: &str, source: &str) -> BTreeSet<String> {
        self.of_items(name, &parse(source))
    }

    fn of_items(&self, module: &str, items: &[Item]) -> BTreeSet<String> {
        items.iter().flat_map(|item| self.of_item(module, item)).collect()
    }

    fn of_item(&self, module: &str, item: &Item) -> BTreeSet<String> {
        match item {
            Item::Use(item) if is_public(&item.vis) => self.of_use(module, "", &item.tree),
            Item::Mod(item) if is_public(&item.vis) => {
                let module = format!("{module}::{}", item.ident);
                match &item.content {
                    Some((_, items)) => self.of_items(&module, items),
                    None => [format!("{module}::*")].into(),
                }
            }
            Item::Use(_) | Item::Mod(_) => BTreeSet::new(),
            _ => [format!("{module}::*")].into(),
        }
    }

    /// `prefix` is the part of the imported path before `tree`.
    fn of_use(&self, module: &str, prefix: &str, tree: &UseTree) -> BTreeSet<String> {
        match tree {
            UseTree::Path(path) => self.of_use(module, &format!("{prefix}::{}", path.ident), &path.tree),
            UseTree::Group(group) => {
                let trees = group.items.iter();
                trees.flat_map(|tree| self.of_use(module, prefix, tree)).collect()
            }
            UseTree::Name(name) => [format!("{module}::{}", name.ident)].into(),
            UseTree::Rename(rename) => [format!("{module}::{}", rename.rename)].into(),
            UseTree::Glob(_) => match self.compat_module(prefix) {
                Some(items) => self.of_items(module, items),
                None => [format!("{module}::*")].into(),
            },
        }
    }

    /// Returns the items of the module at `path`, if it is `compat::exports` or one of its children.
    fn compat_module(&self, path: &str) -> Option<&[Item]> {
        let rest = path.strip_prefix("::crate::compat::exports")?;
        if rest.is_empty() {
            return Some(&self.compat);
        }
        self.compat.iter().find_map(|item| match item {
            Item::Mod(child) if rest == format!("::{}", child.ident) => Some(&*child.content.as_ref()?.1),
            _ => None,
        })
    }
}

fn parse(source: &str) -> Vec<Item> {
    syn::parse_file(source).expect("valid Rust").items
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

#[test]
fn the_stable_crates_export_exactly_the_listed_paths() {
    // A comment above each group of pins has its path.
    let comments = include_str!("pins.rs")
        .lines()
        .filter_map(|line| line.strip_prefix("// "));
    let released = comments.filter(|comment| comment.starts_with("weir"));
    let unreleased = include_str!("unreleased.txt").lines();
    let listed: BTreeSet<_> = released.chain(unreleased).map(String::from).collect();
    let exports = Exports::new(include_str!("../../src/compat/exports.rs"));
    let exported = &exports.of_crate("weir", include_str!("../../src/lib.rs"))
        | &exports.of_crate("weir_embed", include_str!("../../src/embed/lib.rs"));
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
        Exports::new("").of_crate("c", source),
        expected.map(|path| format!("c::{path}")).into()
    );
}

#[test]
fn glob_imports_are_followed_only_into_the_old_exports() {
    let compat = "pub mod old { pub use a::One; } pub(crate) mod rest { pub use a::{Two, b::*}; }";
    let source = "pub use crate::compat::exports::*; pub mod new { pub use crate::compat::exports::rest::*; }
        pub mod other { pub use crate::compat::config::*; }";
    let expected = ["old::One", "new::Two", "new::*", "other::*"];
    assert_eq!(
        Exports::new(compat).of_crate("c", source),
        expected.map(|path| format!("c::{path}")).into()
    );
}
