//! The digest by which gateways compare the access rules of the routes that they have in common.
//!
//! Nodes of different versions compare it, so the digest of a given configuration must never change.

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};

use super::cluster_digest::hash_parts;
use super::consumer_digest::hash_unordered;
use crate::sections::consumers::auth::auth_to_json;
use crate::text::format::encode_hex;
use crate::{Config, PathMatch, RouteAction, RouteConfig, RouteMatch, UserAgents};

/// The maximum number of entries, which then take 8 kB of gossip. With more routes, each entry covers a group of them.
const ENTRIES_MAX: u16 = 512;
/// The length of the hash of an entry's route names. A collision could cause a false finding.
const NAMES_BYTES: usize = 5;
/// The length of the hash of an entry's access rules.
const RULES_BYTES: usize = 3;

/// The hashes of the access rules of a node's routes.
#[derive(Clone, Debug, Default)]
pub struct AccessDigest {
    /// The entries, by the hash of their route names.
    entries: BTreeMap<String, Entry>,
}

#[derive(Clone, Debug)]
struct Entry {
    rules_hash: String,
    routes: Vec<String>,
}

impl Config {
    /// Returns the digest of the access rules of the file's routes, keyed with the identity key. It omits the routes from
    /// Kubernetes, which need no reload, and which each node and release derives for itself.
    #[must_use]
    pub fn access_digest(&self) -> AccessDigest {
        let key = self.identity_key();
        let count = self
            .routes
            .len()
            .saturating_sub(self.extensions.merged_route_count);
        let mut groups: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        for (index, route) in self.routes.iter().take(count).enumerate() {
            let name = hash_parts(&[&b"weir access v1"[..], &key, route.name.as_bytes()]);
            let group = match count <= ENTRIES_MAX.into() {
                true => index,
                false => (u16::from_be_bytes([name[0], name[1]]) % ENTRIES_MAX).into(),
            };
            groups.entry(group).or_default().push((name, route));
        }
        let entries = groups.into_values().map(|group| {
            let rules = group
                .iter()
                .map(|(name, route)| hash_parts(&[*name, hash_json(&access_rules(route))]));
            let entry = Entry {
                rules_hash: encode_hex(&hash_unordered(rules)[..RULES_BYTES]),
                routes: group.iter().map(|(_, route)| route.name.clone()).collect(),
            };
            let names = hash_unordered(group.iter().map(|(name, _)| name));
            (encode_hex(&names[..NAMES_BYTES]), entry)
        });
        AccessDigest {
            entries: entries.collect(),
        }
    }
}

impl AccessDigest {
    /// Returns the text that a node publishes: both hashes of each entry, in hexadecimal and without separators.
    #[must_use]
    pub fn to_text(&self) -> String {
        let entries = self.entries.iter();
        entries
            .flat_map(|(names, entry)| [names.as_str(), &entry.rules_hash])
            .collect()
    }

    /// Returns the routes that have other access rules in the `published` text of a peer. A group reads `a or b`.
    pub fn differing_routes(&self, published: &str) -> impl Iterator<Item = String> {
        let (entries, _) = published
            .as_bytes()
            .as_chunks::<{ 2 * (NAMES_BYTES + RULES_BYTES) }>();
        entries.iter().filter_map(|entry| {
            let (names, rules_hash) = str::from_utf8(entry).ok()?.split_at_checked(2 * NAMES_BYTES)?;
            let own = self.entries.get(names)?;
            (own.rules_hash != rules_hash).then(|| own.routes.join(" or "))
        })
    }
}

/// Returns the settings that decide who may call `route`. The credentials digest covers the users of `basic_auth`, and the
/// upstream of `external_auth` can differ between hosts.
fn access_rules(route: &RouteConfig) -> Value {
    let terms = &route.terms;
    let mut rules = json!({
        "auth": route.auth.as_ref().map(auth_to_json),
        "basic_auth": terms.basic_auth.is_some(),
        "external_auth": terms.external_auth.as_ref().map(|it| it.path.path()),
        "ip_restriction": terms.ip_restriction.as_ref().map(|it| json!({"allow": it.allow, "deny": it.deny})),
        "user_agents": terms.user_agents.as_ref().map(UserAgents::to_json),
        "rejects": matches!(&route.action, RouteAction::Respond(it) if it.status.is_client_error()),
    });
    // If a protected route moves, a node that missed the change serves the new path from another route.
    if rules.as_object().is_some_and(|rules| rules.values().any(is_set)) {
        rules["matches"] = route.matches.iter().map(path_and_methods).collect();
    }
    rules
}

fn path_and_methods(one: &RouteMatch) -> Value {
    let (kind, path) = match &one.path {
        PathMatch::Exact(path) => ("exact", path.as_str()),
        PathMatch::Prefix(path) => ("prefix", path.as_str()),
        PathMatch::Start(path) => ("start", path.as_str()),
        PathMatch::Regex(pattern) => ("regex", pattern.as_str()),
    };
    json!({kind: path, "methods": one.methods.iter().map(Method::as_str).collect::<Value>()})
}

