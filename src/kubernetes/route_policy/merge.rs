//! Combines a setting with the one that a route inherits. The result never admits a request that the inherited setting rejects.

use std::collections::BTreeSet;

use weir_config::document::Item;

/// The keys of `auth` that admit requests without credentials. They apply only if both policies have them.
const EXEMPTION_KEYS: [&str; 2] = ["anonymous", "options_pass"];

/// The credential locations of an `auth` without `from`.
const DEFAULT_LOCATIONS: [&str; 3] = ["basic", "bearer", "header:x-api-key"];

/// The reason why a setting cannot apply as written.
#[derive(Debug)]
pub(super) enum MergeError {
    /// The inherited setting applies instead, and admits no client that this one rejects.
    Overridden,
    /// The key at this path differs, and a route cannot enforce both values.
    Conflict { path: String, remedy: String },
}

/// YAML 1.1, which kubectl uses, reads `off` as `false`.
pub(super) fn is_off(setting: &Item) -> bool {
    setting
        .as_text()
        .is_some_and(|text| text == "off" || text.eq_ignore_ascii_case("false"))
}

/// Adds the restrictions of `own` to `inherited`. Both are valid values of the setting `key`.
pub(super) fn merge(key: &str, inherited: &Item, own: &Item) -> Result<Item, MergeError> {
    if is_off(inherited) {
        return Ok(own.clone());
    }
    if is_equal(inherited, own) {
        return Ok(inherited.clone());
    }
    if is_off(own) || key == "read_body" {
        return Err(MergeError::Overridden);
    }
    if key == "external_auth" {
        return Err(conflict(key.to_owned(), Some(inherited)));
    }
    let mut merged = merge_sections(key, Some(inherited), own)?;
    for key in EXEMPTION_KEYS.iter().filter(|key| own.get(key).is_none()) {
        merged.take(key);
    }
    Ok(if merged.is_empty() {
        Item::text(own.origin(), "on")
    } else {
        merged
    })
}

/// Merges two sections. `on` counts as an empty section.
fn merge_sections(path: &str, inherited: Option<&Item>, own: &Item) -> Result<Item, MergeError> {
    let section = inherited.filter(|item| item.as_text().is_none());
    let mut merged = section.cloned().unwrap_or_else(|| Item::section(own.origin()));
    for (key, value) in own.entries() {
        let key_path = format!("{path}.{key}");
        let combined = match (key_path.as_str(), merged.get(key)) {
            (_, Some(old)) if is_equal(old, value) => continue,
            ("auth.tokens" | "auth.tokens.claims", old) => merge_sections(&key_path, old, value)?,
            ("auth.deny", Some(old)) => Item::texts(value.origin(), texts(old).union(&texts(value))),
            ("auth.from", old) => narrow_locations(old, value, needs_all_locations(&merged, own))?,
            (_, old) if only_restricts(&key_path, old, value) => value.clone(),
            (_, old) => return Err(conflict(key_path, old)),
        };
        merged.put(key, combined);
    }
    Ok(merged)
}

/// Whether the `auth` section `own` would weaken `inherited` by omitting a credential location. It would require fewer kinds of
/// credentials, or forward hidden ones as anonymous requests.
fn needs_all_locations(inherited: &Item, own: &Item) -> bool {
    let is_on = |key| inherited.get(key).is_some_and(|value| !is_off(value));
    is_on("each_kind") || (is_on("hide_credentials") && own.get("anonymous").is_some())
}

/// Returns `new`, if it has only credential locations that `old` has too.
fn narrow_locations(old: Option<&Item>, new: &Item, needs_all: bool) -> Result<Item, MergeError> {
    let normalize = |text: &str| match text.contains("header:") {
        true => text.to_ascii_lowercase(),
        false => text.to_owned(),
    };
    let inherited = old.map_or(DEFAULT_LOCATIONS.into(), texts);
    let [inherited, own]: [BTreeSet<_>; 2] =
        [inherited, texts(new)].map(|list| list.into_iter().map(normalize).collect());
    if own == inherited || (!needs_all && own.is_subset(&inherited)) {
        return Ok(new.clone());
    }
    let (amount, list) = (
        if needs_all { "all" } else { "some" },
        Vec::from_iter(inherited).join("`, `"),
    );
    Err(MergeError::Conflict {
        path: "auth.from".to_owned(),
        remedy: format!("remove it, or use {amount} of `{list}` and no others"),
    })
}

/// Returns the conflict with the inherited value `old`, with the remedies that work for the key at `path`.
fn conflict(path: String, old: Option<&Item>) -> MergeError {
    let remedy = match old {
        None => "remove it",
        Some(_) if is_allowlist(&path) || path == "llm.models" => {
            "remove it, or use only entries that the other policy has"
        }
        Some(_) => "remove it, or use the same value",
    };
    MergeError::Conflict {
        path,
        remedy: remedy.to_owned(),
    }
}

fn is_allowlist(path: &str) -> bool {
    path == "auth.allow" || path.starts_with("auth.tokens.claims.")
}

/// Whether replacing `old` with `new` admits no more requests. A key that is not listed here cannot be changed.
fn only_restricts(path: &str, old: Option<&Item>, new: &Item) -> bool {
    match path {
        "auth.deny" | "auth.tokens.lifetime_max" => old.is_none(),
        "auth.hide_credentials" | "llm.include_usage" => !is_off(new),
        "auth.options_pass" => is_off(new),
        "llm.models" => old.is_none_or(|old| includes(old, new)),
        _ => is_allowlist(path) && old.is_none_or(|old| texts(new).is_subset(&texts(old))),
    }
}

fn texts(list: &Item) -> BTreeSet<&str> {
    list.elements().iter().filter_map(Item::as_text).collect()
}

/// Compares values regardless of their order.
fn is_equal(one: &Item, other: &Item) -> bool {
    texts(one) == texts(other) && one.keys().count() == other.keys().count() && includes(one, other)
}

/// Whether the section `all` has each entry of `some`.
fn includes(all: &Item, some: &Item) -> bool {
    some.entries()
        .all(|(key, value)| all.get(key).is_some_and(|known| is_equal(known, value)))
}
