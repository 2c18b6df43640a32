//! Kong's annotations on `HTTPRoute`s, `GRPCRoute`s and Ingresses.
//!
//! Each annotation takes effect or adds a warning, which becomes an Event. One that narrows a match is never dropped: if it
//! cannot be applied, the rule keeps its own matches and returns 503, so that its requests do not reach a less protected route.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;
use weir_config::{Origin, Pattern};

use super::service_annotations;
use crate::document::section_of;
use crate::resources::{Hostname, Kind, prefixed_annotations, split_list, unsupported};
use crate::route_model::{Action, Match, Path, Route, Rule, ValueMatch};
use crate::validation::dry_run;

const PREFIX: &str = "konghq.com/";
const FORCE_SSL_REDIRECT: &str = "ingress.kubernetes.io/force-ssl-redirect";

/// Kong's response to plain HTTP on an HTTPS-only route, unless a redirect status is set.
const UPGRADE_REQUIRED: u16 = 426;

/// The response status of a rule whose match annotations cannot be applied.
const UNAVAILABLE_STATUS: u16 = 503;

/// The `konghq.com/` annotations of an object, keyed without that prefix.
type Annotations<'a> = BTreeMap<&'a str, &'a str>;

/// Applies the annotations of `route` and of its Services to its hostnames and rules.
pub(crate) fn apply_route_annotations(route: &mut Route<'_>) {
    let (origin, all) = (route.origin(), &route.metadata.annotations);
    let own = prefixed_annotations(all, PREFIX);
    let is_ingress = route.kind == Kind::Ingress;
    for (key, value) in &own {
        route.warnings.extend(annotation_warning(key, value, is_ingress));
    }
    let hosts = apply_hosts(&own, &mut route.hostnames, &mut route.warnings);
    let is = |key, value: &str| own.get(key).is_some_and(|text| text.eq_ignore_ascii_case(value));
    for rule in &mut route.rules {
        let narrow = |()| narrow_matches(&own, &rule.matches, &origin);
        match hosts.clone().and_then(narrow) {
            Ok(matches) => rule.matches = matches,
            Err(problem) => {
                rule.invalid_matches.extend(ranked_matches(&own, &rule.matches));
                rule.confined_to.get_or_insert_default();
                rule.action = Action::error(UNAVAILABLE_STATUS);
                rule.problem = Some(unsupported(format!("{problem}; requests are rejected with 503")));
                continue;
            }
        }
        // An Ingress strips its path together with its other rewrites.
        if is("strip-path", "true") && !is_ingress {
            route.warnings.extend(strip_path(rule, &origin));
        }
        let preserves_host = !is("preserve-host", "false");
        service_annotations::apply_service_annotations(rule, preserves_host, &origin);
    }
    let is_forced = all.get(FORCE_SSL_REDIRECT).is_some_and(|value| value == "true");
    if let Some(status) = plain_http_response_status(&own, is_forced) {
        // Rule names cannot contain an underscore, so the label of the new rule is unique.
        let suffix = if is_ingress { "-https" } else { "_https" };
        require_https(&mut route.rules, (status, suffix), &origin);
    }
}

/// Returns a warning if the annotation does not work exactly as in Kong.
fn annotation_warning(key: &str, value: &str, is_ingress: bool) -> Option<String> {
    let effect = match (key, &*value.to_ascii_lowercase()) {
        ("plugins" | "tags" | "methods" | "host-aliases" | "headers-separator", _)
        | ("strip-path" | "preserve-host", "true" | "false")
        | ("https-redirect-status-code", "301" | "302" | "307" | "308" | "426")
        | ("request-buffering" | "response-buffering", "false")
        | ("path-handling", "v0")
        | ("regex-priority", "0") => return None,
        ("rewrite" | "regex-prefix", _) if is_ingress => return None,
        _ if key.starts_with("headers.") => return None,
        ("protocols", protocols)
            if split_list(protocols).any(|one| matches!(one, "https" | "grpcs" | "wss")) =>
        {
            return None;
        }
        ("protocols", _) => "does not exclude HTTPS: the route also matches HTTPS requests",
        ("snis", _) => "is matched against the Host header instead of the TLS server name",
        ("request-buffering" | "response-buffering", _) => "is not supported; bodies are streamed",
        ("regex-priority", _) => {
            "is not supported; the longer Ingress path or the older route takes precedence"
        }
        ("strip-path" | "preserve-host" | "https-redirect-status-code", _) => {
            "has an invalid value; it is ignored"
        }
        _ => "is not supported; it is ignored",
    };
    Some(format!("`{PREFIX}{key}` {effect}"))
}

