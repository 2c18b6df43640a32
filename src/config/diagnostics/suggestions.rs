//! Suggests corrections for keys in the wrong section, and for the key names and algorithms of other gateways.

use std::sync::LazyLock;

use super::error::closest_name;
use super::key_path::{KeyPath, PathStep};
use crate::schema::setting::Settings;
use crate::sections::root::ROOT;

/// A key that more sections have is too generic to tell which of them was meant.
const SUGGESTED_SECTIONS_MAX: usize = 3;

const RULES_REMEDY: &str =
    "limits go in the top-level list `rules`, as in `rules: [{name: per-client, windows: 5/minute}]`";

/// Keys of Weir, each with the names that other products use.
const KEY_SYNONYMS: [(&str, &[&str]); 15] = [
    (
        "windows",
        &["limit", "limits", "rate_limit", "requests", "quota", "period"],
    ),
    ("shadow", &["dry_run", "dryrun", "dry-run", "shadow_mode"]),
    ("by", &["key", "limit_by", "per"]),
    ("hits", &["cost", "weight"]),
    ("overrides", &["tiers"]),
    ("allow", &["allowlist", "whitelist"]),
    ("deny", &["denylist", "blacklist", "blocklist"]),
    ("exempt", &["allow", "allowlist", "whitelist"]),
    ("targets", &["servers", "endpoints", "url"]),
    ("listen", &["port"]),
    ("seeds", &["peers"]),
    ("strip_prefix", &["strip_path"]),
    ("concurrent", &["limit_conn"]),
    ("upstream", &["backend", "service", "proxy_pass"]),
    ("upstreams", &["backends", "services", "clusters"]),
];

/// Returns the remedy for the key `unknown` in the section at `path`, which has the `known` keys.
pub(crate) fn unknown_key_remedy(path: &KeyPath, unknown: &str, known: &[&str]) -> String {
    let is_rule = known.contains(&"windows") && known.contains(&"matches");
    let other_form = match unknown {
        "paths" | "location" if known.contains(&"path_prefix") => Some(
            "use `path_prefix: PATH`; for several paths, give each its own entry in `matches`; for an expression, use `path_regex`",
        ),
        "paths" | "location" if known.contains(&"matches") => Some("use `matches: [{path_prefix: PATH}]`"),
        "path" if known.contains(&"targets") => {
            Some("add the path to each target, as in `targets: [http://app:8080/api]`")
        }
        "path" if is_rule => {
            Some("use `matches: [{path_prefix: PATH}]`, or `matches: [{path: PATH}]` for that path alone")
        }
        "hosts" if is_rule && known.contains(&"route") => {
            Some("set `hosts` on a route, and name that route in the rule's `route`")
        }
        "allow" | "deny" if known.contains(&"ip_restriction") => {
            Some("move it into `ip_restriction` for addresses, or into `auth` for consumers and groups")
        }
        "windows" | "rate" | "limit" | "limits" | "rate_limit" if known.contains(&"custom_id") => {
            Some("add a rule to the top-level list `rules`, with `for: consumer:NAME`")
        }
        "nodelay" if known.contains(&"burst") => Some("remove it: a rule delays requests only with `queue`"),
        "limit" | "rate_limit" if known.contains(&"rules") => Some(RULES_REMEDY),
        _ => None,
    };
    let similar = find_key_synonym(unknown, known).or_else(|| closest_name(unknown, known.iter().copied()));
    other_form
        .map(str::to_owned)
        .or_else(|| similar.map(|key| format!("did you mean `{key}`?")))
        .or_else(|| misplaced_key_remedy(&section_name(path), unknown, known))
        .unwrap_or_else(|| format!("valid keys are {}", known.join(", ")))
}

/// Returns the remedy for a value at `path` that is not a mapping, if it probably belongs elsewhere.
pub(crate) fn misplaced_value_remedy(path: &KeyPath) -> Option<&'static str> {
    (*path == KeyPath::from("limits")).then_some(RULES_REMEDY)
}

