//! Turns the rewrites and locations of snippets into routes.
//!
//! nginx routes a rewritten request again. Weir cannot, so the translation determines in advance which Ingress path serves the
//! rewritten request. All rewritten requests must go to a single path of the same Ingress. Otherwise they are rejected, because
//! they could bypass an access control.

use std::collections::BTreeSet;

use regex_syntax::hir::literal::{Extractor, Literal};
use regex_syntax::hir::{Hir, Look};
use weir_config::document::Item;
use weir_config::required_prefix;
use weir_kong::allow_any_suffix;

use super::builder::{NO_BACKEND_STATUS, apply_services_and_annotations};
use super::encoding::{
    PatternSource, matches_for_all_encodings, parse_byte_regex, pattern_for_normalized_paths,
};
use super::matching::escape_pcre_literals;
use super::paths::PathEntry;
use super::redirects::add_plain_http_matches;
use super::rewrites::to_regex_replacement;
use crate::backend::BackendResolver;
use crate::document::put_all;
use crate::ingress::resource::Ingress;
use crate::ingress::settings::{Location, LocationResponse, Rewrite};
use crate::resources::spec::ingress::IngressPath;
use crate::resources::spec::route::ParentRef;
use crate::resources::{Problem, unsupported};
use crate::route_model::{Action, Path, Route, Rule, normalize_path};

impl<'o> Ingress<'o> {
    /// Returns a route for each snippet rewrite and location, on each host in `paths`.
    pub(crate) fn snippet_routes(
        &self,
        paths: &[PathEntry<'_>],
        backends: BackendResolver<'_>,
        parent: &ParentRef,
    ) -> Vec<Route<'o>> {
        let snippets = &self.options.snippet_routes;
        let (mut routes, mut hosts) = (Vec::new(), BTreeSet::new());
        for entry in paths.iter().filter(|entry| hosts.insert(entry.host_name)) {
            let Ok(hostnames) = self.hostnames(entry.host_name, entry.host) else {
                continue;
            };
            let number = entry.label.split('-').next().unwrap_or_default();
            for (index, rewrite) in snippets.rewrites.iter().enumerate() {
                let mut route = self.empty_route(hostnames.clone(), parent);
                let own = paths.iter().filter(|other| other.host_name == entry.host_name);
                let own: Vec<_> = own.collect();
                let is_reached =
                    |one: &&PathEntry<'_>| may_match_prefixes(one, &literal_prefixes(&rewrite.pattern));
                if rewrite.is_host_wide || own.iter().any(is_reached) {
                    let label = format!("{number}-rewrite-{index}");
                    self.add_snippet_rewrite(&mut route, (label, index), &own, backends);
                    routes.push(route);
                }
            }
            for (index, location) in snippets.locations.iter().enumerate() {
                let mut route = self.empty_route(hostnames.clone(), parent);
                let label = format!("{number}-location-{index}");
                route.rules.push(location_rule(label, location, entry));
                routes.push(route);
            }
        }
        routes.iter_mut().for_each(apply_services_and_annotations);
        routes
    }