fn is_set(value: &Value) -> bool {
    !matches!(value, Value::Null | Value::Bool(false))
}

/// Returns a hash that ignores the order of lists. It also ignores unset keys, so that a later version can add some.
fn hash_json(value: &Value) -> [u8; 32] {
    match value {
        Value::Array(items) => hash_unordered(items.iter().map(hash_json)),
        Value::Object(entries) => {
            let set = entries.iter().filter(|(_, value)| is_set(value));
            hash_unordered(set.map(|(key, value)| hash_parts(&[key.as_bytes(), &hash_json(value)])))
        }
        scalar => hash_parts(&[scalar.to_string()]),
    }
}

#[cfg(test)]
mod tests {
    use weir_auth::CredentialHash;

    use super::*;

    const ACCESS_RULES: [&str; 10] = [
        "upstream: app",
        "upstream: app, auth: on",
        "upstream: app, auth: on, methods: POST",
        "upstream: app, auth: {allow: 'consumer:acme'}",
        "upstream: app, basic_auth: {users: 'ann:{PLAIN}a'}",
        "upstream: app, external_auth: {upstream: app, path: /check}",
        "upstream: app, ip_restriction: {allow: 10.0.0.0/8}",
        "upstream: app, ip_restriction: {deny: 10.0.0.0/8}",
        "upstream: app, user_agents: {deny: curl}",
        "respond: {status: 403}",
    ];

    /// Returns a configuration whose routes `r0`, `r1` and so on have these settings.
    fn config(routes: &[&str]) -> Config {
        let mut text = format!(
            "node_id: a\nconsumers: [{{name: acme, keys: '{}'}}]\n\
             upstreams: [{{name: app, targets: 'http://a'}}, {{name: other, targets: 'http://b'}}]\nroutes:\n",
            CredentialHash::of_key(b"key")
        );
        for (index, settings) in routes.iter().enumerate() {
            text += &format!("- {{name: r{index}, path_prefix: /{index}, {settings}}}\n");
        }
        Config::from_yaml("test", &text).unwrap_or_else(|errors| panic!("{errors}"))
    }

    fn differences(own: &[&str], peer: &[&str]) -> Vec<String> {
        let published = config(peer).access_digest().to_text();
        assert!(published.len() <= 8 << 10);
        config(own).access_digest().differing_routes(&published).collect()
    }

    #[test]
    fn every_change_of_access_names_its_route_even_if_the_peer_has_more_routes() {
        let public = ACCESS_RULES[0];
        for own in ACCESS_RULES {
            for peer in ACCESS_RULES {
                let expected = Vec::from_iter((own != peer).then_some("r1"));
                assert_eq!(
                    differences(&[public, own], &[public, peer, public]),
                    expected,
                    "{own}; {peer}"
                );
            }
        }
    }

    #[test]
    fn upstreams_and_the_order_of_lists_do_not_matter() {
        let own = "upstream: app, external_auth: {upstream: app, path: /c}, ip_restriction: {allow: [10.0.0.1, 10.0.0.2]}";
        let peer = "upstream: other, external_auth: {upstream: other, path: /c}, ip_restriction: {allow: [10.0.0.2, 10.0.0.1]}";
        assert!(differences(&[own], &[peer]).is_empty());
    }

    #[test]
    fn the_matches_of_a_public_route_do_not_matter() {
        assert!(differences(&["upstream: app"], &["upstream: app, methods: GET"]).is_empty());
    }

    #[test]
    fn many_routes_are_compared_in_groups() {
        let own = vec![ACCESS_RULES[0]; 2_000];
        let mut peer = own[..1_990].to_vec();
        peer[7] = ACCESS_RULES[1];
        let groups = differences(&own, &peer);
        assert!(
            matches!(&groups[..], [group] if group.split(" or ").any(|it| it == "r7")),
            "{groups:?}"
        );
    }

    #[test]
    fn merged_routes_are_omitted() {
        let generated = "node_id: a\nlisten: 127.0.0.1:10080\nroutes: [{name: g, respond: {status: 200}}]";
        let file = config(&ACCESS_RULES);
        let merged = file
            .clone()
            .merge(Config::from_yaml("test", generated).unwrap())
            .unwrap();
        assert_eq!(merged.access_digest().to_text(), file.access_digest().to_text());
    }

    #[test]
    fn a_malformed_text_has_no_differences() {
        let digest = config(&ACCESS_RULES).access_digest();
        for text in [&digest.to_text()[1..], &"aü".repeat(99), ""] {
            assert_eq!(digest.differing_routes(text).count(), 0);
        }
    }

    #[test]
    fn the_digest_of_a_configuration_never_changes() {
        let text = config(&ACCESS_RULES).access_digest().to_text();
        assert_eq!(encode_hex(&hash_parts(&[text])[..8]), "12a4f920be7e124a");
    }
}
