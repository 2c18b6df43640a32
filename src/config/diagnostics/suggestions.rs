//! Suggests Weir's equivalents when a configuration uses the key names or algorithms of other gateways.

/// Keys of Weir, each with the names that other products use.
const KEY_SYNONYMS: [(&str, &[&str]); 11] = [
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
    ("upstream", &["backend", "service"]),
    ("upstreams", &["backends", "services", "clusters"]),
];

/// Returns the key among `known` that means the same as `unknown`.
pub(crate) fn find_key_synonym(unknown: &str, known: &[&str]) -> Option<&'static str> {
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