/// Applies `host-aliases` and `snis` to the hostnames of a route. Valid aliases apply even if `snis` is invalid.
fn apply_hosts(
    annotations: &Annotations<'_>,
    own: &mut Vec<Hostname>,
    notes: &mut Vec<String>,
) -> Result<(), String> {
    let mut hosts = own.clone();
    if let Some(aliases) = annotations.get("host-aliases") {
        // As in Kong, a route without hosts then matches only its aliases.
        hosts.retain(|host| *host != Hostname::Any);
        for text in split_list(aliases) {
            match Hostname::parse(text) {
                Some(alias) => hosts.push(alias),
                None => notes.push(format!(
                    "`{PREFIX}host-aliases`: invalid hostname `{text}`; it is not matched"
                )),
            }
        }
        if hosts.is_empty() {
            return Err(format!("`{PREFIX}host-aliases` has no valid hostname"));
        }
        own.clone_from(&hosts);
    }
    if let Some(names) = annotations.get("snis") {
        let read =
            |text| Hostname::parse(text).ok_or_else(|| format!("`{PREFIX}snis`: invalid hostname `{text}`"));
        let names = split_list(names).map(read).collect::<Result<Vec<_>, _>>()?;
        let own_hosts = hosts.iter();
        let shared = own_hosts.flat_map(|host| names.iter().filter_map(|name| host.intersection(name)));
        hosts = shared.cloned().collect();
        if hosts.is_empty() {
            return Err(format!("`{PREFIX}snis` matches none of the route's hostnames"));
        }
    }
    *own = hosts;
    Ok(())
}

/// Returns `own` with the precedence that `methods` and `headers.*` would give, for any value of those headers.
fn ranked_matches(annotations: &Annotations<'_>, own: &[Match]) -> Vec<Match> {
    let methods = annotations.get("methods");
    let mut matches = methods.map_or_else(|| own.to_vec(), |methods| restrict_to_methods(own, methods));
    for name in annotations.keys().filter_map(|key| key.strip_prefix("headers.")) {
        for one in &mut matches {
            one.headers
                .entry(name.to_ascii_lowercase())
                .or_insert_with(ValueMatch::any);
        }
    }
    matches
}

/// Intersects the matches of a rule with `methods` and `headers.*`.
fn narrow_matches(
    annotations: &Annotations<'_>,
    own: &[Match],
    origin: &Origin,
) -> Result<Vec<Match>, String> {
    let mut matches = own.to_vec();
    let mut applied = Vec::new();
    let separator = annotations.get("headers-separator").copied().unwrap_or(",");
    for (key, value) in annotations.iter().filter(|_| !own.is_empty()) {
        let annotation = format!("`{PREFIX}{key}`");
        if *key == "methods" {
            matches = restrict_to_methods(&matches, value);
        } else if let Some(name) = key.strip_prefix("headers.") {
            let values: Vec<_> = value.split(separator).map(str::trim).collect();
            matches = restrict_to_header_values(matches, &name.to_ascii_lowercase(), &values)
                .map_err(|problem| format!("{annotation}: {problem}"))?;
        } else {
            continue;
        }
        if matches.is_empty() {
            let problem = format!("{annotation} excludes every request that the rule matches");
            return Err(problem);
        }
        applied.push(annotation);
    }
    if applied.is_empty() {
        return Ok(matches);
    }
    let mut seen = BTreeSet::new();
    matches.retain(|one| seen.insert(one.clone()));
    let problems = dry_run::find_route_errors(
        &Action::error(UNAVAILABLE_STATUS).routes_for_validation(&matches, origin),
    );
    match problems.into_iter().flatten().next() {
        Some(problem) => Err(format!("failed to apply {}: {problem}", applied.join(", "))),
        None => Ok(matches),
    }
}

/// Restricts `matches` to the comma-separated `methods`.
fn restrict_to_methods(matches: &[Match], methods: &str) -> Vec<Match> {
    let methods = methods.to_ascii_uppercase();
    // Weir never forwards TRACE or CONNECT requests.
    let methods = split_list(&methods).filter(|method| !matches!(*method, "TRACE" | "CONNECT"));
    let methods: BTreeSet<_> = methods.collect();
    let restricted = matches.iter().flat_map(|one| {
        let is_shared = |method: &&&str| one.method.as_deref().is_none_or(|own| own == **method);
        let shared = methods.iter().filter(is_shared);
        shared.take(METHODS_MAX + 1).map(|method| Match {
            method: Some((*method).to_owned()),
            ..one.clone()
        })
    });
    restricted.collect()
}

/// The maximum number of methods, which equals the limit on matches per route. A longer list makes the rule invalid instead of
/// being silently truncated.
const METHODS_MAX: usize = 64;