    /// Adds the rules for the rewrite at `index` to `route`. `own` holds this Ingress's paths for one host, and must not be
    /// empty.
    fn add_snippet_rewrite(
        &self,
        route: &mut Route<'o>,
        (label, index): (String, usize),
        own: &[&PathEntry<'_>],
        backends: BackendResolver<'_>,
    ) {
        let rewrite = &self.options.snippet_routes.rewrites[index];
        let pattern = full_path_pattern(&rewrite.pattern, "");
        let matches = vec![Path::Regex(pattern.clone()).into()];
        let mut rule = Rule::new(label.clone(), matches, Action::error(NO_BACKEND_STATUS));
        let mut path = Item::section(&self.origin);
        if rewrite.target_path.contains('$') {
            path.set("regex", &pattern);
            let replacement = to_regex_replacement(&rewrite.target_path, &pattern);
            path.set("replacement", replacement);
        } else {
            path.set("path", &rewrite.target_path);
        }
        let in_scope = self.check_rewrite_scope(rewrite, own[0]);
        let action = in_scope.and_then(|()| match &rewrite.redirect {
            Some(redirect) => {
                put_all(&mut path, redirect.entries());
                Ok(Action::redirect(path))
            }
            None => {
                let target = self.rewrite_destination(index, own)?;
                let root = Path::Prefix("/".to_owned());
                let mut action = self.build_action(target, &root, backends, &mut route.unresolved_ref)?;
                rule.rate_limit_counter_label = Some(target.label.trim_end_matches("-below").to_owned());
                apply_rewrite(&mut action, path, rewrite);
                Ok(action)
            }
        });
        match action {
            _ if self.options.fail_closed_reason.is_some() || own[0].host.fail_closed_reason.is_some() => {}
            Ok(action) => rule.action = action,
            Err(problem) => rule.reject(problem),
        }
        route.rules.push(rule);
        if !self.add_https_redirect(&mut route.rules, &label, own[0].host.has_tls) {
            add_plain_http_matches(&mut route.rules);
        }
    }

    /// Checks that a rewrite in a `configuration-snippet` does not match the requests of another Ingress.
    fn check_rewrite_scope(&self, rewrite: &Rewrite, entry: &PathEntry<'_>) -> Result<(), Problem> {
        let is_own = |prefix: &String| {
            let (certain, possible) = candidate_paths(entry, prefix, false);
            let mut candidates = certain.into_iter().chain(possible);
            certain.is_some() && candidates.all(|(ingress, _)| ingress.age_rank == self.age_rank)
        };
        if rewrite.is_host_wide || literal_prefixes(&rewrite.pattern).iter().all(is_own) {
            return Ok(());
        }
        let reason = "it also matches requests that are not for this Ingress";
        Err(unsupported_rewrite(rewrite, reason))
    }

    /// Returns the path in `own` that serves requests after the rewrite at `index`.
    fn rewrite_destination<'p>(
        &self,
        index: usize,
        own: &[&'p PathEntry<'p>],
    ) -> Result<&'p PathEntry<'p>, Problem> {
        let options = &self.options;
        let rewrite = &options.snippet_routes.rewrites[index];
        if options.is_passthrough || options.nginx_rewrite_target.is_some() || options.redirect.is_some() {
            let reason = "it cannot be combined with `rewrite-target`, a redirect or TLS passthrough";
            return Err(unsupported_rewrite(rewrite, reason));
        }
        let start = rewrite.target_path.split('$').next().unwrap_or_default();
        let starts = match rewrite.has_break_flag {
            true => literal_prefixes(&rewrite.pattern),
            false if self.may_reroute_after_rewrite(index, start, own[0]) => {
                let reason = "another rewrite or location may apply to its result";
                return Err(unsupported_rewrite(rewrite, reason));
            }
            false => vec![start.to_owned()],
        };
        let mut targets = Vec::new();
        for start in &starts {
            let (certain, possible) = candidate_paths(own[0], start, *start == rewrite.target_path);
            targets.push(certain);
            targets.extend(possible.into_iter().map(Some));
        }
        let first = targets.first().copied().flatten();
        // Paths of one Ingress with the same backend are interchangeable.
        let is_same = |(ingress, path): (&Ingress<'_>, &IngressPath)| {
            ingress.age_rank == self.age_rank
                && first.is_some_and(|(_, first)| first.backend.service == path.backend.service)
        };
        let first = first.filter(|_| targets.iter().all(|target| target.is_some_and(is_same)));
        let found = first.and_then(|(_, path)| {
            own.iter()
                .find(|entry| entry.path.is_some_and(|one| std::ptr::eq(one, path)))
        });
        let reason = "its result is not always served by one backend of this Ingress";
        found.copied().ok_or_else(|| unsupported_rewrite(rewrite, reason))
    }

    /// Whether another snippet rewrite or location of the host may apply after the rewrite at `index`. `start` is the beginning
    /// of the rewritten path.
    fn may_reroute_after_rewrite(&self, index: usize, start: &str, entry: &PathEntry<'_>) -> bool {
        let rewrite = &self.options.snippet_routes.rewrites[index];
        let start = start.to_ascii_lowercase();
        let may_match = |prefix: &String| {
            let prefix = prefix.to_ascii_lowercase();
            start.starts_with(&prefix) || (rewrite.target_path.contains('$') && prefix.starts_with(&start))
        };
        let mut seen = BTreeSet::new();
        let paths = entry.host.owned_paths();
        let mut ingresses = paths.filter(|(ingress, _)| seen.insert(ingress.age_rank));
        ingresses.any(|(ingress, _)| {
            let snippets = &ingress.options.snippet_routes;
            // Server-level rewrites run once, and location-level rewrites each time the location is entered.
            let runs_later = |(other, later): &(usize, &Rewrite)| {
                !later.is_host_wide || (rewrite.is_host_wide && rewrite.falls_through && *other > index)
            };
            let rewrites = snippets.rewrites.iter().enumerate();
            let rewrites = rewrites.filter(|one| ingress.age_rank == self.age_rank && runs_later(one));
            let locations = snippets.locations.iter();
            let locations = locations.flat_map(|location| match &*location.modifier {
                "~" | "~*" => literal_prefixes(&location.path),
                _ => vec![location.path.clone()],
            });
            let rewrites = rewrites.flat_map(|(_, later)| literal_prefixes(&later.pattern));
            rewrites.chain(locations).any(|prefix| may_match(&prefix))
        })
    }
}

type PathWithIngress<'p> = (&'p Ingress<'p>, &'p IngressPath);