/// Looks for `unknown` in the sections directly within `section`, and then at the first two levels of the file.
fn misplaced_key_remedy(section: &str, unknown: &str, known: &[&str]) -> Option<String> {
    static SECTIONS: LazyLock<Vec<(String, &Settings)>> = LazyLock::new(|| {
        let mut sections = vec![(String::new(), &ROOT)];
        let mut level = 0..1;
        for _ in 0..3 {
            let children = sections[level.clone()]
                .iter()
                .flat_map(|(name, it)| subsections(name, it));
            sections.extend(children.collect::<Vec<_>>());
            level = level.end..sections.len();
        }
        sections
    });
    let has_key = |settings: &Settings, name: &str| settings.all_keys().any(|key| key.name == name);
    // The admin API reads a rule at the empty path.
    let (_, settings) = SECTIONS
        .iter()
        .find(|(name, it)| name == section && known.first().is_some_and(|key| has_key(it, key)))?;
    // `timeout` beside `idle_timeout` is more likely incomplete than misplaced.
    if known.iter().any(|key| key.split('_').any(|word| word == unknown)) {
        return None;
    }
    let scopes = [
        subsections(section, settings),
        vec![(String::new(), &ROOT)],
        subsections("", &ROOT),
    ];
    let places = |name: &str| {
        let mut found = scopes.iter().map(|scope| {
            let places = scope.iter().filter(|(_, it)| has_key(it, name));
            Vec::from_iter(places.map(|(place, _)| format!("`{place}{name}`")))
        });
        found.find(|places| !places.is_empty())
    };
    let is_limit = ["limit", "limits", "rate_limit"].contains(&unknown);
    let places = places(if is_limit { "windows" } else { unknown })?;
    let is_rule = places.iter().any(|place| place.starts_with("`rules"));
    let remedy = match (section, &places[..]) {
        ("routes[].", _) if is_rule => {
            "limits go in the top-level list `rules`; name this route in the rule's `route`".to_owned()
        }
        (_, [place]) if !place.contains('.') => "move it to the top level of the file".to_owned(),
        _ => format!("move it to {}", places.join(" or ")),
    };
    (places.len() <= SUGGESTED_SECTIONS_MAX).then_some(remedy)
}

/// Returns the sections directly within `settings`. Their names are the prefixes of their keys, such as `rules[].`.
fn subsections(name: &str, settings: &Settings) -> Vec<(String, &'static Settings)> {
    let sections = settings.all_keys().flat_map(|key| {
        let sections = key.value_type.sections().into_iter();
        sections.map(move |(suffix, section)| (format!("{name}{}{suffix}.", key.name), section))
    });
    sections.collect()
}

/// Returns the name of the section at `path`, in the form of [`subsections`].
fn section_name(path: &KeyPath) -> String {
    path.steps().iter().fold(String::new(), |name, step| match step {
        PathStep::Key(key) => format!("{name}{key}."),
        PathStep::Index(_) => format!("{}[].", name.trim_end_matches('.')),
    })
}

/// Returns the key among `known` that means the same as `unknown`.
fn find_key_synonym(unknown: &str, known: &[&str]) -> Option<&'static str> {
    let mut synonyms = KEY_SYNONYMS.iter();
    let found = synonyms.find(|(key, others)| known.contains(key) && others.contains(&unknown));
    found.map(|(key, _)| *key)
}

/// Returns the suggested fix for an `algorithm` value from another gateway, which Weir configures with different keys or names.
pub(crate) fn algorithm_hint(text: &str) -> &'static str {
    let text = text.to_ascii_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if mentions(&["leaky"]) {
        "replace `algorithm` and `windows` with `rate`, `burst: 1` and `queue`"
    } else if mentions(&["bucket", "gcra"]) {
        "for a token bucket, replace `algorithm` and `windows` with `rate` and optionally `burst`"
    } else if mentions(&["concurren"]) {
        "for a concurrency limit, replace `algorithm` and `windows` with `concurrent`"
    } else {
        ""
    }
}