/// Restricts `matches` to requests whose header `name` has one of `values`.
fn restrict_to_header_values(matches: Vec<Match>, name: &str, values: &[&str]) -> Result<Vec<Match>, String> {
    let pattern = header_pattern(values).map_err(|error| format!("invalid value: {error}"))?;
    let mut restricted = Vec::new();
    for mut one in matches {
        match one.headers.get(name) {
            None => {
                one.headers
                    .insert(name.to_owned(), ValueMatch::Regex(pattern.as_str().to_owned()));
                restricted.push(one);
            }
            Some(ValueMatch::Exact(value)) if pattern.matches(value.as_bytes()) => restricted.push(one),
            Some(ValueMatch::Exact(_)) => {}
            Some(ValueMatch::Regex(_)) => {
                return Err("cannot be combined with a regular expression for the same header".to_owned());
            }
        }
    }
    Ok(restricted)
}

/// Compiles a pattern that matches any of `values` case-insensitively, as Kong does. A single value that starts with `~*` is an
/// unanchored regular expression.
fn header_pattern(values: &[&str]) -> Result<Pattern, String> {
    let compile = |text: &str| Pattern::try_new(text).map_err(|error| error.to_string());
    if let [value] = values
        && let Some(pattern) = value.strip_prefix("~*")
    {
        // Checked alone first, because the enclosing group would make `a)|(b` valid.
        compile(pattern)?;
        return compile(&format!("(?i).*(?:{pattern}).*"));
    }
    let escaped = |value: &&str| -> String {
        let byte = |b: u8| match b.is_ascii_alphanumeric() {
            true => char::from(b).to_string(),
            false => format!("\\x{b:02x}"),
        };
        value.bytes().map(byte).collect()
    };
    let alternatives: Vec<_> = values.iter().map(escaped).collect();
    compile(&format!("(?i)(?:{})", alternatives.join("|")))
}

/// Removes the matched path before forwarding. Returns a warning if that is not possible.
fn strip_path(rule: &mut Rule, origin: &Origin) -> Option<String> {
    let all = |test: fn(&Path) -> bool| rule.matches.iter().all(|one| test(&one.path));
    let keys = &mut rule.action.filters.forwarding_settings;
    let changes_path = |item: &Item| item.get("prefix").or(item.get("path")).is_some();
    let mut rewrites = keys.iter().filter(|(key, _)| *key == "rewrite");
    let is_rewritten = rewrites.any(|(_, item)| changes_path(item));
    if is_rewritten || all(|path| matches!(path, Path::Prefix(path) if path == "/")) {
        return None;
    }
    if all(|path| matches!(path, Path::Prefix(_))) {
        keys.push(("strip_prefix", Item::text(origin, true)));
        keys.push(("forwarded_prefix", Item::text(origin, true)));
    } else if all(|path| matches!(path, Path::Exact(_))) {
        rule.action.filters.rewrite_section_mut(origin).set("path", "/");
    } else {
        return Some(format!(
            "`{PREFIX}strip-path` needs only PathPrefix or only Exact matches; it is ignored for rule {}",
            rule.label
        ));
    }
    None
}

/// Returns the response status for plain HTTP requests, or `None` if the route accepts them.
fn plain_http_response_status(annotations: &Annotations<'_>, is_forced: bool) -> Option<u16> {
    let schemes = ["http", "grpc", "ws"];
    let is_plain = |protocol: &str| schemes.iter().any(|one| one.eq_ignore_ascii_case(protocol));
    let protocols = annotations.get("protocols");
    let allows_plain = protocols.map_or(!is_forced, |protocols| split_list(protocols).any(is_plain));
    let status = annotations.get("https-redirect-status-code");
    let status = status.and_then(|text| text.parse().ok());
    let status = status.filter(|status| matches!(*status, 301 | 302 | 307 | 308 | UPGRADE_REQUIRED));
    (!allows_plain).then_some(status.unwrap_or(if is_forced { 302 } else { UPGRADE_REQUIRED }))
}

/// Inserts a rule before each of `rules` that answers the same requests with `status` if they use plain HTTP.
fn require_https(rules: &mut Vec<Rule>, (status, suffix): (u16, &str), origin: &Origin) {
    rules.retain(|rule| !rule.is_for_plain_http());
    let mut action = Action::error(status);
    if status != UPGRADE_REQUIRED {
        action = Action::redirect(section_of(origin, &[("scheme", &"https"), ("status", &status)]));
    }
    for rule in std::mem::take(rules) {
        let plain = rule.matches.iter().filter(|one| !one.path.is_acme_challenge());
        let plain: Vec<_> = plain.map(Match::for_plain_http).collect();
        if !plain.is_empty() && rule.problem.is_none() {
            let label = format!("{}{suffix}", rule.label);
            rules.push(Rule::new(label, plain, action.clone()));
        }
        rules.push(rule);
    }
}