/// Finds the paths of the host that could serve a request path beginning with `start`. Returns the longest path that matches
/// all such requests, and the other paths that may match some of them. If `is_exact` is true, `start` is the complete request
/// path.
fn candidate_paths<'p>(
    entry: &PathEntry<'p>,
    start: &str,
    is_exact: bool,
) -> (Option<PathWithIngress<'p>>, Vec<PathWithIngress<'p>>) {
    let fold = |text: &str| match entry.host.has_regex_paths {
        true => text.to_ascii_lowercase(),
        false => text.to_owned(),
    };
    let start = fold(start);
    let (mut certain, mut possible) = (None::<PathWithIngress<'p>>, Vec::new());
    for (ingress, path) in entry.host.owned_paths() {
        let literal = if entry.host.has_regex_paths {
            required_prefix(&path.path)
        } else {
            path.path.clone()
        };
        let is_literal = literal == path.path;
        let literal = fold(&literal);
        let rest = start.strip_prefix(&literal);
        let takes_all = rest.is_some_and(|rest| match &*path.path_type {
            _ if entry.host.has_regex_paths => is_literal,
            "Exact" => is_exact && rest.is_empty(),
            "Prefix" => literal.ends_with('/') || rest.starts_with('/') || (is_exact && rest.is_empty()),
            _ => true,
        });
        if takes_all && path.path_type != "Exact" {
            let longer = certain.filter(|(_, known)| known.path.len() > path.path.len());
            certain = longer.or(Some((ingress, path)));
        } else if takes_all
            || (!is_exact && literal.starts_with(&start))
            || (!is_literal && start.starts_with(&literal))
        {
            possible.push((ingress, path));
        }
    }
    (certain, possible)
}

/// Whether `entry` may get a request whose path begins with one of the given prefixes.
fn may_match_prefixes(entry: &PathEntry<'_>, prefixes: &[String]) -> bool {
    let own = entry.path.map(|one| required_prefix(&one.path));
    let own = own.unwrap_or_default().to_ascii_lowercase();
    let mut prefixes = prefixes.iter().map(|prefix| prefix.to_ascii_lowercase());
    entry.backend.is_some() && prefixes.any(|prefix| prefix.starts_with(&own) || own.starts_with(&prefix))
}

/// Returns literal prefixes of the nginx regular expression `pattern`. Every matching path begins with one of them.
fn literal_prefixes(pattern: &str) -> Vec<String> {
    let sequence = parse_anchored(pattern).map(|parsed| Extractor::new().extract(&parsed));
    let text = |literal: &Literal| String::from_utf8_lossy(literal.as_bytes()).into_owned();
    let texts = sequence.and_then(|sequence| Some(sequence.literals()?.iter().map(text).collect()));
    texts.unwrap_or_else(|| vec!["/".to_owned()])
}

/// Parses `pattern`. Returns `None` unless it is anchored at the start of the path.
fn parse_anchored(pattern: &str) -> Option<Hir> {
    let parsed = parse_byte_regex(pattern)?;
    let is_anchored = parsed.properties().look_set_prefix().contains(Look::Start);
    is_anchored.then_some(parsed)
}

/// Converts the nginx `pattern`, which may match a substring, to one that matches a whole normalized path.
fn full_path_pattern(pattern: &str, flags: &str) -> String {
    let source = PatternSource {
        is_nginx_class: true,
        has_access_control: true,
    };
    let converted = pattern_for_normalized_paths(&escape_pcre_literals(pattern), source);
    match parse_anchored(pattern) {
        Some(_) => format!("{flags}{}", allow_any_suffix(&converted)),
        None => format!("{flags}.*?(?:{converted}).*"),
    }
}

fn location_rule(label: String, location: &Location, entry: &PathEntry<'_>) -> Rule {
    let literal = normalize_path(&location.path).unwrap_or_default();
    let path = match &*location.modifier {
        "=" => Path::Exact(literal),
        "~" => Path::Regex(full_path_pattern(&location.path, "")),
        "~*" => Path::Regex(full_path_pattern(&location.path, "(?i)")),
        // A literal path would lose to every regular expression.
        _ if entry.host.has_regex_paths => {
            let pattern = format!("^{}", regex_syntax::escape(&location.path));
            Path::Regex(full_path_pattern(&pattern, "(?i)"))
        }
        _ => Path::StartsWith(literal),
    };
    let action = match &location.response {
        LocationResponse::Status(status) => Action::error(*status),
        LocationResponse::Redirect(item) => Action::redirect(item.clone()),
    };
    let mut rule = Rule::new(label, matches_for_all_encodings(&path), action);
    add_plain_http_matches(std::slice::from_mut(&mut rule));
    rule
}

/// Makes `action` forward requests with the path settings in `path` and the query parameters of `rewrite`.
fn apply_rewrite(action: &mut Action, mut path: Item, rewrite: &Rewrite) {
    let keys = &mut action.filters.forwarding_settings;
    if let Some(index) = keys.iter().position(|(key, _)| *key == "rewrite")
        && let Some(host) = keys.remove(index).1.take("host")
    {
        path.put("host", host);
    }
    if !rewrite.target_query.is_empty() {
        let mut parameters = Item::section(path.origin());
        for (name, value) in &rewrite.target_query {
            parameters.set(name, value);
        }
        let mut changes = Item::section(path.origin());
        changes.put("add", parameters);
        keys.push(("request_query", changes));
    }
    keys.push(("rewrite", path));
}

fn unsupported_rewrite(rewrite: &Rewrite, reason: &str) -> Problem {
    unsupported(format!(
        "`rewrite {}` is not supported, because {reason}; its requests are rejected with 503",
        rewrite.pattern
    ))
}
